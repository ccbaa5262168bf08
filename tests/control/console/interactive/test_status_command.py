"""The `status` command on a live cluster."""

import os
import re
import signal
from pathlib import Path

import pytest
from support.terminal import Terminal, either_terminal, freeze, start_cluster, status_rows

from scripts.dev.driver import processes, state, wait_until


@pytest.mark.long
def test_outdated_reachability(tmp_path: Path) -> None:
    """Server 0 learns about the link between 1 and 2, and about its removal, only through exchanges."""
    with Terminal(tmp_path, "--gossip-interval", "0") as terminal:
        for line in ("joinServer 0", "joinServer 1", "joinServer 2", "breakConnection 0 2", "joinClient 5 0"):
            assert terminal.do(line) == []
        assert terminal.do("put 5 k v") == []
        assert terminal.do("stabilize") == []
        assert "outdated" not in " ".join(terminal.do("status"))
        assert terminal.do("breakConnection 1 2") == []
        shown = " ".join(" ".join(terminal.do("status")).split())
        assert re.search(r" \*0 up \d+ \S \+ \. 0-2 \(outdated\) up to date \*1 up", shown)
        assert shown.count("outdated") == 1, "servers 1 and 2 know their own links"
        assert terminal.do("put 5 k w") == []
        assert terminal.do("stabilize") == []
        assert "outdated" not in " ".join(terminal.do("status"))


@pytest.mark.long
@either_terminal
def test_missing_writes(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, "--gossip-interval", "0", term=term) as terminal:
        assert terminal.do("status")[0].startswith("nothing has been started yet; joinServer 0 starts a server")
        start_cluster(terminal)
        for line in ("joinServer 2", "joinServer 3", "joinClient 6 2", "killServer 3", "createConnection 5 1"):
            assert terminal.do(line) == []
        shown = status_rows(terminal.do("status"))
        assert re.fullmatch(r"up \d+ \\ \+ \+ 0-2 up to date", shown["0"])
        assert re.fullmatch(r"up \d+ \+ \\ \+ 0-2 missing 1 write", shown["1"])
        assert shown["3"] == "killed"
        assert re.fullmatch(r"up \d+ 0, 1", shown["5"])
        for line in ("breakConnection 2 0", "breakConnection 2 1", "put 6 l x", "killServer 1", "joinServer 1"):
            assert terminal.do(line) == []
        assert terminal.do("breakConnection 2 1") == []
        lines = terminal.do("status")
        shown = status_rows(lines)
        assert re.fullmatch(r"up \d+ \\ \+ \. 0-1 missing 1 write from other partitions", shown["0"])
        assert re.fullmatch(r"up \d+ \+ \\ \. 0-1 missing 1 write from its partition, 1 from others", shown["1"])
        assert re.fullmatch(r"up \d+ \. \. \\ 2 missing 1 write from other partitions", shown["2"])
        assert "partitions: 0-1 | 2" in lines
        assert terminal.do("stabilize") == []
        assert status_rows(terminal.do("status"))["1"].endswith("missing 1 write from other partitions")
        assert terminal.do("createConnection 2 0") == []
        assert terminal.do("stabilize") == []
        shown = status_rows(terminal.do("status"))
        assert [shown[server_id].endswith("up to date") for server_id in "012"] == [True] * 3


def test_notices_dead_server(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        directory = start_cluster(terminal)
        pid = processes(directory)["server 0"]
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: state(pid) == "x", "its end")
        shown = terminal.do("status")
        assert shown[0] == "error: status: server 0 died (SIGKILL)"
        assert status_rows(shown)["0"] == "killed"
        assert status_rows(shown)["5"].endswith("0 (killed)")
        assert not any("died" in line for line in terminal.do("status"))


@pytest.mark.long
def test_spares_frozen_server(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        directory = start_cluster(terminal)
        freeze(terminal, "server 0")
        shown = status_rows(terminal.do("status"))
        assert shown["0"].endswith("unknown unknown: unresponsive")
        assert shown["1"].endswith("unknown: 0 is unresponsive"), "though 0 has a write that 1 lacks"
        os.kill(processes(directory)["server 0"], signal.SIGCONT)
        wait_until(lambda: status_rows(terminal.do("status"))["0"].endswith("up to date"), "its answer")
        assert terminal.do("get 5 k") == ["k:some value"]
