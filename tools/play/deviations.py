"""Why the pages of a lesson may not describe the user's run. page/deviation.js words the warning."""

from collections.abc import Sequence

from tools.play import lessons
from tools.play.answers import LessonVersion
from tools.play.entries import DeviationCause, Entry, OutdatedAnswer
from tools.play.gossip_mode import GossipMode
from tools.play.outline import LessonStep


def outdated_steps(lesson: LessonVersion, steps: Sequence[LessonStep]) -> dict[int, OutdatedAnswer]:
    """Return the outdated answer of each step by index. A step without answers follows the next, or the last.

    An outdated ending affects the steps after the last answer, or else that answer's step, which shows its text.
    """
    found: dict[int, OutdatedAnswer] = {}
    for index, step in enumerate(steps if lesson.outdated else ()):
        later = [line for line in lesson.bases if index == 0 or line > step["commands"][0]] or [max(lesson.bases)]
        end = lessons.next_command(lesson.lines, max(later[0], step["commands"][-1] + 1))
        if answers := [line for line in later if line < end and line in lesson.outdated]:
            answer = max(answers, key=lesson.can_restore)
            found[index] = {"line": answer, "can_restore": lesson.can_restore(answer)}
    if lesson.is_ending_outdated:
        for index, step in enumerate(steps):
            if step["commands"][-1] > lesson.last_answer or step is steps[-1]:
                found[index] = {"line": lesson.last_answer, "can_restore": True}
    return found


def of_run(lesson: LessonVersion, entries: Sequence[Entry], gossip: GossipMode) -> dict[DeviationCause, int]:
    """Return the causes other than commands, each with the index of the first entry that it affects."""
    first: dict[DeviationCause, int] = {}
    if gossip is GossipMode.ON and lesson.lines and lessons.assumes_no_gossip(lesson.lines):
        first["gossip"] = 0
    for index, entry in enumerate(entries if lesson.lines else ()):
        if any("events" in change for change in entry["changes"]):
            first.setdefault("failure", index)
        if lessons.REMOVE_DISK.fullmatch(entry["plain"]):
            first.setdefault("disk", index)
    return first
