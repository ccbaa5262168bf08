"""Shrinking a failing script by greedy delta debugging: try simpler scripts, and keep each one that still fails."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import combinations, permutations

from base.formats.commands import Command, CommandName
from tools.grading.bug_search.portable import MARKER, Commands, make_portable
from tools.grading.judging.script_rules import CLIENT_IDS, SERVER_IDS

_Candidates = Iterator[Iterable[Command]]

_MAX_LINES_FOR_PAIRS = 30


def shrink(script: Commands, fails: Callable[[Commands], bool]) -> Commands:
    """Return a failing script that none of the simplifications can shorten. No script is tested twice."""
    return _Shrinker(script, fails).run()


class _Shrinker:
    """Each pass yields candidates based on the current best script, which may change between two of them."""

    def __init__(self, script: Commands, fails: Callable[[Commands], bool]) -> None:
        self._best = script
        self._fails = fails
        self._tried: set[Commands] = set()

    def run(self) -> Commands:
        cheap = (self._drop_keys, self._drop_nodes, self._drop_chunks, self._merge_nodes)
        while sum(self._improve(candidates()) for candidates in cheap) or self._improve(self._restructure()):
            pass
        for script in self._tidy():
            if script != self._best and self._fails(script):
                self._best = script
        return self._best

    def _improve(self, candidates: _Candidates) -> int:
        """Try all candidates, and return how many lines that saved."""
        before = len(self._best)
        for script in map(make_portable, candidates):
            if 0 < len(script) < len(self._best) and script not in self._tried:
                self._tried.add(script)
                if self._fails(script):
                    self._best = script
        return before - len(self._best)

    def _drop_keys(self) -> _Candidates:
        for key in sorted({command.key for command in self._best if command.key}):
            yield (command for command in self._best if command.key != key)

    def _drop_nodes(self) -> _Candidates:
        for node in reversed(self._joined("joinServer") + self._joined("joinClient")):
            yield (command for command in self._best if node not in command.ids)

    def _drop_chunks(self) -> _Candidates:
        size = len(self._best)
        while size := size // 2:
            for end in range(len(self._best), 0, -size):
                yield self._best[: max(0, end - size)] + self._best[end:]

    def _merge_nodes(self) -> _Candidates:
        for join in ("joinServer", "joinClient"):
            for kept, merged in permutations(self._joined(join), 2):
                yield _rename(self._best, {merged: kept})
                others = (command for command in self._best if merged not in command.ids or not self._is_setup(command))
                yield _rename(others, {merged: kept})

    def _restructure(self) -> _Candidates:
        """Start a client on another server, or drop two lines at once."""
        for client in self._joined("joinClient"):
            for server in self._joined("joinServer"):
                join = Command("joinClient", (client, server))
                yield (join if old.name == join.name and old.ids[0] == client else old for old in self._best)
        if len(self._best) <= _MAX_LINES_FOR_PAIRS:
            for pair in combinations(range(len(self._best)), 2):
                yield (command for index, command in enumerate(self._best) if index not in pair)

    def _tidy(self) -> Iterator[Commands]:
        """Make ids, keys and values plain, in order of appearance. Whatever stays unusual is part of the bug."""
        yield _rename(self._best, dict(zip(self._joined("joinServer"), SERVER_IDS, strict=False)))
        yield _rename(self._best, dict(zip(sorted(self._joined("joinServer")), SERVER_IDS, strict=False)))  # or by size
        yield _rename(self._best, dict(zip(self._joined("joinClient"), CLIENT_IDS, strict=False)))
        yield tuple(map(self._in_usual_order, self._best))
        keys = [*dict.fromkeys(command.key for command in self._best if command.key not in (b"", MARKER))]
        names = (b"x", b"y", b"z") if len(keys) <= 3 else (b"k%d" % number for number in range(1, len(keys) + 1))
        plain = dict(zip(keys, names, strict=False))
        yield tuple(command._replace(key=plain.get(command.key, command.key)) for command in self._best)
        values = dict.fromkeys(command.value for command in self._best if command.value)
        plain = {value: b"v%d" % number for number, value in enumerate(values, 1)}
        yield tuple(command._replace(value=plain.get(command.value, b"")) for command in self._best)

    def _in_usual_order(self, command: Command) -> Command:
        """Name a client before a server, and the smaller of two servers first."""
        clients = self._joined("joinClient")
        return command._replace(ids=tuple(sorted(command.ids, key=lambda node: (node not in clients, node))))

    def _joined(self, join: CommandName) -> list[int]:
        return list(dict.fromkeys(command.ids[0] for command in self._best if command.name == join))

    def _is_setup(self, command: Command) -> bool:
        """Check whether a command only starts, kills, links or unlinks servers."""
        return command.name != "printStore" and set(command.ids).isdisjoint(self._joined("joinClient"))


def _rename(script: Iterable[Command], ids: Mapping[int, int]) -> Commands:
    return tuple(command._replace(ids=tuple(ids.get(node, node) for node in command.ids)) for command in script)
