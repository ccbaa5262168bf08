"""The thread that executes the lines of a `LineQueue`, in one cluster for each generation.

Theory of operation
-------------------
A new cluster first catches up. Entries that are still DONE run in one batch. Every other line runs alone, and the
cluster is observed after it. While lines run that have run before, background gossip is paused, and their remembered
pulls are repeated instead. An output that changes anyway is noted in the line's memory.

A lesson may leave the work of a `stabilize` to gossip (its mode is STEP). Its cluster starts with gossip
paused, and that line first lets gossip run until the servers agree. The `stabilize` itself then has no write left to
move, but guarantees the same state as in any other run, so a replay needs no gossip.

The worker never holds the queue's lock while it waits for the cluster. The generation may therefore change at any
time, and the results of a replaced cluster are discarded.
"""

import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from daadkvs import DaadkvsError
from tools.play import line_memory
from tools.play.entries import DONE, RUNNING, ClusterChange, Entry, LineResult
from tools.play.gossip_mode import GossipMode
from tools.play.line_queue import LineQueue
from tools.play.live_cluster import LiveCluster, PlayRun
from tools.play.pull_log import PullLog

POLL_SECONDS = 0.5
"""How often an idle cluster is checked for deaths and gossip."""


class ScriptWorker:
    """Executes lines as they are released."""

    def __init__(self, queue: LineQueue, gossip_interval: float, is_watched: Callable[[], bool]) -> None:
        """Start the thread. It observes an idle cluster only while *is_watched* returns true."""
        self._queue = queue
        self._gossip_interval = gossip_interval
        self._is_watched = is_watched
        self._closer = ThreadPoolExecutor()
        """Stops replaced clusters, so that the next one need not wait."""
        # These belong to the current cluster.
        self._generation = 0
        self._log: PullLog | None = None
        self._thread = threading.Thread(target=self._work, daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Stop the cluster, and wait until it and all earlier ones are gone."""
        with self._queue.changed:
            self._queue.is_closed = True
            self._queue.changed.notify_all()
            if self._queue.run:
                self._queue.run.close()
        self._thread.join()
        self._closer.shutdown()

    def _work(self) -> None:
        """Run one cluster after another. One that fails is replaced only when the script changes."""
        queue = self._queue
        while not queue.is_closed:
            failure = ""
            try:
                self._run_cluster()
            except DaadkvsError as error:
                failure = str(error)
            with queue.changed:
                queue.run = None
                if not self._is_replaced():
                    queue.failure = failure
                    queue.publish()
                queue.changed.wait_for(self._is_replaced)

    def _run_cluster(self) -> None:
        """Start a cluster for the current generation, and use it until it is replaced. Raises DaadkvsError."""
        queue = self._queue
        with queue.changed:
            self._generation = queue.generation
            mode = queue.gossip
        interval = 0 if mode is GossipMode.OFF else self._gossip_interval
        queue.run = run = PlayRun(gossip_interval=interval)
        try:
            self._log = PullLog(run.trace) if mode.has_pulls else None
            self._execute_lines(LiveCluster(run, mode, interval))
        finally:
            self._closer.submit(run.close)

    def _execute_lines(self, cluster: LiveCluster) -> None:
        queue, mode = self._queue, cluster.mode
        done = self._catch_up(cluster)

        def has_work() -> bool:
            return self._is_replaced() or done < queue.released

        while True:
            with queue.changed:
                queue.changed.wait_for(has_work, 0 if cluster.is_replaying else POLL_SECONDS)
                if self._is_replaced():
                    return
                entry = queue.entries[done] if done < queue.released else None
                if entry:
                    queue.update(entry, RUNNING, {})
            is_replaying = entry is not None and entry["gossip"] is GossipMode.REPLAY
            first_mode = entry["memory"].get("gossip", entry["gossip"]) if entry else mode
            if resumed := cluster.set_replaying(is_replaying, first_mode):
                self._record(done - 1, {}, [resumed])
            # Gossip that came before a line must not be attributed to it.
            should_observe = mode is GossipMode.ON if entry else self._is_watched()
            if done and should_observe and (change := cluster.observe_round()):
                self._record(done - 1, {}, [change], self._log)
            if entry:
                self._execute_line(cluster, done, entry)
                done += 1

    def _catch_up(self, cluster: LiveCluster) -> int:
        """Execute the lines whose changes are known from the previous cluster, and return their number."""
        with self._queue.changed:
            known = self._queue.executed()
        if not known or self._is_replaced():
            return 0
        results = cluster.execute(1, [entry["text"] for entry in known])
        change = cluster.observe()
        with self._queue.changed:
            for entry, result in zip(known, results, strict=True):
                if not result.items() <= entry.items():
                    self._queue.update(entry, DONE, result)
        if "events" in change:
            self._record(len(known) - 1, {}, [{**change, "messages": []}])  # those have been shown
        return len(known)

    def _execute_line(self, cluster: LiveCluster, index: int, entry: Entry) -> None:
        changes = cluster.let_gossip() if entry["gossip"] is GossipMode.STEP else []
        start = time.monotonic_ns()
        (result,) = cluster.execute(index + 1, [entry["text"]])
        if self._log and result["type"] != "skipped":
            self._log.add_command(index, result, start, time.monotonic_ns())
        changes.append(cluster.observe())
        if pulls := entry["memory"].get("pulls"):
            changes.append(cluster.repeat(pulls))
        self._record(index, result, changes, self._log)

    def _record(self, index: int, result: LineResult, changes: list[ClusterChange], log: PullLog | None = None) -> None:
        """Add to an entry, and remember the pulls in *log*. One that has just arrived may belong to an earlier line."""
        queue = self._queue
        pulls_by_line = log.pulls() if log else {}
        with queue.changed:
            if self._is_replaced():
                return
            entry = queue.entries[index]
            entry["changes"] = [*entry["changes"], *changes]
            queue.update(entry, DONE, result)
            if result:
                line_memory.note_output(entry["memory"], result)
                entry["memory"].setdefault("gossip", entry["gossip"])
            for line, pulls in pulls_by_line.items():
                earlier = queue.entries[line]
                if earlier["gossip"].has_pulls and earlier["memory"].get("pulls", []) != pulls:
                    earlier["memory"]["pulls"] = pulls
                    queue.update(earlier, DONE, {})

    def _is_replaced(self) -> bool:
        return self._queue.is_closed or self._queue.generation != self._generation
