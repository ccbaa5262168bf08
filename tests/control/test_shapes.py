"""A link's shape belongs to its two ids, so a connection that is made later gets it too."""

import signal
from pathlib import Path

from base.diagnostics import tracing
from scripts.dev.driver import MasterProcess, wait_until


def test_restarted_client_gets_its_shape(tmp_path: Path) -> None:
    with MasterProcess("--trace", str(tmp_path)) as master:
        master.do("joinServer 0\njoinClient 5 0\nshapeConnection 5 0 50ms")
        master.signal("client 5", signal.SIGKILL)
        wait_until(lambda: bool(master.do("get 5 k").errors), "the client's death to be noticed")
        before = len(list(tracing.read(tmp_path / "client-5.trace")))
        assert master.do("joinClient 5 0\nget 5 k").stdout == b"k:ERR_KEY\n"
    events = list(tracing.read(tmp_path / "client-5.trace"))[before:]
    assert {event.details["way"] for event in events if event.name == "delayed"} == {"call", "answer"}
