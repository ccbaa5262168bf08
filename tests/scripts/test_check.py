"""Tests of the `check` subcommand."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from support import forking
from support.histories import HEADER, failover_get, put_and_get, to_jsonl

from scripts.dev.driver import LIMIT_SECONDS, ROOT, run

CHECK = (sys.executable, str(ROOT / "scripts" / "check.py"))


def run_check(*options: str) -> subprocess.CompletedProcess[str]:
    return forking.run([*CHECK, *options], capture_output=True, text=True, check=False)


def test_status_and_output(tmp_path: Path) -> None:
    path = tmp_path / "history"
    path.write_text(to_jsonl(HEADER, put_and_get()))
    result = run_check(str(path))
    assert (result.returncode, result.stdout, result.stderr) == (0, "valid: 4 operations\n", "")

    path.write_text(to_jsonl(HEADER, [*put_and_get()[:-1], put_and_get()[-1] | {"value": ["k", "blue"]}]))
    result = run_check(str(path))
    assert result.returncode == 1
    first, *shown, last = result.stdout.splitlines()
    assert first == "invalid: line 9: k=blue was read, but the put with that timestamp wrote a different value"
    assert [line.split()[0] for line in shown] == ["7:", "9:"]
    assert last == f"(line numbers refer to {path})"
    result_json = json.loads(run_check("--json", str(path)).stdout)
    assert (result_json["verdict"], result_json["lines"]) == ("invalid", [7, 9])
    assert result_json["broken"]["Monotonic Writes"] == {"count": None, "examples": []}
    manual = (ROOT / "docs" / "history.md").read_text("utf-8")
    assert all(f"| `{field}` |" in manual for field in result_json)

    path.write_text("")
    assert (run_check(str(path)).returncode, run_check(str(tmp_path / "none")).returncode) == (2, 2)
    assert run_check("--help").returncode == 0


@pytest.mark.long
@pytest.mark.parametrize("redirection", ['cat "$0" | "$@"', '"$@" < "$0"'])
def test_standard_input(redirection: str, tmp_path: Path) -> None:
    path = tmp_path / "history"
    path.write_text(to_jsonl(HEADER, [*put_and_get()[:-1], put_and_get()[-1] | {"value": ["k", "blue"]}]))
    result = forking.run(["sh", "-c", redirection, path, *CHECK, "-"], capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (1, "")
    assert result.stdout == run_check(str(path)).stdout.replace(str(path), "standard input")


def test_closed_stdout(tmp_path: Path) -> None:
    path = tmp_path / "history"
    path.write_text(to_jsonl(HEADER, put_and_get()))
    reading, writing = os.pipe()
    os.close(reading)
    command = [*CHECK, str(path)]
    result = forking.run(command, stdout=writing, stderr=subprocess.PIPE, check=False)
    os.close(writing)
    assert (result.returncode, result.stderr) == (0, b"")


@pytest.mark.long
def test_output_is_escaped(tmp_path: Path) -> None:
    """Both a cross-key note and a violation quote the key."""
    key, other = b"k\xff\x1b[2J\xe2\x82\xac", b"other\xfe"
    script = b"joinServer 0\njoinServer 1\njoinServer 2\nbreakConnection 0 2\nbreakConnection 1 2\n"
    script += b"joinClient 5 0\nput 5 %s v\nbreakConnection 5 0\ncreateConnection 5 2\n" % key
    script += b"put 5 %s w\nprintStore 2\njoinClient 6 2\nget 6 %s\n" % (other, key)
    history = tmp_path / "history"
    assert run(script, "--gossip-interval", "0", "--history", str(history)).status == 0
    checker = [*CHECK, str(history)]
    environment = {**os.environ, "LC_ALL": "C"}

    def verdict() -> str:
        done = forking.run(checker, capture_output=True, env=environment, check=False)
        assert done.stderr == b""
        assert b"\x1b" not in done.stdout
        return done.stdout.decode("utf-8")

    assert verdict().startswith("valid: ")
    assert "1 violation of Monotonic Writes" in verdict()
    assert r"earlier write to k\udcff\x1b[2J" in verdict()
    assert verdict().endswith(f"\n(line numbers refer to {history})\n")
    lines = history.read_text().splitlines()
    last = json.loads(lines[-1])
    del last["answer"]
    last |= {"value": [last["value"][0], "v"], "timestamp": json.loads(lines[14])["timestamp"]}
    history.write_text("\n".join([*lines[:-1], json.dumps(last)]) + "\n")
    assert verdict().startswith("invalid: ")


def test_invalid_history_from_a_pipe() -> None:
    text = to_jsonl(HEADER, failover_get())
    result = forking.run([*CHECK, "/dev/stdin"], input=text, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (1, "")
    assert text.splitlines()[-1] in result.stdout


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="not applicable: only Linux enforces ulimit -v")
@pytest.mark.parametrize(("kibibytes", "cause"), [(1_500_000, "limit of 512 MiB"), (300_000, "not enough memory")])
def test_endless_line(kibibytes: int, cause: str) -> None:
    command = ["sh", "-c", f'ulimit -v {kibibytes}; exec "$@"', "sh", *CHECK, "/dev/zero"]
    result = forking.run(command, capture_output=True, text=True, check=False, timeout=LIMIT_SECONDS)
    assert (result.returncode, result.stdout) == (2, "")
    (error,) = result.stderr.splitlines()
    assert cause in error
