"""Where lessons stop, and whether the sample solutions work. test_goals.py has other attempts."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from support.playing import PlayProcess, played

from scripts.dev.driver import run, wait_until
from tools.play.goals import GOALS, find_missing_part
from tools.play.lessons import LET_GOSSIP, catalogue, first_stop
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


def test_opening_stops_before_output() -> None:
    assert first_stop(["# What is stored?", "joinServer 0", "printStore 0", "# Answer: nothing"]) == 2


@pytest.mark.long
@pytest.mark.parametrize("name", EXERCISES)
def test_solution_is_accepted(name: str) -> None:
    exercise = EXERCISES[name]
    entries = execute(exercise.commands)
    assert printed(entries) == exercise.output
    assert {entry["type"] for entry in entries} == {"ok"}
    assert find_missing_part(exercise, entries) is None
    assert all(find_missing_part(exercise, entries[:count]) for count in range(len(entries) // 2 + 1))


def test_lesson_keeps_its_line_numbers(play: PlayProcess) -> None:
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
        for _ in range(3):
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


def answers(play: PlayProcess) -> list[tuple[list[str] | None, bool | None]]:
    """Return how each answer that has been reached is qualified."""
    entries = [entry for entry in play.until_done() if entry["text"].startswith("# Answer")]
    return [(entry.get("altered_by"), entry.get("same_output")) for entry in entries]


@pytest.mark.long
def test_answers_are_checked_against_the_original(play: PlayProcess) -> None:
    play.post("lesson", name="2-sessions")
    play.post("go-on")
    play.do("printStore 1", "killServer 7")
    play.post("go-on")
    assert answers(play) == [(None, None)]
    play.do("createConnection 0 1", "stabilize")
    play.post("go-on")
    play.post("go-on")
    assert answers(play) == [(None, None), (["commands"], False), (["commands"], True)]

    saved = play.lines()
    play.post("new")
    play.request("POST", "/open", "\n".join(saved).encode(), Daadkvs_Secret=play.secret)
    for _ in range(4):
        play.post("go-on")
    assert answers(play) == [(None, None), (["commands"], False), (["commands"], True)]


@pytest.mark.long
def test_answers_after_a_lost_disk_are_qualified(play: PlayProcess) -> None:
    play.post("lesson", name="6-lost-disk")
    for _ in range(3):
        play.post("go-on")
    assert answers(play) == [(["disk"], None)]


@pytest.mark.long
def test_edited_lesson_of_the_users_own(play: PlayProcess) -> None:
    text = "joinServer 0\njoinClient 1 0\n# Put?\nput 1 k v\n# Answer: yes\n# Get?\nget 1 k\n# Answer: v\n"
    play.post("write", text=text)
    assert answers(play) == [(None, None)] * 2
    play.post("write", text=text.replace("k v", "k w"))
    assert answers(play) == [(["commands"], None), (["commands"], False)]


@pytest.mark.long
@pytest.mark.parametrize(("name", "causes"), [("first-steps", ["gossip"]), ("9-outcomes", None)])
def test_gossip_qualifies_answers_that_assume_none(name: str, causes: list[str] | None, play: PlayProcess) -> None:
    play.post("gossip", on=True)
    play.post("lesson", name=name)
    play.post("go-on")
    play.post("go-on")
    assert answers(play)[0][0] == causes


def test_cart_ends_with_at_most_two_pages_of_text_alone() -> None:
    last_answer = "\n".join(catalogue()["shopping-cart"].lines).rpartition("# Answer: ")[2]
    assert last_answer.count("\n#\n") <= 2
