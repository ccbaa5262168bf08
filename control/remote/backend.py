"""The interface that ssh and Dask implement to start agents."""

from collections.abc import Container
from typing import Any, NamedTuple, Protocol


class HostInfo(NamedTuple):
    """A host's name, and the address of its Dask worker if it has one."""

    name: str
    worker: str = ""

    @property
    def ip(self) -> str:
        """The worker's IP address, or "" if there is no worker."""
        return self.worker.rpartition("://")[2].rpartition(":")[0].strip("[]")


class Backend(Protocol):
    """Starts and stops agents. The methods are thread-safe and may block."""

    def hosts(self) -> list[HostInfo]:
        """List the hosts for a new run. Raises EngineError, also if there are none."""

    def find_host(self, name: str, used: Container[str]) -> HostInfo:
        """Look up a host for a run that already has the hosts named in *used*. Raises EngineError if it is unusable."""

    def start_agent(self, host: HostInfo, payload: bytes) -> dict[str, Any]:
        """Run `bootstrap.run_agent` on a host and return the agent's greeting. Raises EngineError, also on timeout."""

    def stop_agent(self, host: HostInfo) -> None:
        """Kill the host's latest agent, even if it is still starting."""

    def close(self) -> None:
        """Release local resources once the reachable agents have exited."""
