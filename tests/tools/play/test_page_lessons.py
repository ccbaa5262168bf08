"""Lessons, exercises and reports in the page."""

import re
from collections.abc import Iterator
from itertools import islice
from typing import Any

import pytest
from support.pages import resize
from support.play_page import (
    LAPTOP,
    OVERLAPS,
    PHONE,
    OpenPage,
    assert_unmoved,
    centre,
    enter,
    expect,
    open_lesson,
    places,
    press,
    rows,
    run_step,
    shown,
    skip_steps,
    starting_with,
    texts,
)
from support.playing import PlayProcess

from tools.play.lessons import UNLISTED, catalogue


def test_question_then_answer_on_a_phone(page: Any) -> None:
    resize(page, PHONE)
    page.click("#lessons")
    page.click("text=Session guarantees")
    expect(page, "#go-on", "Next")
    assert texts(page, ".server .value") == ["swordfish"] * 2
    run_step(page)
    page.click("#go-on")
    expect(page, "#sentence", "What does she get?")
    assert "ERR_DEP" not in page.inner_text("body")
    page.click("#go-on")
    expect(page, "#sentence", "Answer: ERR_DEP")
    expect(page, "#context", "What does she get?")
    expect(page, "#facts", "password:ERR_DEP")
    expect(page, ".refused", "Client 10 wrote mellon and must never read an older value (Read Your Writes).")
    assert_stacked(page, "#context", "#sentence", "#facts", "#stage", ".refusal", "#type")
    for _ in range(3):
        run_step(page)
    page.click("#clocks")
    page.locator("#writes").wait_for()
    expect(page, ".refused", "Client 11 read mellon and must never read an older value (Monotonic Reads).")
    assert_stacked(page, "#sentence", "#stage", ".refused", "#type")


def assert_stacked(page: Any, *selectors: str) -> None:
    """Assert that the elements are one above the other on a phone's first screen."""
    page.evaluate("scrollTo(0, 0)")
    bottom = 0
    for selector in selectors:
        box = page.locator(selector).first.bounding_box()
        assert box["y"] >= bottom
        bottom = box["y"] + box["height"]
    assert bottom <= PHONE["height"]


@starting_with("2-sessions")
def test_own_commands_change_the_answer(page: Any, play: PlayProcess) -> None:
    run_step(page)
    press(page, "PageDown", "Run")
    enter(page, "createConnection 0 1")
    page.click("#stabilize")
    expect(page, "#lines [aria-current]", "stabilize")
    press(page, "Space", "Next")  # the clicked button has the focus
    expect(page, "#facts", "password:mellon")
    expect(page, "#deviation", "without your changes")
    press(page, "PageUp", "Run")
    assert texts(page, ".server .value") == ["mellon"] * 2
    press(page, "PageUp", "Next")
    expect(page, ".server .value", "swordfish")  # the caption goes back at once, and the picture after the replay
    assert texts(page, ".server .value") == ["mellon", "swordfish"]
    press(page, "PageDown", "Run")
    assert texts(page, "#facts code")[:2] == ["createConnection 0 1", "stabilize"]


TEXTS = "selectors => selectors.map(one => [...document.querySelectorAll(one)].map(node => node.textContent))"

SIZES = """() => {
    const fontSize = node => parseFloat(getComputedStyle(node).fontSize);
    return {
        share: stage.clientWidth * stage.clientHeight / (innerWidth * innerHeight),
        label: Math.min(...[...stage.querySelectorAll("text, tspan")].map(one => fontSize(one) * one.getScreenCTM().a)),
        caption: [caption.offsetHeight, fontSize(sentence)],
    };
}"""


def slide(page: Any) -> list[list[str]]:
    nodes, narration, *rest = page.evaluate(
        TEXTS, [".picture [data-id] title", "#narration p", "#stores", "#lines code"]
    )
    return [sorted(nodes), [re.sub(r"after [\d.]+ s", "after some time", text) for text in narration], *rest]


def present(page: Any) -> Iterator[tuple[str, list[list[str]]]]:
    """Go through a lesson, and check the layout of each page. After leaving one, yield its button's label and slide."""
    resize(page, LAPTOP)
    shown(page)
    caption = page.evaluate(SIZES)["caption"]
    while (label := page.inner_text("#go-on")) not in ("Next lesson", "More"):
        left, before = slide(page), places(page, ".server")
        press(page, "PageDown", "Next|More" if label == "Run" else "Next|Run|More")
        sizes = page.evaluate(SIZES)
        assert sizes["share"] >= 0.4
        assert sizes["label"] >= 13
        assert sizes["caption"] == caption
        assert page.evaluate(OVERLAPS) == []
        assert_unmoved(before, places(page))
        yield label, left


def assert_back_shows(page: Any, slides: list[tuple[str, list[list[str]]]]) -> None:
    for label, expected in reversed(slides):
        press(page, "PageUp", label)
        assert slide(page) == expected


@pytest.mark.search
@pytest.mark.parametrize("name", [name for name in catalogue() if name not in UNLISTED])
def test_present_forwards_and_backwards(name: str, page: Any, play: PlayProcess) -> None:
    open_lesson(page, play, name)
    slides = list(present(page))
    if page.inner_text("#go-on") == "More":
        page.keyboard.press("PageDown")  # a dialog would trap the remote
    if name not in ("first-steps", "shopping-cart"):  # these have every kind of page, and each step back is a replay
        return
    assert_back_shows(page, slides)
    assert page.is_disabled("#go-back")
    for label, expected in slides[1:3]:
        press(page, "PageDown", label)
        assert slide(page) == expected


def test_first_lesson_defines_terms_before_using_them(page: Any) -> None:
    jargon = re.compile("ERR_KEY|ERR_DEP|stale|partition|vector|replica|timestamp|concurrent|pull", re.IGNORECASE)
    assert not jargon.search(page.inner_text("body"))
    page.click("#go-on:text('First lesson')")
    expect(page, "#topic", "First steps")
    expect(page, "#go-on", "Next")
    assert texts(page, ".picture .id") == ["0", "10"]
    assert page.is_disabled("#go-back")
    defined = []
    for _ in present(page):
        for term in dict.fromkeys(jargon.findall(page.inner_text("body"))):
            if term not in defined:
                assert re.search(f"{term}, which means|called a {term}", page.inner_text("#sentence"))
                defined.append(term)
    assert defined == ["ERR_KEY", "pull", "stale", "ERR_DEP"]
    page.keyboard.press("PageDown")
    expect(page, "#topic", "Partition and heal")
    page.click("#lessons")
    titles = texts(page, "dialog li > :first-child")
    assert (titles[0], texts(page, "dialog [aria-current]")) == ("First steps", ["Partition and heal"])
    assert not any("tour" in title for title in titles)
    page.click("dialog :text('Free play')")
    expect(page, "#sentence", "New here?")


@starting_with("7-slow-links")
def test_gossip_step_shows_its_hops_every_time(open_page: OpenPage, play: PlayProcess) -> None:
    def check_hops() -> None:
        hops = [re.sub(r"[\d.]+ s$", "T", hop) for hop in texts(page, ".hop")]
        assert hops == ["gossip: 1 → 2 after T", "gossip: 2 → 0 after T"]
        assert texts(page, ".server .value") == ["red"] * 3
        assert page.locator(".exchange [open]").count() == 2

    skip_steps(play, 1)
    page = open_page()
    run_step(page)
    check_hops()
    press(page, "PageUp", "Run")
    assert (texts(page, ".hop"), texts(page, ".server .value")) == ([], ["red"])
    assert texts(page, "#facts code")[0] == texts(page, "#lines code")[-2] == "wait for gossip"
    assert page.is_hidden("#gossiping")
    page.keyboard.press("PageDown")
    page.locator("#gossiping").wait_for()
    page.locator("#go-on:text('Next')").wait_for()
    shown(page)
    check_hops()
    assert play.until_done()[27]["text"] == "stabilize"


@starting_with("shopping-cart")
def test_cart_shows_siblings_only_with_the_clocks(open_page: OpenPage, play: PlayProcess) -> None:
    skip_steps(play, 3)
    page = open_page()
    assert texts(page, ".server .value") == ["tea+egg"] * 2
    assert not re.search("sibling|concurrent|conflict", page.inner_text("body"), re.IGNORECASE)
    assert_back_shows(page, list(islice(present(page), 2)))  # through a question of two pages
    press(page, "PageDown", "Next")
    press(page, "PageDown", "Run")
    assert texts(page, ".server .labels") == ["tea+egg [1, 2]"] * 2
    assert not re.search("sibling|concurrent|conflict|has won", page.inner_text("body"), re.IGNORECASE)
    press(page, "PageDown", "Next")
    assert texts(page, ".server .siblings") == ["sibling: tea+jam [2, 1]"] * 2
    assert texts(page, ".node-clock") == []
    assert rows(page, "#writes")[-2:] == ["tea+jam 2 1 tea+egg", "tea+egg 1 2 tea+jam"]
    run_step(page)
    assert texts(page, ".server .labels") == ["tea+jam+egg [3, 2]"] * 2
    assert (len(texts(page, ".put .ordered")), texts(page, ".unseen")) == (2, [])
    for _ in range(2):
        run_step(page)
    assert texts(page, ".server .labels") == ["rice+fig [5, 2]", "rice+ham [5, 3]"]
    expect(page, ".unseen", "Client 11 has neither read nor written rice+fig.")
    shown(page, len(play.do("stabilize")))
    expect(page, "#writes", "rice+ham has replaced all the others")


@starting_with("5-chain")
def test_chain_on_a_phone(open_page: OpenPage, play: PlayProcess) -> None:
    skip_steps(play, 4)
    page = open_page(viewport=PHONE)
    assert texts(page, ".bridge title") == ["Restore 2–3"]
    size = "node => parseFloat(getComputedStyle(node).fontSize) * node.getScreenCTM().a"
    assert page.locator(".server .node-clock text").first.evaluate(size) >= 11


def check_own_nodes_in_a_lesson(page: Any, play: PlayProcess) -> None:
    """The lesson's later `joinServer 1` no longer says what that id is."""
    for lines, ids in ((["joinServer 007", "joinClient 20 7"], ["7", "20"]), (["joinClient 1 0"], ["1"])):
        shown(page, len(play.do(*lines)))
        assert len({centre(page, int(node)) for node in ["0", "10", *ids]}) == 2 + len(ids)


def test_presenter_keys_and_own_nodes(page: Any, play: PlayProcess) -> None:
    page.click("#lessons")
    page.focus("dialog button:text('First steps')")
    page.keyboard.press("Enter")
    expect(page, "#topic", "First steps")
    expect(page, "#go-on", "Next")
    for key, label in (("Space", "Run"), ("ArrowRight", "Next"), ("ArrowLeft", "Run")):
        press(page, key, label)
    page.click("#go-back")
    expect(page, "#go-on", "Next")
    page.focus("#command")
    for key in ("Space", "ArrowRight", "PageDown"):
        page.keyboard.press(key)
    assert page.input_value("#command") == " "
    page.focus("#clocks")
    page.keyboard.press("Space")
    page.locator("#clocks[aria-checked=true]").wait_for()
    page.focus('[data-id="0"]')
    for key in ("ArrowRight", "PageDown", "Space"):
        page.keyboard.press(key)
    expect(page, "#inspector", "Server 0")
    shown(page)
    assert page.inner_text("#topic") == "First steps"
    check_own_nodes_in_a_lesson(page, play)


def test_unsaved_work_is_protected_and_report_opens(page: Any, play: PlayProcess) -> None:
    enter(page, "put 10 k mine")
    shown(page, 9)
    for label in ("Lessons", "A chain", "Cancel", "Lessons", "A chain"):
        page.click(f"button:text-is('{label}')")
    assert play.until_done()[-1]["text"] == "put 10 k mine"
    with page.expect_download() as download:
        page.click("dialog button:text('Save')")
    assert download.value.path().read_text().endswith("put 10 k mine\n")
    expect(page, "#topic", "A chain")
    play.until_done()
    with page.context.expect_page() as report:
        page.click("#report")
    expect(report.value, "h1", "A chain")
    assert re.search(r"\bvalid\b", report.value.inner_text("#verdict"), re.IGNORECASE)


@starting_with("first-steps")
def test_opening_switches_gossip_off_unless_the_lesson_allows_it(page: Any) -> None:
    def switch_gossip_on() -> None:
        page.click("#gossip")
        page.locator("#gossip[aria-checked=true]").wait_for()

    switch_gossip_on()
    for title, gossips in (("What can this print?", True), ("First steps", False)):
        page.click("#lessons")
        page.click(f"dialog button:text-is('{title}')")
        expect(page, "#topic", title)
        assert page.is_checked("#gossip") == gossips, title
    switch_gossip_on()
    page.click("#lessons")
    page.get_by_label("Exercise 1 of Kill and revival").click()
    expect(page, "#verdict", "Not solved")
    assert not page.is_checked("#gossip"), "an exercise"
    switch_gossip_on()
    page.get_by_role("button", name="solution").click()
    expect(page, "#verdict", "Solved by the sample solution")
    assert not page.is_checked("#gossip"), "a solution"
