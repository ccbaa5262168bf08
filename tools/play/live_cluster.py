"""The cluster behind the page: its script, what has come of each line, and how each line has changed the cluster.

May live here: carrying out a script that grows and changes while it runs. May not: requests (tools/play/web_server.py),
where a lesson stops (tools/play/lessons.py), and how anything looks (tools/play/page/).

Theory of operation
-------------------
Everything that is done is a line of the script. So whoever changes a line that was carried out, or goes on from an
earlier one, gets a new cluster, which carries out the script from its start. The lines that it has in common with the
cluster before are sent together, and keep what is known of them: without gossip, a script always comes out alike. If
something has happened by itself, such as a death, each line is looked at anew.

An *entry* is a line with what has come of it, as the page gets it. Its `changes` say how the cluster has changed: the
first one by the line, further ones by themselves before the next line began. So the page knows the cluster as it was
after each line. A version of a value is named by the number of the line that has put it, which is the same in every
cluster that carries out the same script; the larger one is the later one.

One thread carries out the lines. The methods of `Live` are called by others, and never wait for it, but for news.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Callable, Sequence
from typing import Any

from daadkvs import DaadkvsError, Run
from tools.play.lessons import stop_after

BEGINNING = b"""\
joinServer 0
joinServer 1
joinServer 2
joinServer 3
joinServer 4
joinClient 10 0
joinClient 11 3
"""
"""The script with which the page begins."""

TICK_SECONDS = 0.5
"""How often somebody who gives no commands is told of deaths and gossip."""

SHOWN = 100
"""How many characters of a value the page gets."""

WAITING, QUEUED, UNDER_WAY, DONE = range(4)
"""The state of an entry. The lines of a lesson are waiting until somebody wants to go on."""

Entry = dict[str, Any]


class Live:
    """A script that is carried out while it is written."""

    def __init__(self, begin: Callable[[], Run], gossips: bool) -> None:
        """*begin* starts a cluster. It may raise DaadkvsError. *gossips*: whether its servers gossip by themselves."""
        self._begin = begin
        self.gossips = gossips
        self._changed = threading.Condition()
        self._entries: list[Entry] = []
        self._released = 0
        """How many of them are carried out; the others wait."""
        self._revision = 1
        """Grows with each change; an entry has that of its last one."""
        self._age = 1
        """How many clusters there have been."""
        self._kept = 0
        """How many lines of the script the last cluster has in common with the one before."""
        self._trouble = ""
        """Why there is no cluster that carries out lines; empty if there is."""
        self._watchers = 0
        self._run: Run | None = None
        self._ended = False
        self._thread = threading.Thread(target=self._work, daemon=True)
        self._thread.start()

    def close(self) -> None:
        """End the cluster, and wait until it is gone."""
        with self._changed:
            self._ended = True
            self._changed.notify_all()
            if self._run is not None:
                self._run.close()
        self._thread.join()

    @property
    def is_watched(self) -> bool:
        """Whether somebody waits for news."""
        return self._watchers > 0

    # -- what is asked for -----------------------------------------------------------------------------------

    def news(self, seen: int, patience: float) -> dict[str, Any]:
        """What has changed since the revision *seen*. Waits so many seconds for a change."""
        with self._changed:
            self._watchers += 1
            self._changed.wait_for(lambda: self._revision > seen or self._ended, patience)
            self._watchers -= 1
            entries = {index: entry for index, entry in enumerate(self._entries) if entry["revision"] > seen}
            return {
                **{"revision": self._revision, "age": self._age, "kept": self._kept, "trouble": self._trouble},
                **{"count": len(self._entries), "entries": {index: {**entry} for index, entry in entries.items()}},
            }

    def lines(self) -> list[str]:
        """The script."""
        with self._changed:
            return [entry["text"] for entry in self._entries]

    def do(self, lines: Sequence[str], after: int | None = None) -> None:
        """Carry out lines next, before those that wait; or after so many lines of the script, which ends there then."""
        with self._changed:
            if after is None or after >= self._released:
                self._replace(self._released, self._released, lines, self._released + len(lines))
            else:
                self._replace(after, len(self._entries), lines, after + len(lines))

    def write(self, lines: Sequence[str], stepwise: bool = False) -> None:
        """Replace the script. *stepwise*: carry out only what comes before its first command."""
        release = stop_after(lines, 0) if stepwise else len(lines)
        with self._changed:
            same = 0
            while same < min(len(lines), len(self._entries)) and lines[same] == self._entries[same]["text"]:
                same += 1
            self._replace(min(same, release), len(self._entries), lines[min(same, release) :], release)

    def go_on(self) -> None:
        """Carry out the next commands of a script that is carried out stepwise."""
        with self._changed:
            texts = [entry["text"] for entry in self._entries]
            self._replace(self._released, self._released, [], stop_after(texts, self._released))

    def _replace(self, start: int, end: int, lines: Sequence[str], release: int) -> None:
        """Replace a part of the script; if it was carried out already, in a new cluster. The caller has the lock."""
        self._revision += 1
        if self._trouble or any(entry["state"] >= UNDER_WAY for entry in self._entries[start:end]):
            self._age += 1
            self._kept, self._trouble = start, ""
            if self.gossips or any(
                "events" in change for entry in self._entries[:start] for change in entry["changes"]
            ):
                self._entries[:start] = [_entry(entry["text"]) for entry in self._entries[:start]]
            if self._run is not None:  # it may be busy with a slow command
                threading.Thread(target=self._run.close, daemon=True).start()
        self._entries[start:end] = map(_entry, lines)
        self._released = release
        for index, entry in enumerate(self._entries):
            if entry["state"] < UNDER_WAY:
                self._touch(entry, state=QUEUED if index < release else WAITING)
        self._changed.notify_all()

    def _touch(self, entry: Entry, **fields: Any) -> None:
        """Change an entry. The caller has the lock."""
        entry |= {**fields, "revision": self._revision}

    def report(self, path: str) -> None:
        """Write the page that shows all that has happened in this cluster. Raises DaadkvsError."""
        run = self._run
        if run is None:
            raise DaadkvsError("there is no cluster")
        run.report(path)

    # -- the thread that carries out lines -------------------------------------------------------------------

    def _work(self) -> None:
        """Carry out the script, in one cluster after the other."""
        while not self._ended:
            age, trouble = self._age, ""
            try:
                self._run = run = self._begin()
                try:
                    self._carry_out(run, age)
                finally:
                    threading.Thread(target=run.close).start()  # the next cluster doesn't wait for that
            except DaadkvsError as error:
                trouble = str(error)
            with self._changed:
                self._run = None
                if not self._is_over(age):
                    self._trouble = trouble
                    self._revision += 1
                    self._changed.notify_all()
                self._changed.wait_for(lambda age=age: self._is_over(age))  # type: ignore[misc]

    def _is_over(self, age: int) -> bool:
        """Whether the script is not carried out any more by the cluster of this age."""
        return self._ended or self._age != age

    def _carry_out(self, run: Run, age: int) -> None:
        """Carry out the lines in one cluster. Raises DaadkvsError if that has ended."""
        cluster = LiveCluster(run)
        done = self._repeat(cluster, age)
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._is_over(age) or done < self._released, TICK_SECONDS)  # noqa: B023
                if self._is_over(age):
                    return
                line = self._entries[done]["text"] if done < self._released else None
                if line is not None:
                    self._revision += 1
                    self._touch(self._entries[done], state=UNDER_WAY)
                    self._changed.notify_all()
                elif not self._watchers:
                    continue
            found = {} if line is None else cluster.execute(done + 1, [line])[0]
            change = cluster.look()
            with self._changed:
                if self._is_over(age):
                    return
                if line is not None:
                    done += 1
                elif not change:
                    continue
                if done:
                    self._revision += 1
                    entry = self._entries[done - 1]
                    self._touch(entry, **found, state=DONE, changes=[*entry["changes"], change])
                    self._changed.notify_all()

    def _repeat(self, cluster: LiveCluster, age: int) -> int:
        """Carry out the lines that are known from the cluster before; returns their number. Raises DaadkvsError."""
        with self._changed:
            known = [] if self._is_over(age) else [entry for entry in self._entries if entry["state"] == DONE]
        if not known:
            return 0
        found = cluster.execute(1, [entry["text"] for entry in known])
        change = cluster.look()
        with self._changed:
            self._revision += 1
            for entry, now in zip(known, found, strict=True):
                if entry != entry | now:
                    self._touch(entry, **now)
            if "events" in change:
                self._touch(known[-1], changes=[*known[-1]["changes"], change])
            self._changed.notify_all()
        return len(known)


def _entry(line: str) -> Entry:
    return {"text": line, "state": QUEUED, "changes": [], "revision": 0}


class LiveCluster:
    """A run, and what the page knows of it."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self._number = 0
        """That of the last snapshot."""
        self._noticed = 0
        """How many events the page knows of."""
        self._lines: dict[int, int] = {}
        """The timestamp of a version -> the line that has put it."""
        self._status: dict[str, dict[int, Any]] = {}

    def execute(self, first: int, lines: Sequence[str]) -> list[Entry]:
        """Carry out lines, of which the first has this number; returns what the entry of each says of it.

        Raises DaadkvsError.
        """
        found: list[Entry] = [{"type": "skipped"} for _ in lines]
        for answer in self._run.script("".join(f"{line}\n" for line in lines), check=False):
            found[answer.line - first] = self._outcome(answer.line, answer.json)
        return found

    def _outcome(self, number: int, found: dict[str, Any]) -> Entry:
        """What an entry says of the command in the line with this number."""
        entry: Entry = {
            name: found[name] for name in ("type", "f", "ids", "key", "server", "why", "error") if name in found
        }
        if found.get("f") == "put":
            entry["value"] = re.split("[ \t]+", found["text"], maxsplit=3)[3][:SHOWN]
            if "timestamp" in found:
                self._lines[found["timestamp"]] = number
        elif found.get("f") == "get" and found["type"] == "ok":
            entry["answer"] = (found["value"] if "value" in found else found["answer"])[:SHOWN]
        elif "store" in found:
            entry["store"] = [[key, value[:SHOWN]] for key, value in found["store"]]
        if "timestamp" in found:
            entry["version"] = self._lines.get(found["timestamp"], 0)
        return entry

    def look(self) -> dict[str, Any]:
        """What has changed in the cluster. Raises DaadkvsError."""
        found = self._run.snapshot(self._number)
        self._number = found["number"]
        change: dict[str, Any] = {}
        if "status" in found:
            status = found["status"]
            change |= self._changed("servers", {one["id"]: one.get("links") for one in status["servers"]})
            living = {one["id"]: one["connections"] if one["state"] == "up" else None for one in status["clients"]}
            change |= self._changed("clients", living)
            change |= self._changed(
                "shapes", {" ".join(map(str, one["ids"])): one["shape"] for one in status.get("shapes", ())}
            )
        if "stores" in found:
            change["stores"] = {
                store["id"]: {key: self._lines.get(timestamp, 0) for key, _, timestamp, _ in store["entries"]}
                for store in found["stores"]
            }
            change["whole"] = [store["id"] for store in found["stores"] if "whole" in store]
        if "told" in found:
            change["told"] = [[told["from"], told["to"], told["keys"]] for told in found["told"]]
        if len(self._run.events) > self._noticed:
            change["events"] = [event.text for event in self._run.events[self._noticed :]]
            self._noticed = len(self._run.events)
        return change

    def _changed(self, name: str, now: dict[Any, Any]) -> dict[str, Any]:
        """The part of a status that the page doesn't know yet."""
        before, self._status[name] = self._status.get(name, {}), now
        new = {ident: state for ident, state in now.items() if ident not in before or before[ident] != state}
        return {name: new} if new else {}
