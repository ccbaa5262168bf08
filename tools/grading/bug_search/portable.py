"""Reducing a script to commands that every implementation must handle, and whose output is unambiguous."""

from collections.abc import Iterable

from base.formats.commands import Command
from tools.grading.judging.script_rules import ScriptRules

Commands = tuple[Command, ...]

MARKER = b"end"
"""A key that nobody writes. A get of it shows where the output of a printStore ends."""


def make_portable(commands: Iterable[Command]) -> Commands:
    """Drop the commands that are errors or have no effect, and put a marker between any two printStores."""
    rules = ScriptRules()
    network = rules.network
    kept: list[Command] = []
    unmarked = False  # whether a printStore has come since the last marker
    for command in commands:
        if rules.problem(command):
            continue
        if command.name == "printStore" and unmarked:
            clients = [client for client in network.clients if network.servers_of(client)]
            if not clients:
                continue
            kept.append(Command("get", (min(clients),), MARKER))
        unmarked = command.name == "printStore" or (unmarked and command.key != MARKER)
        kept.append(command)
        rules.apply(command)
    return tuple(kept)
