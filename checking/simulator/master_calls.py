"""The master's calls for a group and for stabilize, as they go in the simulated cluster.

May live here: what the two protocols `protocol.batch.Calls` and `control.stabilize.Servers` ask for, and the mishaps
that may happen in between. May not: what the master makes of it, which is decided by the real code of groups and
stabilize.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import msgpack

import router
from checking.simulator.cluster import GOSSIP_INTERVAL, World
from checking.simulator.nodes import CrashError, SimulatedClient, SimulatedServer, Violation
from formats.messages import Operation, Write
from formats.wal import StorageError
from model import Decision
from protocol.batch import MemberAnswer, ServerBatch, SubBatch
from storage import cut_batch

LATE, LOST_BEFORE, LOST_AFTER, STRAY = range(4)
"""Mishaps of a client in a group, by the second number of the step `late`.

Its part comes too late; the client is lost before its part comes; the client is lost after it was answered; the client
is lost, and its part comes after the client was killed.
"""
BEFORE, AFTER, HALF_HEARD = range(3)
"""When a server falls silent in a group, by the second number of the step `freeze`.

Before it carries the group out; afterwards, but before anybody hears the answers; when one client has heard.
"""

MOST_PASSES = 10
"""How often stabilize may compare contexts until something must be wrong."""


class Interruptions:
    """What goes on between the events of a group, as the bits of two numbers say: time goes by, messages arrive."""

    def __init__(self, world: World, first: int, second: int) -> None:
        self._world = world
        self._bits = first ^ second << 3

    def next(self) -> None:
        """Let happen what the next two bits say."""
        self._bits, ticks, delivers = self._bits >> 2, self._bits & 1, self._bits & 2
        if ticks:
            self._world.tick(GOSSIP_INTERVAL)
        if delivers:
            for message in [message for message in self._world.network if not self._world.has_to_wait(message)][:3]:
                self._world.network.remove(message)
                self._world.arrive(message)


class Sent(NamedTuple):
    """A part of a group, on its way to a client."""

    client: SimulatedClient
    number: int
    members: int
    keys: bytes
    rest: bytes


class SimulatedBatchCalls:
    """What happens to the parts of one group (`protocol.batch.Calls`), also between the master's questions."""

    def __init__(self, world: World, interruptions: Interruptions) -> None:
        self._world = world
        self._interruptions = interruptions
        self._sent: list[Sent] = []
        self._parts: dict[int, SubBatch] = {}
        self._answers: dict[int, MemberAnswer] = {}
        self._groups: dict[int, ServerBatch] = {}
        self.standing: dict[int, dict[bytes, Write]] = {}
        """Server -> what stood there when it carried its parts out."""
        self.lost: list[SimulatedClient] = []
        """Clients that have died."""
        self._strays: dict[int, Sent] = {}  # client -> its part, which comes when it has been killed
        self._silent: set[int] = set()  # servers

    def send(self, client: int, number: int, members: int, keys: bytes, rest: bytes) -> None:
        self._sent.append(Sent(self._world.clients[client], number, members, keys, rest))

    def wait(self, client: int) -> MemberAnswer | None:
        """All parts are handed in when the first answer is waited for."""
        sent, self._sent = self._sent, []
        if sent:
            self._hand_all_in(sent)
        return self._answers.get(client)

    def _hand_all_in(self, sent: list[Sent]) -> None:
        late = []
        for part in sent:
            self._interruptions.next()
            mishap, part.client.late = part.client.late, None
            if mishap == LATE:
                late.append(part)
            elif mishap in (LOST_BEFORE, STRAY):
                self.lost.append(part.client)
                if mishap == STRAY:
                    self._strays[part.client.id] = part
            else:
                self._hand_in(part)
                if mishap == LOST_AFTER:
                    self.lost.append(part.client)
        self._interruptions.next()
        for client in [part.client for part in sent]:
            if client not in self.lost and client.connections[0] in self._groups:
                self._groups[client.connections[0]].give_up()  # it has waited there for half a timeout
        for part in late:
            self._hand_in(part)
        for client in [part.client for part in sent]:
            if client not in self.lost:
                self._answers[client.id] = self._answer(client)

    def _hand_in(self, sent: Sent) -> None:
        """A client's part reaches its server, if that is still there."""
        client, number, members, keys, rest = sent
        part = self._parts[client.id] = SubBatch(client.session, keys, rest)
        server = self._world.servers[client.connections[0]]
        if server.freeze == BEFORE:
            self._freeze(server)
        if not server.running or server.id in self._silent:
            return
        operations = part.columns.operations(client.id)
        group = server.peer.groups.of(number, members)
        if group is not None:
            self._groups[server.id] = group
            if group.add(client.id, operations):
                self._carry_out(server, group)

    def _freeze(self, server: SimulatedServer) -> None:
        server.freeze = None
        self._silent.add(server.id)

    def _carry_out(self, server: SimulatedServer, group: ServerBatch) -> None:
        timestamps = [operation.timestamp for part in group.parts.values() for operation in part]
        self._world.promises.check_hidden(server, timestamps)
        self._world.touched.add(server)
        self.standing[server.id] = server.store()

        def execute(operations: list[Operation], number: int) -> Decision | None:
            try:
                return server.peer.execute(operations, self._world.now, number)
            except StorageError:
                return None

        try:
            group.carry_out(server.peer.model, execute)
        except CrashError:
            self._world.kill(server)
            return
        if server.unsync:
            server.unsync = False
            self._world.fail_to_sync(server)
        if server.freeze == AFTER:
            self._freeze(server)

    def _answer(self, client: SimulatedClient) -> MemberAnswer:
        """What a client has heard from its server, as it answers the master."""
        server = self._world.servers[client.connections[0]]
        group = self._groups.get(server.id)
        if not server.running:
            return MemberAnswer(None, "died")
        if server.id in self._silent:
            return MemberAnswer(None, "silent")
        answers = group.answers(client.id) if group is not None else None
        if server.freeze == HALF_HEARD and answers is not None:
            self._freeze(server)  # no other client will hear
        if answers is None:
            return MemberAnswer(None, None)
        gets, seen = answers
        self._parts[client.id].conclude(seen)
        return MemberAnswer(msgpack.unpackb(gets), None)

    def kill_client(self, client: int) -> None:
        pass  # it is dead already: see `lost`

    def answers_of(self, server: int, number: int, client: int) -> list[Any] | None:
        if not self.is_running(server):
            return None
        if server in self._silent:
            self._world.kill(self._world.servers[server])
            return None
        answers = self._world.servers[server].peer.groups.answers(number, client)
        if client in self._strays:
            self._hand_in(self._strays[client])
        return None if answers is None else list(msgpack.unpackb(answers[0]))

    def is_running(self, server: int) -> bool:
        return self._world.servers[server].running

    def roll_back(self, server: int, loss: str, number: int) -> None:
        lost = self._world.servers[server]
        self._world.kill(lost)
        cut_batch(lost.folder, number)
        if lost.last_batch == number:
            self._world.truth.roll_back(server, lost.last_writes, lost.held_before_batch)

    def undo(self, client: int) -> None:
        self._parts[client].undo()


class Stabilizing:
    """The running servers within one stabilize (`stabilize.Servers`)."""

    def __init__(self, world: World, between: int) -> None:
        """*between*: if it is odd, the message of gossip at that place arrives after each pull."""
        self._world = world
        self._between = between
        self._passes = 0

    def graph(self) -> router.Graph:
        return self._world.links

    def contexts(self) -> dict[int, bytes]:
        self._passes += 1
        if self._passes > MOST_PASSES:
            raise Violation("stabilize does not come to an end")
        return self._world.contexts()

    def pull(self, step: dict[int, list[int]]) -> bool:
        """Raises StorageError."""
        for ident, neighbours in step.items():
            for neighbour in neighbours:
                if not self._pull(self._world.servers[ident], self._world.servers[neighbour]):
                    return False
                if self._between % 2:
                    self._world.deliver(self._between)
        return True

    def _pull(self, server: SimulatedServer, neighbour: SimulatedServer) -> bool:
        """One server pulls from one neighbour; whether that came to its end."""
        if not (server.running and neighbour.running):
            return False
        self._world.touched.add(server)
        try:
            self._world.fetch(server.id, neighbour.id)
        except CrashError:
            self._world.kill(server)
            return False
        return True
