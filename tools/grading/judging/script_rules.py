"""What the handout promises about scripts. A correct program may fail a script that breaks one of these rules."""

from collections.abc import Mapping
from typing import assert_never

from base.formats.commands import Command
from base.system.display import printable
from tools.grading.judging.network import ScriptNetwork

SERVER_IDS = range(5)
CLIENT_IDS = range(5, 10)
MAX_KEY_LENGTH = 100
MAX_VALUE_LENGTH = 5_000


class ScriptRules:
    """Follows a script, keeping only the connections that every correct implementation has."""

    def __init__(self) -> None:
        self.network = ScriptNetwork()
        self._killed: set[int] = set()
        self._lost_links: set[frozenset[int]] = set()  # between a client and a server that was killed since

    def problem(self, command: Command) -> str:
        """Say why the next command is not allowed, or return "". This ignores the form of ids, keys and values."""
        network, ids = self.network, command.ids
        nodes = network.running | network.clients
        for node in ids[1:] if command.name in ("joinServer", "joinClient") else ids:
            if node not in nodes:
                return (
                    f"names server {node}, which was killed" if node in self._killed else f"names the unknown id {node}"
                )
        match command.standard_name:
            case "joinServer" | "joinClient":
                return f"names {ids[0]}, which is already running" if ids[0] in nodes else ""
            case "createConnection":
                if ids[0] == ids[1] or network.running.isdisjoint(ids):
                    return "connects neither two servers nor a client and a server"
                return "creates a connection that exists" if ids[1] in network.links[ids[0]] else ""
            case "breakConnection":
                if frozenset(ids) in self._lost_links:
                    return "needs a client to have reconnected to a restarted server"
                return "" if ids[1] in network.links[ids[0]] else "breaks a connection that doesn't exist"
            case "put" | "get":
                return "" if network.servers_of(ids[0]) else f"needs client {ids[0]} to reconnect to a restarted server"
            case "stabilize":
                return "" if network.running else "comes when no server is running"
            case "killServer" | "printStore":
                return ""
            case _:
                assert_never(command.standard_name)

    def apply(self, command: Command) -> None:
        """Advance past an allowed command."""
        self.network.apply(command)
        if command.name == "createConnection":
            self._lost_links.discard(frozenset(command.ids))
        elif command.name == "killServer":
            (server,) = command.ids
            self._killed.add(server)
            for client in self.network.links[server] & self.network.clients:
                self.network.unlink(client, server)
                self._lost_links.add(frozenset((client, server)))


def first_problem(commands: Mapping[int, Command]) -> str:
    """Describe the first of these commands, given by line number, that the handout doesn't allow, or return ""."""
    rules = ScriptRules()
    for line, command in commands.items():
        if problem := rules.problem(command) or _form_problem(command):
            consequence = "the assignment's handout rules that out, so a correct program may fail this test"
            return f"line {line} ({printable(command.line)}) {problem}; {consequence}"
        rules.apply(command)
    return ""


def _form_problem(command: Command) -> str:
    allowed = {"joinServer": SERVER_IDS, "joinClient": CLIENT_IDS}.get(command.name)
    if allowed and command.ids[0] not in allowed:
        return f"has an id outside {allowed[0]} to {allowed[-1]}"
    for name, text, limit in (("key", command.key, MAX_KEY_LENGTH), ("value", command.value, MAX_VALUE_LENGTH)):
        if text and not text.isalnum():
            return f"has a {name} with characters other than ASCII letters and digits"
        if len(text) > limit:
            return f"has a {name} of more than {limit:,} characters"
    return ""
