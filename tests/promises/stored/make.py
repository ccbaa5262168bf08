#!/usr/bin/env python3
"""Makes stored data with the code of a release, for the tests of later ones.

    make.py CHECKOUT FOLDER    runs CHECKOUT/master.py, and puts into FOLDER:

    data/       a data directory of three servers that differ; its clock and its timestamps are ahead of the time of day
    history     what --history wrote while story.txt ran
    trace/      what --trace wrote of the same run
    printed     what the run printed
    shiviz      the events of the trace with their vector clocks, as the release's own scripts/report.py lists them
    moved/      data, history, trace and shiviz of a run of moves.txt (since 0.3.0), and two files from `snapshot`:
        written.json    the vector clock of each put of that run, by timestamp
        stored.json     each server's entries and their clocks, after server 0 has also compacted its log
    met/        the data directory of a run of meetings.txt (since 0.4.0), after server 2 has also compacted its log

CHECKOUT is a checkout of that release in which `make` has been called. What this makes is committed, and never made
again: a release that stores something in another way gets a folder of its own.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

HERE = Path(__file__).parent

AHEAD = 4_102_444_800_000_000
"""The beginning of the year 2100 in microseconds, where the clock of the data directory begins."""

DIFFER = b"""\
put 10 often overwritten
joinServer 1
joinServer 2
joinClient 11 1
joinClient 12 2
put 10 colour red
put 10 shape round
put 10 \xff\x00key \xfe\x00 a value \x80 of bytes \xc3
stabilize
breakConnection 0 2
breakConnection 1 2
put 12 colour green
put 10 colour blue
put 12 size large
put 11 shape square
put 11 rumour heard
"""
"""Server 2 is cut off: it keeps an older shape, and a colour that is older than that of server 0."""

OFTEN = b"".join(b"put 10 often %d%s\n" % (number, b"x" * 2000) for number in range(5)) + b"get 10 often\n"
"""Repeating this makes a server compact its log."""


@contextmanager
def driven(master: list[str]) -> Iterator[Callable[[bytes, Callable[[bytes], bool]], None]]:
    """Start a master, and yield a function that runs scripts on it."""
    with subprocess.Popen(master, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as run:
        assert run.stdin and run.stdout
        commands, answers = run.stdin, run.stdout

        def wait(script: bytes, is_done: Callable[[bytes], bool]) -> None:
            """Repeat a script that ends in a get until its answer, or something else, is as it should be."""
            for _ in range(600):
                commands.write(script)
                commands.flush()
                if is_done(answers.readline()):
                    return
                time.sleep(0.05)
            raise SystemExit("what is waited for did not come")

        yield wait
        commands.close()
    if run.returncode:
        raise SystemExit(run.returncode)


def is_compacted(store: Path) -> bool:
    """Return whether a server has replaced its first log with a snapshot."""
    return any(store.glob("snapshot.[0-9]")) and not (store / "log.0").exists()


def compact(master: list[str], data: Path, server: int) -> None:
    """Start one server, and overwrite the key `often` until the server has compacted its log."""
    with driven([*master, f"--data-dir={data}", "--gossip-interval=0"]) as wait:
        wait(b"joinServer %d\njoinClient 10 %d\nget 10 often\n" % (server, server), lambda _: True)
        wait(OFTEN, lambda _: is_compacted(data / f"server-{server}"))
        wait(b"put 10 often overwritten\nget 10 often\n", lambda _: True)


def make_data(master: list[str], folder: Path) -> None:
    """Have servers write a snapshot and a log, and a write that gossip has moved."""
    folder.mkdir(mode=0o700)
    (folder / "clock").write_text(f"{AHEAD:020d}\n")
    with driven([*master, f"--data-dir={folder}", "--gossip-interval=0.05"]) as wait:
        wait(b"joinServer 0\njoinClient 10 0\nget 10 often\n", lambda _: True)
        wait(OFTEN, lambda _: is_compacted(folder / "server-0"))
        wait(DIFFER + b"get 10 rumour\n", lambda _: True)
        wait(b"get 10 rumour\n", lambda answer: answer == b"rumour:heard\n")  # gossip brings it from server 1


def run_json(master: list[str], script: str, folder: Path, *options: str) -> list[dict[str, Any]]:
    """Run a script on the stores in folder/data, without gossip, and return its snapshots."""
    command = [*master, "--json", "--gossip-interval=0", "--data-dir=data", *options]
    output = subprocess.check_output(command, cwd=folder, input=script, text=True)
    return [reply for reply in map(json.loads, output.splitlines()) if reply["type"] == "snapshot"]


def stored_versions(master: list[str], folder: Path) -> list[Any]:
    """Start the servers of moves.txt, and return [server, key, value, timestamp, clock] for each entry."""
    script = "joinServer 0\njoinServer 1\njoinServer 2\nsnapshot 0\n"
    (snapshot,) = run_json(master, script, folder)
    clocks = {(one["id"], each["key"]): each["clock"] for one in snapshot["clocks"] for each in one["versions"]}
    return sorted(
        [store["id"], key, value, timestamp, clocks[store["id"], key]]
        for store in snapshot["stores"]
        for key, value, timestamp, _ in store["entries"]
    )


def make_moved(master: list[str], folder: Path) -> None:
    """Record moves.txt, and the clocks that the release itself shows for it."""
    folder.mkdir()
    data = folder / "data"
    lines = (HERE / "moves.txt").read_text().splitlines(keepends=True)
    script = "".join(line if line.startswith(("put", "get")) else f"snapshot 0\n{line}" for line in lines)
    snapshots = run_json(master, script, folder, "--history=history", "--trace=trace")
    versions = [each for snapshot in snapshots for one in snapshot.get("clocks", ()) for each in one["versions"]]
    (folder / "written.json").write_text(json.dumps({each["timestamp"]: each["clock"] for each in versions}) + "\n")

    compact(master, data, 0)
    with TemporaryDirectory() as temporary:  # starting a server changes its files
        stored = stored_versions(master, Path(shutil.copytree(folder, Path(temporary) / "copy")))
    (folder / "stored.json").write_text(json.dumps(stored) + "\n")


def make_met(master: list[str], data: Path) -> None:
    """Have concurrent writes meet in the logs of servers 0 and 1, and before a compaction on server 2."""
    subprocess.run([*master, f"--data-dir={data}", "--gossip-interval=0", str(HERE / "meetings.txt")], check=True)
    compact(master, data, 2)


def main() -> None:
    """Make everything."""
    checkout, folder = Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve()
    folder.mkdir()
    python = str(checkout / ".venv" / "bin" / "python")
    master = [python, str(checkout / "master.py")]
    make_data(master, folder / "data")
    story = [*master, "--history=history", "--trace=trace", "--gossip-interval=0"]
    with (HERE / "story.txt").open("rb") as script, (folder / "printed").open("wb") as printed:
        subprocess.run(story, cwd=folder, stdin=script, stdout=printed, check=False)  # it has an error on purpose
    make_moved(master, folder / "moved")
    make_met(master, folder / "met")
    for run in (folder, folder / "moved"):
        report = [python, str(checkout / "scripts" / "report.py"), str(run / "trace"), f"--shiviz={run / 'shiviz'}"]
        subprocess.run(report, check=True)


if __name__ == "__main__":
    main()
