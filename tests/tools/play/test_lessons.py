"""Where lessons stop, and whether exercises count as solved."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from support.playing import PlayProcess, played

from tools.dev.driver import run, wait_until
from tools.play.goals import GOALS, find_missing_part
from tools.play.lessons import LET_GOSSIP, catalogue, first_stop
from tools.play.live_script import LiveScript

EXERCISES = {f"{name}/{one.number + 1}": one for name, lesson in catalogue().items() for one in lesson.exercises}

NEXT_PARTITION = "createConnection 0 1\nstabilize\nbreakConnection 0 1\n"

NEAR_MISSES = [
    ("1-partition/1", "breakConnection 1 2", "", "but not to each other"),
    ("1-partition/1", "killServer 0", "", "Server 0 has not been killed"),
    ("1-partition/2", "breakConnection 0 1", "", "not been partitioned"),
    ("1-partition/2", "put 10 menu salad", "put 10 menu salad\nput 11 menu pie", "the other side wrote later"),
    ("1-partition/2", "put 10", f"{NEXT_PARTITION}put 10", "once on each side"),
    ("2-sessions/1", "put 11 password friend", "createConnection 0 1\nstabilize", "copied from another server"),
    ("2-sessions/1", "put 11 password friend", "", "has not given the same client a value"),
    ("2-sessions/2", "joinClient 6 1", "joinClient 6 0", "No other client"),
    ("2-sessions/2", "get 6 key", "put 6 key own\nget 6 key", "changed between the two gets"),
    ("shopping-cart/1", "put 11 cart ham", "createConnection 0 1\nstabilize\nput 11 cart ham", "No server has held"),
    ("shopping-cart/1", "put 11 cart ham", "put 11 cart ham+fig", "an item of its own"),
    ("shopping-cart/1", "put 10 cart fig+ham", "", "No put has replaced"),
    ("shopping-cart/1", "fig+ham", "fig", "has lost ham"),
    ("shopping-cart/1", "fig+ham", "fig+ham\nbreakConnection 0 1", "not yet the only version"),
    ("3-concurrent-writes/1", "put 10 colour orange", "", "twice on one side"),
    ("3-concurrent-writes/1", "stabilize", "", "not on both servers"),
    ("3-concurrent-writes/1", "put 11", f"{NEXT_PARTITION}put 10 colour pink\nput 11", "twice on one side"),
    ("3-concurrent-writes/2", "get 11 colour", "", "No client has read"),
    ("4-revival/1", "killServer 0", "", "has not been killed"),
    ("4-revival/2", "killServer 1", "breakConnection 0 1", "Line 4 cuts a link"),
    ("5-chain/1", "killServer 0", "killServer 2", "No kill has cut server 1 off"),
    ("6-lost-disk/1", "killServer 1", "", "No server has been killed"),
    ("7-slow-links/1", "50%", "1%", "50% loss"),
    ("8-rumours/1", "breakConnection 1 3", "", "two pairs"),
    ("9-outcomes/1", "breakConnection 0 1", "", "can print k:v"),
    ("9-outcomes/1", "breakConnection 0 1", "killServer 0", "both must succeed"),
    ("9-outcomes/2", "stabilize", "", "can print k:ERR_KEY"),
]
"""An exercise, a replacement after which its solution no longer does what the task asks, and what is then missing."""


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


@pytest.mark.long
@pytest.mark.parametrize(("name", "old", "new", "missing"), NEAR_MISSES)
def test_near_miss_says_what_is_missing(name: str, old: str, new: str, missing: str) -> None:
    lines = "\n".join(EXERCISES[name].commands).replace(old, new).split("\n")
    assert missing in (find_missing_part(EXERCISES[name], execute(lines)) or "solved")


@pytest.mark.long
def test_session_exercise_needs_no_partition() -> None:
    exercise = EXERCISES["2-sessions/1"]
    moves = ["put 10 k a", "createConnection 10 1", "breakConnection 10 0", "get 10 k", "put 11 k b", "get 10 k"]
    assert find_missing_part(exercise, execute([*exercise.setup(), *moves])) is None


@pytest.mark.long
def test_writes_stay_rivals_over_a_restart() -> None:
    exercise = EXERCISES["1-partition/2"]
    script = "\n".join(exercise.commands).replace("put 10", "killServer 1\njoinServer 1\nbreakConnection 0 1\nput 10")
    assert find_missing_part(exercise, execute(script.split("\n"))) is None


@pytest.mark.long
@pytest.mark.parametrize(
    ("one", "other", "merged", "missing"),
    [
        ("🍎", "🥚", "🥚🍎", "solved"),
        ("tea, 🍎", "tea, 🥚", "tea+🍎", "has lost 🥚."),
        ("fig+🇫🇷+👩🏽\u200d🍳", "ham+☕\ufe0f", "fig ham ☕", "has lost 🇫🇷 and 👩🏽\u200d🍳."),
        ("tea🔸fig", "[tea, ham]", "tea & fig/ham", "solved"),
    ],
)
def test_items_of_a_cart(one: str, other: str, merged: str, missing: str) -> None:
    exercise = EXERCISES["shopping-cart/1"]
    moves = [f"put 10 cart {one}", f"put 11 cart {other}", "stabilize", f"put 10 cart {merged}", "stabilize"]
    assert missing in (find_missing_part(exercise, execute([*exercise.setup(), *moves])) or "solved")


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
