"""Complete scripts that are piped into a real master: stdout, stderr and the exit status."""

import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random

import pytest
from support import tiers
from support.background import read_line
from support.batches import PADDING, run_batched
from support.results import assert_errors, assert_silent

from scripts.dev.driver import LIMIT_SECONDS, ROOT, MasterProcess, Result, command, run
from scripts.dev.oracle import Oracle, check
from scripts.dev.random_scripts import random_script

INTERVALS = ("0", "0.002", "0.01", "1")
PAIR = "joinServer 0\njoinClient 5 0\n"


@pytest.mark.long
@tiers.parametrize("interval", ci=["0", "0.002"], search=INTERVALS)
def test_random_scripts_match_oracle(interval: str, pytestconfig: pytest.Config) -> None:
    """Without gossip the output is predicted exactly. With gossip, each answer must be an allowed one."""

    def compare(seed: int) -> Oracle:
        padding = [b"\n"] * len(PADDING) if seed >= len(INTERVALS) else []  # most scripts have batches
        script = padding + random_script(Random(seed), 140)
        result = run(b"".join(script), "--gossip-interval", interval)
        try:
            return check(script, *result, gossip=interval != "0")
        except AssertionError as mismatch:
            raise AssertionError(f"seed {seed}, gossip interval {interval}: {mismatch}") from None

    seeds = [len(INTERVALS) * number + INTERVALS.index(interval) for number in tiers.seeds(pytestconfig)]
    with ThreadPoolExecutor(2) as pool:
        oracles = list(pool.map(compare, seeds))
    assert any(oracle.seen for oracle in oracles)


@pytest.mark.long
@tiers.parametrize("seed", ci=[0], search=range(3))
def test_line_by_line_matches_oracle(seed: int) -> None:
    script = random_script(Random(1000 + seed), 90)
    oracle = Oracle(gossip=False)
    with MasterProcess("--gossip-interval", "0") as master:
        for line in script:
            output = master.do(line)
            oracle.answers.extend(output.stdout.split(b"\n")[:-1])
            assert len(output.errors) == oracle.step(line), (line, output.errors)
            oracle.check_end()


@pytest.mark.search
def test_stabilized_scripts_are_deterministic() -> None:
    """The last put in the script wins, however gossip runs."""
    rng = Random(7)
    script = [f"joinServer {server}" for server in range(4)]
    script += [f"joinClient {10 + server} {server}" for server in range(4)]
    last = {}
    for turn in range(6):
        for number in range(60):
            key, value = f"k{rng.randrange(9)}", f"{turn}-{number}"
            script.append(f"put {rng.randrange(10, 14)} {key} {value}")
            last[key] = value
        if turn % 2:
            ends = rng.sample(range(4), 2)
            script += [f"breakConnection {ends[0]} {ends[1]}", f"killServer {turn % 4}", f"joinServer {turn % 4}"]
        script.append("stabilize")
        script += [f"get {rng.randrange(10, 14)} k{rng.randrange(9)}" for _ in range(20)]
    script += [f"printStore {server}" for server in range(4)]
    store = "".join(f"{key}:{last[key]}\n" for key in sorted(last)).encode()
    data = "\n".join(script)
    with ThreadPoolExecutor(2) as pool:
        results = list(pool.map(lambda interval: run(data, "--gossip-interval", interval), INTERVALS))
    for result in results:
        assert_silent(result)
        assert result.stdout.endswith(store * 4)
    assert len({result.stdout for result in results}) == 1


@pytest.mark.parametrize("script", ["", "\n", "# nothing", " \t\r\n\n"])
def test_empty_script(script: str) -> None:
    assert run(script) == Result(b"", "", 0)


@pytest.mark.long
def test_many_invalid_lines() -> None:
    bad = ["nonsense", "put 5", "get 6 k", "joinServer x", "killServer 9", "joinClient 5 5", "breakConnection 0 0"]
    lines = [bad[number % len(bad)] for number in range(1000)]
    result = run(PAIR + "\n".join(lines) + "\nput 5 k v\nget 5 k\nprintStore 0")
    assert_errors(result, list(range(3, 1003)))
    assert result.stdout == b"k:v\nk:v\n"


def test_crlf_and_unterminated_line() -> None:
    result = run("joinServer 0\r\njoinClient 5 0\r\n\r\n# comment\r\nput 5 k a value\r\nput 5 l w \t\r\nprintStore 0")
    assert result == Result(b"k:a value\nl:w\n", "", 0)


@pytest.mark.parametrize("padding", ["", PADDING], ids=["alone", "batched"])
def test_carriage_return_ends_a_line(padding: str) -> None:
    assert run(f"{padding}{PAIR}put 5 k a\rget 5 k\r\r\nget 5 k\n") == Result(b"k:a\nk:a\n", "", 0)


@pytest.mark.parametrize("padding", ["", PADDING], ids=["alone", "batched"])
def test_binary_keys_and_values(padding: str) -> None:
    value = bytes(set(range(256)) - {10, 13, 32, 9}) + b" \t " + b"\0\xff\xfe."
    result = run((padding + PAIR).encode() + b"put 5 \xff\x00:k " + value + b"\nget 5 \xff\x00:k\nprintStore 0\n")
    assert_silent(result)
    assert result.stdout == 2 * (b"\xff\x00:k:" + value + b"\n")


@pytest.mark.long
def test_binary_errors_are_one_line() -> None:
    junk = bytes(set(range(256)) - {10, 13})
    script = PAIR.encode() + junk + b"\nput 5 " + junk + b"\njoinServer \x1b[2J\x85\xe2\x80\xa8\n" + b"z" * 100_000
    result = run(script)
    assert result.stdout == b""
    assert_errors(result, [3, 5, 6])  # line 4 is a put: the junk contains whitespace
    assert all(len(error) < 300 and error.isprintable() for error in result.errors)


def test_bom_in_key_is_kept(tmp_path: Path) -> None:
    script = tmp_path / "script"
    script.write_bytes(b"\xef\xbb\xbf" + PAIR.encode() + b"put 5 \xef\xbb\xbfk v\nget 5 \xef\xbb\xbfk\n")
    done = run("", str(script))
    assert (done.stdout, done.status) == (b"\xef\xbb\xbfk:v\n", 0)
    assert len(done.errors) == 1, "one warning about the mark within a key"


def test_stdin_is_directory(tmp_path: Path) -> None:
    """Python itself would abort with a ten-line message."""
    command = ["sh", str(ROOT / "scripts" / "master.sh")]
    fd = os.open(tmp_path, os.O_RDONLY)
    try:
        done = subprocess.run(command, stdin=fd, capture_output=True, check=False)
    finally:
        os.close(fd)
    assert (done.stdout, done.stderr, done.returncode) == (b"", b"error: standard input: Is a directory\n", 2)


@pytest.mark.long
@tiers.parametrize("policy", ci=["interval"], search=["always", "never"])
def test_fsync_policies(policy: str, tmp_path: Path) -> None:
    lines = ["joinServer 0", "joinServer 1", "joinClient 5 0"]
    lines += [f"put 5 k{number % 7} {number}" for number in range(100)]
    lines += ["stabilize", "killServer 0", "joinServer 0", "killServer 1", "joinServer 1", "printStore 0"]
    options = ("--fsync", policy, "--data-dir", str(tmp_path))
    result = run_batched(PADDING + "\n".join(lines), *options)
    assert_silent(result)
    assert result.stdout == "".join(f"k{number}:{100 - (99 - number) % 7 - 1}\n" for number in range(7)).encode()
    assert run("joinServer 1\nprintStore 1\n", *options) == result


@pytest.mark.long
@tiers.parametrize("options", ci=[()], search=[("--gossip-interval", "0.002")], ids=" ".join)
def test_lockstep_harness(options: tuple[str, ...]) -> None:
    """The master must not hold a line back to wait for more, or both sides would deadlock."""
    process = subprocess.Popen(command(*options), stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    assert process.stdin is not None and process.stdout is not None
    try:
        process.stdin.write(PAIR.encode() + b"joinClient 6 0\n")
        for number in range(50):
            process.stdin.write(b"put 5 k %d\nget 6 k\n" % number)
            assert read_line(process.stdout.fileno()) == b"k:%d\n" % number
            process.stdin.write(b"get 5 k")  # an incomplete line must not be answered
            process.stdin.write(b"k%d\n" % number)
            assert read_line(process.stdout.fileno()) == b"kk%d:ERR_KEY\n" % number
        process.stdin.close()
        assert process.wait(LIMIT_SECONDS) == 0
    finally:
        process.kill()
        process.wait()
