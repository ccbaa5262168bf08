"""Clusters that execute one script and are then discarded. They share nothing with the live cluster."""

import threading
from collections.abc import Sequence

from daadkvs import DaadkvsError
from tools.play import lessons
from tools.play.entries import LineResult
from tools.play.live_cluster import LiveCluster, PlayRun


class ScratchClusters:
    """Runs scripts for any number of threads, and can abort them all."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._runs: set[PlayRun] = set()
        self._is_closed = False

    def execute(self, lines: Sequence[str]) -> list[LineResult]:
        """Return the result of each line in a new cluster without gossip.

        Raises DaadkvsError if the cluster can't run the script, or one of its processes dies.
        """
        with self._lock:  # `close` must not miss a cluster that is starting
            if self._is_closed:
                raise DaadkvsError("play is stopping")
            run = PlayRun(gossip_interval=0, trace=False)
            self._runs.add(run)
        try:
            results = LiveCluster(run).execute(1, [_without_delay(line) for line in lines])
        finally:
            run.close()
            with self._lock:
                self._runs.remove(run)
        deaths = [event.text for event in run.events if event.type == "died"]
        if deaths:
            raise DaadkvsError(deaths[0])
        return results

    def close(self) -> None:
        """Stop all clusters, wait until they are gone, and start no more."""
        with self._lock:
            self._is_closed = True
            for run in self._runs:
                run.close()


def _without_delay(line: str) -> str:
    """Make a `shapeConnection` harmless. Without gossip, a shape only takes time, but its ids may cause an error."""
    command = lessons.parse_command(line)
    if command is None or command.name != "shapeConnection":
        return line
    one, other = command.ids
    return f"shapeConnection {one} {other} 0ms"
