"""The master's calls for a probe (base/rpc/probe.py). control/supervisor.py judges the results."""

from collections.abc import Collection, Iterable
from contextlib import ExitStack, closing, suppress
from typing import NamedTuple

from base.rpc import transport
from base.rpc.stubs import SERVER, Call
from control.concurrent_calls import await_answers, send
from control.membership import ServerEntry

MAX_PARALLEL_HANDSHAKES = 8
"""A connection to another host begins with a TLS handshake, for which a frozen server uses up the whole timeout."""


class ProbeResult(NamedTuple):
    """What a probe has found out about one server."""

    failure: transport.CallError | None
    """Any error other than a timeout."""
    is_writing: bool
    """Whether it was writing to its log."""
    merge_steps: int | None
    """Its count of merge steps; None if it did not answer both calls in time."""


def probe_servers(servers: Collection[ServerEntry], seconds: float, disk_seconds: float) -> dict[int, ProbeResult]:
    """Probe servers concurrently. Each call may take *seconds*, or *disk_seconds* if it waits for a disk.

    Raises CallInterruptedError.
    """
    remotes: dict[int, transport.Remote] = {}
    failures: dict[int, transport.CallError] = {}
    tried: set[int] = set()

    def connect(server: ServerEntry) -> None:
        assert server.host is not None
        try:
            remotes[server.id] = connections.enter_context(closing(server.host.connect(server.address, seconds)))
        except transport.UnresponsiveError:
            pass
        except transport.CallError as failure:
            failures[server.id] = failure
        tried.add(server.id)

    def ask[R](server_ids: Iterable[int], call: Call[R], timeout: float) -> dict[int, R]:
        results = await_answers(send({server_id: (remotes[server_id], call) for server_id in server_ids}), timeout)
        if results.interrupted:
            raise transport.CallInterruptedError
        failures.update(results.failures)
        return results.answers

    with ExitStack() as connections:
        if any(server.host is not None and not server.host.is_local for server in servers):
            from concurrent.futures import ThreadPoolExecutor  # a local run starts faster without it

            # If a thread can't be started, the remaining servers are tried one by one.
            with suppress(RuntimeError), ThreadPoolExecutor(MAX_PARALLEL_HANDSHAKES) as threads:
                list(threads.map(connect, servers))
        for server in servers:
            if server.id not in tried:
                connect(server)
        is_writing = ask(remotes, Call(SERVER.exposed_ping), seconds)
        writers = {server_id for server_id in is_writing if is_writing[server_id]}
        steps = ask(is_writing.keys() - writers, Call(SERVER.exposed_await_progress), seconds)
        steps |= ask(writers, Call(SERVER.exposed_await_progress), max(seconds, disk_seconds))
    return {one.id: ProbeResult(failures.get(one.id), one.id in writers, steps.get(one.id)) for one in servers}
