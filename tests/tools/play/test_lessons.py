"""Where lessons stop, and whether the sample solutions work. test_goals.py has other attempts."""

import os
import signal
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from support.playing import PlayProcess, played

from checking.outcomes.analysis import outcomes
from checking.outcomes.forcing import forcing_script
from scripts.dev.driver import processes, run, wait_until
from tools.play.goals import GOALS, find_missing_part
from tools.play.lessons import LET_GOSSIP, catalogue, find_name, first_stop
from tools.play.live_script import LiveScript

EXERCISES = {f"{name}/{one.number + 1}": one for name, lesson in catalogue().items() for one in lesson.exercises}


def execute(lines: list[str]) -> list[dict[str, Any]]:
    with closing(LiveScript(0)) as script:
        script.edit(lines)
        wait_until(lambda: len(script.executed()) == len(lines), "the end of the script")
        return script.executed()


def printed(entries: list[dict[str, Any]]) -> str:
    pairs = [[(entry["key"], entry["answer"])] if "answer" in entry else entry.get("store", []) for entry in entries]
    return "".join(f"{key}:{value}\n" for output in pairs for key, value in output)


@pytest.mark.parametrize("name", catalogue())
def test_lesson_opens_with_servers(name: str) -> None:
    lines = catalogue()[name].lines
    opening = lines[: first_stop(lines)]
    assert "joinServer 0" in opening
    assert not any(line.startswith(("get", "printStore", "# Answer")) for line in opening)


def test_every_exercise_has_a_goal() -> None:
    counts = {name: len(lesson.exercises) for name, lesson in catalogue().items() if lesson.exercises}
    assert counts == {name: len(goals) for name, goals in GOALS.items()}


@pytest.mark.long
@pytest.mark.parametrize("name", EXERCISES)
def test_solution_is_accepted(name: str) -> None:
    exercise = EXERCISES[name]
    entries = execute(exercise.commands)
    assert printed(entries) == exercise.output
    assert {entry["type"] for entry in entries} == {"ok"}
    assert find_missing_part(exercise, entries) is None
    assert all(find_missing_part(exercise, entries[:count]) for count in range(len(entries) // 2 + 1))


def test_file_and_lesson_keep_their_line_numbers(play: PlayProcess) -> None:
    open_file(play, ["joinServer 0"], 0)
    assert play.lines() == ["joinServer 0"]
    play.post("lesson", name="2-sessions")
    assert [entry["text"] for entry in play.post("news", seen=0)["entries"].values()] == catalogue()["2-sessions"].lines


def hops(entry: dict[str, Any]) -> list[tuple[int, int, bool]]:
    """Return the sender and the receiver of each transfer of writes, and whether gossip made it."""
    messages = [message for change in entry["changes"] for message in change.get("messages", ())]
    return [(one["from"], one["to"], "elapsed" in one) for one in messages if one.get("writes")]


@pytest.mark.long
def test_gossip_runs_only_in_the_marked_step(tmp_path: Path) -> None:
    """With this interval, gossip that was not paused would move each write before the next line."""
    lines = ["joinServer 0", "joinServer 1", "joinClient 5 0", "joinClient 6 1", "put 5 k a", "get 6 k"]
    lines += [LET_GOSSIP, "stabilize", "put 5 k b", "get 6 k", "# Answer: a", "stabilize"]
    (tmp_path / "lesson").write_text("\n".join(lines))
    (tmp_path / "run").mkdir()
    with played(tmp_path / "run", "--gossip-interval=0.001", str(tmp_path / "lesson")) as play:
        play.post("gossip", on=False)
        for _ in range(2):
            play.post("go-on")
        entries = play.until_done()
    assert [entry["answer"] for entry in entries if "answer" in entry] == ["ERR_KEY", "a"]
    assert [hops(entry) for entry in entries if entry["text"] == "stabilize"] == [[(0, 1, True)], [(0, 1, False)]]


@pytest.mark.long
def test_slow_links_lesson_goes_around_and_prints_like_the_master() -> None:
    lines = catalogue()["7-slow-links"].lines
    entries = execute(lines)
    slow, around = (hops(entry) for entry in entries if entry["text"] == "stabilize")
    assert (slow, around) == ([(1, 2, True), (2, 0, True)], [(1, 0, True), (0, 2, True)])
    assert printed(entries) == run("\n".join(lines), "--gossip-interval", "0").stdout.decode()


def deviations(play: PlayProcess) -> dict[str, str]:
    """Return the first line that each cause of a difference from the lesson affects."""
    entries = play.until_done()
    return {cause: entries[index]["text"] for cause, index in play.post("news", seen=0)["deviations"].items()}


def open_file(play: PlayProcess, lines: list[str], steps: int) -> None:
    play.request("POST", "/open?mine.txt", "\n".join(lines).encode(), Daadkvs_Secret=play.secret)
    for _ in range(steps):
        play.post("go-on")


@pytest.mark.long
def test_failure_differs_until_the_lesson_is_restored(tmp_path: Path) -> None:
    with played(tmp_path, "1-partition") as play:
        play.until_done()
        os.kill(processes(play.cluster())["server 2"], signal.SIGKILL)
        play.post("go-on")
        assert [*deviations(play)] == ["failure"]
        play.post("restore-lesson", place=len(play.lines()))
        assert (deviations(play), printed(play.until_done())) == ({}, "menu:soup\n")


@pytest.mark.long
def test_lost_disk_differs_from_its_line_on(play: PlayProcess) -> None:
    open_file(play, catalogue()["6-lost-disk"].lines, 3)
    assert deviations(play) == {"disk": "#> now, in another terminal: rm -r DIR/server-1"}


@pytest.mark.parametrize("name", catalogue())
def test_title_alone_makes_no_bundled_lesson(name: str) -> None:
    lines = catalogue()[name].lines
    assert find_name([*lines, "# A closing comment."]) == name
    assert find_name([lines[0], "joinServer 0", "# What now?", "printStore 0", "# Answer: nothing."]) is None


@pytest.mark.long
@pytest.mark.parametrize(("name", "differs"), [("first-steps", True), ("9-outcomes", False)])
def test_gossip_differs_unless_the_lesson_allows_it(name: str, differs: bool, play: PlayProcess) -> None:
    play.post("gossip", on=True)
    play.post("lesson", name=name)
    for path, is_restored in (("go-on", False), ("restore-lesson", True), ("undo", False), ("redo", True)):
        play.post(path, place=len(play.lines()))
        assert [*deviations(play)] == (["gossip"] if differs and not is_restored else [])
        assert play.post("news", seen=0)["gossip"] == (not differs or not is_restored)


@pytest.mark.long
def test_typed_comments_change_no_lesson(play: PlayProcess) -> None:
    play.do("# mine", "", "# Answer: x", *catalogue()["4-revival"].exercises[0].comments[:1])
    update = play.post("news", seen=0)
    assert (update["lesson"], update["exercise"]) == (False, None)
    open_file(play, catalogue()["first-steps"].lines, 3)
    place = len(play.until_done())
    play.do("printStore 1", "", "# my note", "#")
    assert play.lines()[place : place + 4] == ["printStore 1", "#> my note", "#> ", "stabilize"]
    open_file(play, play.lines(), 4)
    assert hops(play.until_done()[place + 3]) == [(0, 1, True)]


@pytest.mark.long
def test_outcomes_lesson_cites_the_script_that_it_describes() -> None:
    text = "\n".join(catalogue()["9-outcomes"].lines)
    found = outcomes(text.encode())
    script = forcing_script(found, found.outcomes[int(text.partition("--script ")[2][0]) - 1])
    assert b"get 6 colour\ngossip 0 1\nget 6 colour\n" in script
    assert (len(found.outcomes), run(script).stdout.split()[:2]) == (9, [b"colour:ERR_KEY", b"colour:red"])


def test_cart_ends_with_at_most_two_pages_of_text_alone() -> None:
    last_answer = "\n".join(catalogue()["shopping-cart"].lines).rpartition("# Answer: ")[2]
    assert last_answer.count("\n#\n") <= 2


@pytest.mark.long
def test_restored_lesson_is_saved_only_if_a_file_has_it(play: PlayProcess) -> None:
    def is_unsaved_after_restore() -> bool:
        play.post("do", lines=["get 5 k"])
        play.post("restore-lesson", place=0)
        return play.post("news", seen=0)["unsaved"]

    text = "joinServer 0\njoinClient 5 0\n# Is it there?\nget 5 k\n# Answer: no."
    play.post("write", text=text, place=0)
    assert is_unsaved_after_restore()
    play.post("saved", edition=play.post("news", seen=0)["edition"])
    assert not is_unsaved_after_restore()
    play.post("write", text=f"{text}\n\n# The end.", place=0)
    assert is_unsaved_after_restore()
    play.post("lesson", name="first-steps")
    assert not is_unsaved_after_restore()


@pytest.mark.long
def test_lesson_that_is_pasted_into_the_editor_starts_at_its_beginning(play: PlayProcess) -> None:
    for name in ("1-partition", "2-sessions"):
        lines = catalogue()[name].lines
        play.post("write", text="\n".join(lines), place=len(play.lines()))
        assert (len(play.until_done()), play.post("news", seen=0)["outdated"]) == (first_stop(lines), {})
        play.post("go-on")


@pytest.mark.long
def test_file_of_a_lesson_or_an_exercise_switches_gossip_off(play: PlayProcess) -> None:
    for lines, is_on in (
        (["joinServer 0"], True),
        (catalogue()["9-outcomes"].lines, True),
        (catalogue()["first-steps"].lines, False),
        (["joinServer 0", "# Answer: no."], False),
        ([*catalogue()["4-revival"].exercises[0].solution(), "# Answer: it is on the disk."], False),
    ):
        play.post("gossip", on=True)
        open_file(play, lines, 0)
        assert play.post("news", seen=0)["gossip"] == is_on
    play.until_done()
    assert play.post("news", seen=0)["exercise"]["missing"] is None
