"""Restore gives exactly the lesson. The oracle is a run of the same steps in which the user does nothing else."""

from random import Random
from typing import Any

import pytest
from support.play_requests import Page, running_page, stopped_page

from tools.play.entries import WAITING
from tools.play.lessons import catalogue, is_command

FIRST_STEPS = "\n".join(catalogue()["first-steps"].lines)


def plan(page: Page) -> list[tuple[str, bool, str, bool]]:
    """Return each line, whether it is the lesson's, whether it is left to gossip, and whether it waits."""
    return [(one["text"], one["in_lesson"], one["gossip"], one["state"] == WAITING) for one in page.entries()]


def whole_run(page: Page) -> list[dict[str, Any]]:
    """Return all that the page shows of each executed line, without times."""

    def shown(entry: dict[str, Any]) -> dict[str, Any]:
        fields = ("text", "in_lesson", "gossip", "answer", "store", "error", "why", "version", "server")
        changes = entry["changes"]
        messages = [message for change in changes for message in change.get("messages", ()) if message["writes"]]
        return {
            **{name: entry.get(name) for name in fields},
            **{name: [one[name] for one in changes if name in one] for name in ("stores", "clocks", "why")},
            "hops": [(one["from"], one["to"], one["writes"], "elapsed" in one) for one in messages],
            "has timers": any("timers" in change for change in changes),
            "before the replay": entry["memory"].get("earlier"),
        }

    return [*map(shown, page.until_done())]


def experiment(page: Page, lesson: str, rng: Random) -> int:
    """Go through a part of a lesson with detours, mostly of its own next commands. Return the number of steps."""
    commands = [*filter(is_command, lesson.splitlines())]
    page.open(lesson)
    steps = rng.randrange(1, len(page.slides()))
    for step in range(steps + 1):
        page.go_on(min(step, 1))
        coming = [*filter(is_command, page.waiting())][:3]
        if step == steps or rng.random() < 0.3:
            page.type(*rng.choice([coming[:1], coming[:2], coming, ["stabilize"], []]) or [rng.choice(commands)])
    print(*page.lines(), sep="\n")  # pytest shows it if the test fails
    if rng.random() < 0.3:
        saved = page.update()["lesson_file"]
        page.open(saved[saved.index(lesson[:20]) :], steps)  # without the header that a slow link adds
    return steps


@pytest.mark.parametrize("name", ["first-steps", "7-slow-links", "tour"])
def test_restored_lesson_has_the_same_lines_and_place(name: str, pytestconfig: pytest.Config) -> None:
    page, lesson = stopped_page(), "\n".join(catalogue()[name].lines)
    for seed in range(pytestconfig.getoption("seeds") // 2):
        steps = experiment(page, lesson, Random(seed))
        changed = plan(page)
        page.restore()
        restored = plan(page), page.slides()
        page.post("undo")
        assert plan(page) == changed, seed
        page.open(lesson, steps)
        assert restored == (plan(page), page.slides()), seed


@pytest.mark.long
def test_restored_lesson_has_the_same_run(pytestconfig: pytest.Config) -> None:
    with running_page() as page:
        page.open(FIRST_STEPS, steps=20)
        expected = whole_run(page)
        assert sum(is_timed for line in expected for *_, is_timed in line["hops"]) == 2
        for seed in range(pytestconfig.getoption("seeds") // 2):
            experiment(page, FIRST_STEPS, Random(seed))
            page.until_done()
            page.restore()
            page.go_on(20)
            assert whole_run(page) == expected, seed


def test_saved_lesson_knows_which_of_two_equal_commands_was_typed() -> None:
    page = stopped_page()
    page.open(FIRST_STEPS, steps=3)
    page.type("stabilize")
    page.go_on(2)
    page.type("get 10 colour")
    before = [line[:3] for line in plan(page)]
    page.open(page.save())
    assert [line[:3] for line in plan(page)] == before
