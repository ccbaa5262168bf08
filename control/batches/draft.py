"""A batch while the master collects it: which commands it can take, given the state of the cluster."""

from base.formats.commands import Command
from control.language.grammar import CommandError
from control.membership import ClientEntry, Member, Membership, State
from node.protocol.batches.connection_changes import ConnectionChange, ConnectionChanges
from node.protocol.batches.master_side import Batch, Route

CONNECTION_COMMANDS = ("createConnection", "breakConnection")


class _Routes:
    """Finds the clients' routes.

    The batch keeps the method `of`. If that were a method of the draft, the two would form a reference cycle, and stay
    in memory until the garbage collector ran.
    """

    def __init__(
        self, members: Membership, changes: ConnectionChanges, explains_err_dep: bool, predicts_misses: bool
    ) -> None:
        self._members = members
        self._changes = changes
        self._explains_err_dep = explains_err_dep
        self._predicts_misses = predicts_misses
        self.assumed: dict[Member, State] = {}
        """The members that the draft depends on, each with the state that it had when the draft was collected."""

    def assume_states(self, *members: Member) -> None:
        for member in members:
            self.assumed[member] = member.state

    def of(self, client_id: int) -> Route | None:
        """Return where a client's commands go at this point, or None if they must run alone."""
        client = self._members.clients.get(client_id)
        if client is None or not client.is_presumed_alive:
            return None
        connections = self._changes.connections(client_id)
        servers = [server for one in connections if (server := self._members.servers[one]).is_presumed_alive]
        if not servers or State.POSTPONED in (client.state, servers[0].state):
            return None
        shapes = self._members.shapes
        if shapes is not None and shapes.has_shape(client_id, connections):
            return None  # one slow client would keep all the others waiting
        self.assume_states(client, *servers)
        can_miss = self._explains_err_dep or len(servers) > 1
        return Route(servers[0].id, can_miss, can_miss and self._predicts_misses and client.first_server_was_stale)


class BatchDraft:
    """The puts and gets of a batch, and the changes of connections between them. It makes no remote calls."""

    def __init__(self, members: Membership, explains_err_dep: bool, predicts_misses: bool) -> None:
        """Create an empty draft.

        With *explains_err_dep*, every ERR_DEP is a miss, since the explanation needs the stores as that get left them.
        With *predicts_misses*, the gets of a client whose last get missed are not accepted.
        """
        self._members = members
        self.changes = ConnectionChanges(lambda client: members.clients[client].connections, members.links.are_linked)
        self._routes = _Routes(members, self.changes, explains_err_dep, predicts_misses)
        self.batch = Batch(self._routes.of)
        self.change_count = 0
        """The number of createConnection and breakConnection commands."""
        self.untried: set[Member] = set()
        """The members whose connections change before any put or get of the batch has shown that they respond.

        Run alone, such a change would fail if the member is frozen, so the master pings them before the batch.
        """

    @property
    def is_outdated(self) -> bool:
        """Whether a process that the draft depends on has died, or has been reported, since it was collected."""
        return any(member.state is not state for member, state in self._routes.assumed.items())

    def add_change(self, command: Command) -> bool:
        """Add a createConnection or breakConnection, and return True, unless it may fail and must run alone."""
        connects = command.name == "createConnection"
        try:
            end, server = self._members.ends_of_connection(*command.ids)
            if connects:
                self._members.check_running(end, server)
        except CommandError:
            return False
        if State.POSTPONED in (end.state, server.state):
            return False
        self._routes.assume_states(end, server)
        self.change_count += 1
        change = ConnectionChange(end.id, server.id, connects)
        if not isinstance(end, ClientEntry):
            if self.changes.add_for_link(change):
                self.untried.update(one for one in (end, server) if one.id not in self.batch.servers)
        elif self.changes.add_for_client(change):
            self.batch.reroute(end.id)
            if end.id not in self.batch.clients:
                self.untried.add(end)
        return True
