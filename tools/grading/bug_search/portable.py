"""Reducing a script to commands that every implementation must handle, and whose output is unambiguous."""

from __future__ import annotations

from collections.abc import Iterable

from tools.grading.case import CaseCommand
from tools.grading.network import ScriptNetwork

Commands = tuple[CaseCommand, ...]

FIRST_CLIENT = 5
"""Many implementations assume that servers are 0 to 4 and clients 5 to 9."""

MARKER = b"end"
"""A key that nobody writes. A get of it shows where the output of a printStore ends."""


def make_portable(commands: Iterable[CaseCommand]) -> Commands:
    """Drop the commands that are errors or have no effect, and put a marker between any two printStores."""
    network = ScriptNetwork()
    kept: list[CaseCommand] = []
    unmarked = False  # whether a printStore has come since the last marker
    for command in commands:
        if not _is_portable(command, network):
            continue
        if command.name == "printStore" and unmarked:
            clients = [client for client in network.clients if network.servers_of(client)]
            if not clients:
                continue
            kept.append(CaseCommand("get", (min(clients),), MARKER))
        unmarked = command.name == "printStore" or (unmarked and command.key != MARKER)
        kept.append(command)
        network.apply(command)
        if command.name == "killServer":  # clients need not reconnect by themselves after a restart
            for client in network.clients:
                network.unlink(client, command.ids[0])
    return tuple(kept)


def _is_portable(command: CaseCommand, network: ScriptNetwork) -> bool:
    nodes = network.running | network.clients
    match command.name, command.ids:
        case "joinServer", (server,):
            return server not in nodes
        case "killServer" | "printStore", (server,):
            return server in network.running
        case "joinClient", (client, server):
            return client not in nodes and server in network.running
        case "createConnection", (first, second):
            return first != second and {first, second} <= nodes and second not in network.links[first]
        case "breakConnection", (first, second):
            return second in network.links[first]
        case "put" | "get", (client,):
            return bool(network.servers_of(client))
    return bool(network.running)
