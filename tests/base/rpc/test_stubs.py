"""Typed calls: what mypy accepts, and what is sent."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from base.rpc.stubs import SERVER, Call
from scripts.dev.driver import LIMIT_SECONDS, ROOT

PROGRAM = """\
from base.rpc.stubs import CLIENT, SERVER, WATCHDOG, Call
from base.rpc.transport import Remote

def calls(remote: Remote) -> None:
    context: bytes = remote.call(Call(SERVER.exposed_context, b""))
    remote.call(Call(SERVER.exposed_putt, b"key", 1))  # attr-defined
    remote.call(Call(SERVER.exposed_get, 1, b"key"))  # arg-type
    remote.call(Call(CLIENT.exposed_server_down))  # arg-type
    remote.call(Call(SERVER.exposed_get, b"key", 1, timestamp=1))  # call-arg
    signal: str = remote.send(Call(WATCHDOG.exposed_kill_server, True)).wait()  # assignment
    remote.notify(("get", b"key", 1))  # arg-type
"""


def test_call_is_a_name_and_arguments() -> None:
    assert Call(SERVER.exposed_get, b"key", 7) == ("get", b"key", 7)
    with pytest.raises(AttributeError, match="recover can't be called from another process"):
        Call(SERVER.recover)


@pytest.mark.long
def test_mypy_rejects_wrong_calls(tmp_path: Path) -> None:
    pytest.importorskip("mypy")
    (tmp_path / "calls.py").write_text(PROGRAM)
    command = [sys.executable, "-m", "mypy", f"--cache-dir={tmp_path / 'cache'}", tmp_path / "calls.py"]
    printed = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=LIMIT_SECONDS).stdout
    lines = enumerate(PROGRAM.splitlines(), 1)
    expected = {(str(number), line.partition("# ")[2]) for number, line in lines if "#" in line}
    assert set(re.findall(r"calls\.py:(\d+): error: .*\[(.*)\]", printed)) == expected
