"""Random walks over the controls of a report, during its quiz and after it. `--search` runs more of them."""

import random
import re
from pathlib import Path
from typing import Any

import pytest
from support.batches import PADDING
from support.pages import wait_for_frame
from support.reports import LESSON_SCRIPT, opened, reported

pytestmark = pytest.mark.long

TAINT = """() => {
    for (const {name, line, command, event, asked, why} of run.operations) {
        if (name !== "get") continue;
        const taint = `§${line}§`;
        for (const number of [event, ...asked.map((one) => one.event)])
            Object.assign(run.events[number], {text: taint, narration: taint});
        why[0] = run.events[command].printed = run.lineAt(command).answer = taint;
    }
}"""
"""Replaces every text about a get's result with the number of its line, which can be found anywhere in the page."""

TARGETS = """selector => [...document.querySelectorAll(selector)].flatMap((node) => {
    const {x, y, width, height} = node.getBoundingClientRect();
    const point = [x + width / 2, y + height / 2];
    return node.contains(document.elementFromPoint(...point)) ? [point] : [];
})"""

CONTROLS = (
    *("#lines button", "#canvas :is(.mark, .bar, .sum)", "#canvas .reach", "#table button", ".controls > *"),
    *("#menu :is(button:enabled:not(#save), [type=checkbox])", "#legend summary"),
)
KEYS = ("ArrowDown", "ArrowUp", "n", "p", "Home", "End", "Escape", "Tab")

BATCHED = PADDING + "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"
BATCHED += "put 5 k a\nput 6 k b\nget 5 k\nget 6 k\nget 5 other\nstabilize\n" * 2


def act(page: Any, rng: random.Random) -> None:
    """Press a key, or point at a control and click it. After a click, Space must play or pause."""
    action = rng.choice([*CONTROLS, *CONTROLS, *KEYS])
    print(action)  # pytest shows the walk if it fails
    if action == "Escape" and page.is_visible("#leave-quiz") and page.is_hidden("#views"):
        return  # it would leave the quiz
    if action in KEYS:
        page.keyboard.press(action)
        return
    if action.startswith("#menu") and page.is_hidden("#views"):
        page.click("#menu summary")
    if points := page.evaluate(TARGETS, action):
        page.mouse.click(*rng.choice(points))
        assert_no_answer(page)
        if rng.random() < 0.5 and page.evaluate("layout.marks[1] <= run.operations[0].command"):
            page.keyboard.press("Home")
            page.keyboard.press("Space")
            assert page.evaluate("view.moment > layout.marks[0]"), "Space did not play"
    if marks := page.evaluate(TARGETS, "#canvas .mark"):
        page.mouse.move(*marks[-1])


def asked_line(page: Any) -> int | None:
    found = re.search(r"asks, in line (\d+)", page.inner_text("#details"))
    return found and int(found[1])


def assert_no_answer(page: Any) -> None:
    wait_for_frame(page)
    if line := asked_line(page):
        markup = page.evaluate(
            "['#main', '#tip:not([hidden])'].map((one) => document.querySelector(one)?.innerHTML) + ''"
        )
        assert all(int(told) < line for told in re.findall(r"§(\d+)§", markup)), "an answer is shown"
        if page.inner_text("#narration").startswith(f"Line {line} "):
            assert not page.locator("#table .about, #canvas :is(.followed, .needed)").count(), "the answer is outlined"


def walk(chromium: Any, report: Path, seed: int, actions_per_question: int) -> None:
    rng, missed = random.Random(seed), []
    with opened(chromium, report) as page:
        page.evaluate(TAINT)
        page.click("#predict")
        while line := asked_line(page):
            for _ in range(actions_per_question):
                act(page, rng)
                assert_no_answer(page)
            rng.choice(page.locator(".choices button").all()).press("Space")
            missed += [line] * page.locator("#details .wrong").count()
            act(page, rng)
            page.press("#details button", "Enter")
        score = page.inner_text("#details .big")
        for line in missed:
            act(page, rng)
            page.keyboard.press("End")  # stops the player
            page.press(f"#details button:text-is('line {line}')", "Enter")
            assert score in page.inner_text("#details")
            assert f"§{line}§" in page.inner_text("#details .why")


def test_short_walk(chromium: Any, tmp_path: Path) -> None:
    walk(chromium, reported(BATCHED, tmp_path, "--gossip-interval", "0"), seed=1, actions_per_question=2)


@pytest.mark.search
def test_walk(walk_seed: int, chromium: Any, tmp_path: Path) -> None:
    report = reported(BATCHED if walk_seed % 2 else LESSON_SCRIPT.read_text(), tmp_path, "--gossip-interval", "0")
    walk(chromium, report, walk_seed, actions_per_question=4)
