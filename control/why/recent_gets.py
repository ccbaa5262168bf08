"""The explanations that the prompt keeps for its command `why`."""

from collections import deque
from typing import NamedTuple

from base.formats.commands import Command
from base.formats.messages import NoValue, Value
from base.system.display import shown
from control.why.explain import format_value

MAX_EXPLANATIONS = 10_000
"""The number of recent gets that `why` can explain."""

MAX_SUGGESTED_LINES = 5
"""The number of ERR_DEP lines that `why` suggests when it is asked about a line without a get."""

_STOPPED_GOSSIP = {"held": "Gossip was held, because a script had not ended.", "paused": "Gossip was paused."}


class _Explanation(NamedTuple):
    where: str
    heading: str
    reasons: list[str]
    is_err_dep: bool


class Explanations:
    """The explanations of the most recent gets."""

    def __init__(self) -> None:
        self._recent: deque[_Explanation] = deque(maxlen=MAX_EXPLANATIONS)

    def add(
        self, where: str, command: Command, reasons: list[str], outcome: Value | NoValue | None, gossip: str
    ) -> None:
        """Remember the explanation of the get at *where*. Without an *outcome*, it returned ERR_DEP.

        *gossip* is the state of gossip at that time (`Cluster.gossip`).
        """
        if isinstance(outcome, Value):
            answer = format_value(outcome.value)
        else:
            answer = "ERR_DEP" if outcome is None else "ERR_KEY"
        heading = f"{where}: {shown(command.line)} returned {answer}."
        reasons = reasons or ["The servers' values could not be determined."]
        if gossip in _STOPPED_GOSSIP:
            reasons = [*reasons, _STOPPED_GOSSIP[gossip]]
        self._recent.append(_Explanation(where, heading, reasons, outcome is None))

    def add_failure(self, where: str, line: bytes, error: str) -> None:
        """Remember that the get in *line* failed with an *error*, so that an older get isn't explained instead."""
        reasons = [f"The error was: {error}."]
        self._recent.append(_Explanation(where, f"{where}: {shown(line)} failed.", reasons, is_err_dep=False))

    def of(self, line: str) -> list[str]:
        """Return a heading and the reasons for the last get, or the last in line number *line*; [] if there is none."""
        for entry in reversed(self._recent):
            if not line or int(entry.where.rpartition(" ")[2]) == int(line):
                return [entry.heading, *entry.reasons]
        return []

    def none_in(self, line: str) -> str:
        """Return the message to show when `of` finds nothing."""
        locations = [entry.where for entry in self._recent if entry.is_err_dep][-MAX_SUGGESTED_LINES:]
        hint = f"; ERR_DEP was returned in {', '.join(locations)}" if locations else ""
        return f"(no get to explain {f'in line {line}' if line else 'yet'}{hint})"
