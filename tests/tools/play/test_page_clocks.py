"""Vector clocks, comparisons and exchanges in the page."""

from typing import Any

import pytest
from support.pages import resize
from support.play_page import (
    LOW_LAPTOP,
    OVERLAPS,
    PHONE,
    OpenPage,
    centre,
    enter,
    expect,
    pause_at_a_message,
    rows,
    run_step,
    shown,
    skip_steps,
    starting_with,
    texts,
)
from support.playing import PlayProcess


def clocks(page: Any, *node_ids: int) -> list[str]:
    """Return the clocks that the picture shows at some servers and clients."""
    return [page.text_content(f'[data-id="{node_id}"] .node-clock') for node_id in node_ids]


@starting_with("3-concurrent-writes")
def test_concurrent_writes_lesson(page: Any) -> None:
    assert set(texts(page, ".node-clock")) == {"[0, 0, 0]"}
    run_step(page)
    assert clocks(page, 0, 1, 2) == clocks(page, 10, 11, 12) == ["[1, 0, 0]", "[0, 1, 0]", "[0, 0, 1]"]
    assert rows(page, "#writes")[1:] == ["red 1 0 0 green, blue", "green 0 1 0 red, blue", "blue 0 0 1 red, green"]
    run_step(page)
    assert clocks(page, 0, 1, 10, 11) == ["[1, 1, 0]", "[1, 1, 0]", "[1, 1, 0]", "[0, 1, 0]"]
    assert texts(page, ".merging") == [
        "Client 10 merges [1, 1, 0] into its clock: [1, 0, 0] → [1, 1, 0]",
        "Server 1 merges [1, 1, 0] into its clock: [0, 1, 0] → [1, 1, 0]",
        "Server 0 merges [0, 1, 0] into its clock: [1, 0, 0] → [1, 1, 0]",
    ]
    assert "version vector" not in page.inner_text("body")
    red = int(rows(page, ".conflict")[1].split()[-1])
    assert rows(page, ".conflict")[1:] == [f"red 1 0 0 line {red}", f"green 0 1 0 line {red + 1}"]
    assert texts(page, ".conflict mark") == ["1", "0", "0", "1"] * 2
    verdict = "Concurrent: green beats red by its later timestamp, and red is kept as a sibling."
    assert texts(page, ".result") == [verdict] * 2
    assert texts(page, ".server .siblings") == ["sibling: red [1, 0, 0]"] * 2
    run_step(page)
    replaced = ("green", "red")
    assert texts(page, ".put .result") == [f"{old} happened before yellow, so it is replaced." for old in replaced]
    page.click("#writes summary")
    assert rows(page, "#writes")[-1] == "yellow 2 1 0 blue"
    expect(page, "#writes", "yellow has won")
    page.click("#clocks")
    page.locator("#writes").wait_for(state="hidden")
    assert texts(page, ".clock, .node-clock, .write-clock") == []
    assert texts(page, ".put .result") == [f"yellow overwrites {old}." for old in replaced]
    expect(page, ".exchange .concurrent", "Conflict: neither write knew of the other.")
    assert texts(page, ".server .siblings") == ["sibling: blue"] * 3


@starting_with("3-concurrent-writes")
def test_version_vector_lags_behind_the_clock(open_page: OpenPage, play: PlayProcess) -> None:
    skip_steps(play, 6)
    page = open_page()
    assert (clocks(page, 2), texts(page, '[data-id="2"] .value')) == (["[3, 1, 3]"], ["round [2, 1, 2]"])
    shown(page, len(play.do("get 11 colour")))
    run_step(page)
    assert texts(page, ".hop") == ["server 2 pulls with the version vector [2, 1, 3]"]
    expect(page, ".exchange p", "Its version vector [2, 1, 3]")
    assert texts(page, '[data-id="2"] .labels text') == ["square [3, 1, 1]", "sibling: round [2, 1, 2]"]
    body, badge = (page.locator(f'[data-id="2"] {part}').bounding_box() for part in (".body", ".node-clock rect"))
    assert body["y"] < badge["y"] < body["y"] + body["height"]
    fill = "node => getComputedStyle(node).fill"
    assert len({page.locator(kind).first.evaluate(fill) for kind in (".node-clock text", ".write-clock")}) == 2

    shown(page, len(play.do("get 11 colour")))
    page.click("#deviation :text('Restore')")
    page.locator("#deviation").wait_for(state="hidden")
    shown(page, len(play.until_done()))
    assert texts(page, "#keys [aria-checked=true]") == ["shape"], "the restored lesson shows its own key"


def test_err_dep_comparisons(open_page: OpenPage, play: PlayProcess) -> None:
    play.do("put 10 k old", "stabilize", "joinServer 5", "put 11 k rival", "put 10 k new", "breakConnection 10 0")
    play.do("joinClient 10 1", "joinClient 10 3", "joinClient 10 5", "get 10 k")
    page = open_page()
    page.click("#clocks")
    shown(page, 18)
    rule = "Client 10 wrote new and must never read an older value (Read Your Writes)."
    assert texts(page, ".refused") == [
        f"{rule} Server 5 has no value, so the client rejects the reply: ERR_DEP.",
        f"{rule} Server 3 has only rival, so the client rejects the reply and tries server 5.",
        f"{rule} Server 1 has only old, so the client rejects the reply and tries server 3.",
    ]
    assert texts(page, ".refusal .conflict p") == [
        "Concurrent, so the timestamps decide: rival is older.",
        "old happened before new.",
    ]
    assert rows(page, ".refusal .conflict")[1:] == [
        "client 10 wrote new 2 0 0 0 0 0 line 13",
        "server 3 has rival 1 0 0 1 0 0 line 12",
    ]
    assert texts(page, ".refusal .change") == ["[2, 0, 0, 0, 0, 0] → [2, 0, 0, 1, 0, 0]"]
    assert clocks(page, 10) == ["[2, 0, 0, 1, 0, 0]"]
    assert page.evaluate("panel.scrollWidth <= panel.clientWidth")


def test_server_passes_on_what_its_clients_knew(page: Any, play: PlayProcess) -> None:
    """Server 0 only hears of a, through client 11. Client 10 reads b, and writes c."""
    page.click("#clocks")
    pause_at_a_message(page, ".message.ok")
    play.do("put 11 k a")
    page.locator(".message.ok").dispatch_event("pointerdown")
    expect(page, "#message", "Sender’s clock: [0, 0, 0, 1, 0]")
    assert clocks(page, 3, 11) == ["[0, 0, 0, 1, 0]", "[0, 0, 0, 0, 0]"], "the server ticks before its reply arrives"
    page.click("#pause")
    shown(page, 9)
    assert clocks(page, 11) == ["[0, 0, 0, 1, 0]"]

    play.do("breakConnection 11 3", "joinClient 11 0", "put 11 other b", "get 10 other")
    shown(page, len(play.do("put 10 other d", "put 10 k c", "put 10 k e")))
    assert rows(page, "#writes")[1:] == ["a 0 0 0 1 0 –", "c 3 0 0 1 0 –", "e 4 0 0 1 0 –"]
    assert texts(page, ".ordered") == [f"{old} happened before {new}, so it is replaced." for old, new in ("ce", "bd")]
    expect(page, ".put", "merges [0, 0, 0, 1, 0] into its clock and adds 1 to S0: [0, 0, 0, 0, 0] → [1, 0, 0, 1, 0]")
    assert [text.partition(".")[0] for text in texts(page, ".unseen")] == ["Client 10 has neither read nor written a"]

    shown(page, len(play.do("killServer 0", "joinServer 0", "put 10 k f")))
    table = rows(page, "#writes")
    assert (table[0], table[-1]) == ("S0 S0′ S1 S2 S3 S4 concurrent with", "f 4 1 0 0 1 0 –"), "a restart adds a column"
    expect(page, ".put", "adds 1 to S0′")


def check_only_the_clocks_say_what_is_replaced(page: Any, play: PlayProcess) -> None:
    def verdict(*lines: str) -> str:
        shown(page, len(play.do(*lines)))
        return str(page.inner_text("#writes p"))

    page.click("#clocks")
    won = "b has won by its timestamp (line 11)."
    concurrent = ["put 10 k old", "put 10 k a", "put 11 k b", "killServer 0", "stabilize"]
    assert verdict(*concurrent) == f"{won} Not replaced, but on no running server: a."
    assert verdict("joinServer 0", "stabilize") == f"{won} Kept as a sibling: a."
    assert verdict("killServer 0", "put 11 k c", "stabilize") == "c has replaced all the others."
    shown(page, len(play.do("joinServer 0")))
    assert texts(page, ".recovery li")[:2] == ["k: b (line 11)", "k: a (line 10, sibling)"], "recovery lists siblings"


def check_loser_that_a_third_write_replaces_is_not_called_a_sibling(page: Any, play: PlayProcess) -> None:
    """Server 0 holds a. One exchange brings it b, which is concurrent with a, and c, which is after a."""
    play.post("write", text="joinServer 0\njoinServer 1\njoinServer 2\nbreakConnection 0 2\n")
    play.do("joinClient 10 0", "joinClient 11 1", "joinClient 12 2", "put 10 k a", "put 12 k b")
    shown(page, len(play.do("joinClient 10 1", "breakConnection 10 0", "put 10 k c", "stabilize")))
    verdicts = texts(page, ".concurrent")
    assert any(
        text.endswith("b beats a by its later timestamp, and a is replaced by another write.") for text in verdicts
    )
    assert not any("a is kept" in text for text in verdicts)


def check_direction_shows_both_kinds_of_clock(page: Any, play: PlayProcess) -> None:
    play.post("write", text="# Play: show clocks\njoinServer 0\njoinClient 5 0\nput 5 k a\n# Answer: a")
    shown(page, 5)
    assert texts(page, ".node-clock") == texts(page, ".write-clock") == ["[1]"] * 2


def test_verdicts_with_and_without_clocks(page: Any, play: PlayProcess) -> None:
    check_only_the_clocks_say_what_is_replaced(page, play)
    page.click("#clocks")
    check_loser_that_a_third_write_replaces_is_not_called_a_sibling(page, play)
    check_direction_shows_both_kinds_of_clock(page, play)


CLOCK_SIZES = """() => [...stage.querySelectorAll(".node-clock text, .write-clock")]
    .map((node) => parseFloat(getComputedStyle(node).fontSize) * node.getScreenCTM().a)"""


@pytest.mark.parametrize(
    ("added", "count"),
    [pytest.param((), 19, marks=pytest.mark.search), pytest.param((5,), 22, marks=pytest.mark.search), ((5, 6, 7), 28)],
)
def test_clocks_are_legible_or_said_to_be_missing(
    added: tuple[int, ...], count: int, open_page: OpenPage, play: PlayProcess
) -> None:
    line = len(play.do("put 10 k a", "put 11 k b", *(f"joinServer {server}" for server in added), "stabilize"))
    page = open_page()
    page.click("#clocks")
    for size in (LOW_LAPTOP, PHONE):
        resize(page, size)
        shown(page, line)
        sizes = page.evaluate(CLOCK_SIZES)
        assert (len(sizes), min(sizes) >= 11, page.is_visible("#cramped")) == (count, True, False)
        assert page.evaluate(OVERLAPS, bool(added)) == []  # in a squeezed ring, lines may cross labels
    resize(page, {"width": 1000, "height": 450})
    page.locator("#cramped").wait_for()
    assert page.evaluate(CLOCK_SIZES) == []


def test_versions_is_answered_outside_the_script(open_page: OpenPage, play: PlayProcess) -> None:
    entries = play.do("put 10 k a", "put 11 k b", "put 10 j c", "stabilize")
    page = open_page()
    enter(page, "versions 00 k")
    expect(page, "#query", "Server 0 has the clock [2, 0, 0, 1, 0].")
    assert rows(page, "#query")[1:] == ["b 0 0 0 1 0 line 10, wins", "a 1 0 0 0 0 line 9, sibling"]
    enter(page, "VERSIONS 10")
    expect(page, "#query", "Client 10")
    assert texts(page, "#query :is(em, .swatch)") == ["j", "c", "k", "a"]
    enter(page, "versions 7")
    expect(page, "#query .error", "no server or client 7")
    enter(page, "versions")
    expect(page, "#refusal", "versions id [key]")
    assert play.until_done() == entries

    large = [f"{'9' * 17}{digit}" for digit in range(3)]
    lines = [f"joinServer {one}\njoinClient {one[-1]} {one}\nput {one[-1]} k v" for one in large]
    play.post("write", text="\n".join(lines))
    shown(page, len(play.until_done()))
    page.click("#clocks")
    enter(page, f"versions {large[0]}")
    expect(page, "#query th", "S…992")
    assert page.locator("#panel").evaluate("panel => panel.scrollWidth <= panel.clientWidth")


def test_large_cluster(open_page: OpenPage, play: PlayProcess) -> None:
    play.do(*(f"joinServer {server_id}" for server_id in range(5, 9)), "put 10 k a", "put 11 k b")
    page = open_page()
    page.click("#clocks")
    shown(page, 14)
    assert rows(page, "#writes") == ["S0 S3 concurrent with", "a 1 0 b", "b 0 1 a"]
    assert page.inner_text("#columns").endswith("[S0,\u00a0S3]; other entries are 0"), "columns of zeros are dropped"
    page.click("#clocks")

    shown(page, len(play.do("put 10 j red", "stabilize", "put 10 j blue", "stabilize")))
    assert texts(page, ".summary h2")[0] == "8 exchanges between serversline 18", "exchanges share a card"
    assert texts(page, ".summary li")[0] == "j: blue reached 8 servers"
    assert texts(page, ".summary .result")[0] == "blue overwrites red."
    assert page.locator(".exchange").count() == 0

    page.click("#clocks")
    moves = [f"joinClient 20 {one}\nput 20 k v{one}\nbreakConnection 20 {one}" for one in (1, 2, 4, 5, 6)]
    shown(page, len(play.do(*moves)))
    assert "{S0: 3, S1: 1, S2: 1, +4}" in texts(page, '[data-id="20"] title')[0], "a long clock is abridged"
    page.mouse.click(*centre(page, 8))
    assert texts(page, "#inspector .clock")[0] == "{S0: 3, S3: 1}", "a sparse clock has only its own entries"
    assert page.evaluate("panel.scrollWidth <= panel.clientWidth")


@pytest.mark.search
def test_25_servers(open_page: OpenPage, play: PlayProcess) -> None:
    play.do(*(f"joinServer {server_id}" for server_id in range(20, 40)), "put 10 k a", "put 11 k b")
    page = open_page()
    page.click("#clocks")
    shown(page, 30)
    assert rows(page, "#writes") == ["S0 S3 concurrent with", "a 1 0 b", "b 0 1 a"]
    for server_id in range(20, 25):
        play.do(f"joinClient 1{server_id} {server_id}", f"put 1{server_id} k v{server_id}")
    shown(page, 40)
    page.mouse.click(*centre(page, 24))
    assert texts(page, "#inspector .clock") == ["{S24: 1}"] * 2  # its own, and its value's
    assert page.evaluate("panel.scrollWidth <= panel.clientWidth")
