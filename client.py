"""The client process: the session of one user.

May live here: calls to the servers of a session. May not: what the session remembers, and which server it asks next
(protocol/session.py).

The master sends one put or get, or this client's part of a group (protocol/batch.py). For one, the client asks its
first server, and goes on to the next one if that server is dead or silent, or can't satisfy the session. It answers
with the outcomes, and with the servers that it has lost meanwhile.
"""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from typing import Any

import msgpack

from formats.messages import Operation, Stored, outcome_of, outcome_to_wire, pack_columns
from protocol.batch import SubBatch, answer_to_one
from protocol.session import RefusedError, ServerLostError, Session
from protocol.shaping import Delivery, LinkChannel, LinkChannels, Shape
from rpc import delayed_calls, tracing, transport
from vector_clock import Version

EMPTY_COLUMN = msgpack.packb([])

Losses = tuple[tuple[int, str], ...]
"""The servers that a client has lost, each with how: "died", "silent", or a description of its failure in a call."""


class _Client(transport.Service):
    """The calls that the master makes to a client. There is one thread; a call blocks until servers have answered."""

    def __init__(self, ident: int, master: int) -> None:
        """*master*: the descriptor of the connection over which the master calls."""
        self._ident = ident
        self._master = master
        self._session = Session()
        self._part = SubBatch(self._session, EMPTY_COLUMN, EMPTY_COLUMN)
        self._addresses: dict[int, str] = {}
        self._remotes: dict[int, transport.Remote] = {}
        self._lanes: dict[int, LinkChannels] = {}
        self._lost: dict[int, str] = {}
        """Servers that this client has lost, and how. Each answer repeats them until the master calls this client about
        the server, since the master may have missed an earlier answer."""
        self._timeout = 10.0

    # -- connections ---------------------------------------------------------------------------------------

    def exposed_connect(self, server: int, address: str, timeout: float) -> None:
        """Make a connection to a running server. Calls over it may take *timeout* seconds."""
        self._session.connect(server)
        self._timeout = timeout
        self.exposed_server_up(server, address)

    def exposed_disconnect(self, server: int) -> None:
        """Break the connection to a server. When this returns, nothing more is sent or received over it."""
        self._session.disconnect(server)
        self._lost.pop(server, None)
        self._hang_up(server)

    def exposed_server_up(self, server: int, address: str) -> None:
        """Note that a server to which there is a connection is running at this address, perhaps again."""
        self._lost.pop(server, None)
        self._hang_up(server)
        self._addresses[server] = address
        self._session.mark(server, True)

    def exposed_server_down(self, server: int) -> None:
        """Note that a server to which there is a connection has been killed."""
        self._lost.pop(server, None)
        self._take_down(server)

    def exposed_shape(self, server: int, delay: float, jitter: float, loss: float, seed: int) -> None:
        """Give the link to a server a shape, whether it is connected or not. *seed*: that of the run."""
        shape = Shape(delay, jitter, loss)
        lanes = LinkChannels.changed(self._lanes.pop(server, None), shape, seed, self._ident, server)
        if lanes is not None:
            self._lanes[server] = lanes

    def _take_down(self, server: int) -> None:
        self._session.mark(server, False)
        self._hang_up(server)

    def _hang_up(self, server: int) -> None:
        self._addresses.pop(server, None)
        if server in self._remotes:
            self._remotes.pop(server).close()

    # -- puts and gets -------------------------------------------------------------------------------------

    def exposed_execute(self, key: bytes, value: bytes | None, timestamp: int) -> tuple[tuple[Any, ...], Losses]:
        """Carry out a put, or a get where there is no value; returns the outcome (`messages.outcome_to_wire`)."""
        outcome = outcome_to_wire(self._session.execute(key, value, timestamp, self._ask))
        if tracing.on:
            self._trace([key], [value], [timestamp], [outcome])
        return outcome, tuple(self._lost.items())

    def exposed_execute_batch(self, group: int, members: int, keys: bytes, rest: bytes) -> tuple[bytes | None, Losses]:
        """Carry out this client's part of a group of commands, all at its only server.

        *members*: how many clients have a part there. *keys* and *rest*: see `messages.Columns`. Returns the answers to
        the gets as they come from the server, or None if nothing was carried out or the server was lost.
        """
        # The master still counts a lost server as running, and this client must choose the same server as the master.
        server = next(one for one in self._session.connections if one in self._addresses or one in self._lost)
        self._part = SubBatch(self._session, keys, rest)
        gets = None
        try:
            answers = self._remote(server).call("execute_batch", group, self._ident, members, tuple(self._part.columns))
            if answers is not None:
                gets, seen = answers
                self._part.conclude(seen)
                if tracing.on:
                    self._trace_batch(server, gets)
        except transport.ResourceLimitError:
            pass  # the group is given up; when each command is carried out alone, its error gives the reason
        except transport.CallError as failure:
            self._lose(server, _how(failure))
        return gets, ((server, self._lost[server]),) if server in self._lost else ()

    def _trace_batch(self, server: int, gets: bytes) -> None:
        values, timestamps = msgpack.unpackb(self._part.columns.rest)
        answers = iter(msgpack.unpackb(gets))
        outcomes = [
            outcome_to_wire(Stored(server, timestamp) if value is not None else outcome_of(next(answers), server))
            for value, timestamp in zip(values, timestamps, strict=True)
        ]
        self._trace(msgpack.unpackb(self._part.columns.keys), values, timestamps, outcomes)

    def _trace(self, *columns: Sequence[Any]) -> None:
        """Note what has come of operations: their keys, values, timestamps and outcomes."""
        *operations, outcomes = columns
        packed = msgpack.packb(list(zip(*operations, strict=True)))
        tracing.event("operated", operations=packed, outcomes=msgpack.packb(outcomes))

    def exposed_versions(self, keys: tuple[bytes, ...] | None) -> bytes:
        """Return the result of `Session.versions`, packed."""
        packed: bytes = msgpack.packb(self._session.versions(keys))
        return packed

    def exposed_undo_batch(self) -> None:
        """Forget what the last group has brought, since its server was lost before all clients had an answer."""
        self._part.undo()
        if tracing.on:
            tracing.event("undone")

    def _ask(self, server: int, operation: Operation) -> tuple[Any, Version | None]:
        """Have a server carry out an operation (`client_connections.Ask`)."""
        try:
            answered = self._call(server, "execute", tuple(pack_columns([operation])))
        except transport.ResourceLimitError as no_room:
            raise RefusedError(str(no_room)) from no_room
        except delayed_calls.DisplacedError as displaced:  # nobody waits for the outcome any more
            raise RefusedError("gave up waiting") from displaced
        except transport.CallError as failure:
            self._lose(server, _how(failure))
            raise ServerLostError(cut_short=not isinstance(failure, transport.UnreachableError)) from failure
        if isinstance(answered, str):
            raise RefusedError(answered)
        return answer_to_one(answered)

    def _call(self, server: int, name: str, *args: Any) -> Any:
        """The server's answer to the call *name*. Raises Failure, and Displaced if the master calls meanwhile."""
        remote = self._remote(server)
        lanes = self._lanes.get(server)
        if lanes is None:
            return remote.call(name, *args)
        under_way = delayed_calls.call(lambda: remote, lanes, _send, True, f"server {server}", name, *args)
        return delayed_calls.wait_out(under_way, remote.descriptor, self._master)

    def _remote(self, server: int) -> transport.Remote:
        if server not in self._addresses:
            raise transport.UnreachableError("the server is down")
        remote = self._remotes.get(server)
        if remote is None or not remote.alive:
            remote = self._remotes[server] = transport.Remote(self._addresses[server], self._timeout)
        return remote

    def _lose(self, server: int, how: str) -> None:
        """Note that a server was lost. *how*: "died", "silent", or a description of its failure in a call."""
        self._lost.setdefault(server, how)
        self._take_down(server)


def _send(lane: LinkChannel, losses: int) -> Delivery:
    """Send a message over a link with a shape (`delayed_calls.Send`)."""
    return lane.send(time.monotonic(), losses)


def _how(failure: transport.CallError) -> str:
    """How a server was lost, as `_lose` takes it."""
    if isinstance(failure, transport.RemoteError):
        return str(failure)
    return "silent" if isinstance(failure, transport.UnresponsiveError) else "died"


def main(listener: transport.Listener, ident: int, run_directory: str) -> None:
    """Serve the first connection, which is the master's, until it ends. Then end the process."""
    master = transport.accept_only(listener)
    try:
        tracing.begin(f"client {ident}")
    except (OSError, TypeError, ValueError) as error:  # it can't be written, or there is a damaged one
        transport.farewell(master, error)
    else:
        transport.serve(master, _Client(ident, master.fileno()))
    os._exit(0)
