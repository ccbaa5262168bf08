"""The animation of messages, its controls, gossip and slow links."""

from math import dist
from pathlib import Path
from typing import Any

from support.play_page import (
    SKIPPING_SPEED,
    OpenPage,
    centre,
    enter,
    expect,
    middle,
    pause_at_a_message,
    run_step,
    shown,
    skip_steps,
    starting_with,
    texts,
    visited,
)
from support.playing import INITIAL_LINES, PlayProcess, played

from scripts.dev.driver import wait_until
from tools.play.lessons import LET_GOSSIP


def record_messages(page: Any) -> None:
    """Collect every message that is drawn in the page's variable `messages`, as "from>to label"."""
    page.evaluate("""() => {
        window.messages = [];
        new MutationObserver((changes) => {
            for (const node of changes.flatMap((change) => [...change.addedNodes]))
                if (node.dataset?.to) messages.push(`${node.dataset.from}>${node.dataset.to} ${node.textContent}`);
        }).observe(stage, { childList: true, subtree: true });
    }""")


def is_moving(page: Any) -> bool:
    """Return whether the message in flight moves within three animation frames."""
    return bool(
        page.locator(".message").evaluate("""async (node) => {
        const before = node.getAttribute("transform");
        for (let frame = 0; frame < 3; frame++) await new Promise(requestAnimationFrame);
        return node.getAttribute("transform") !== before;
    }""")
    )


@starting_with("5-chain")
def test_lesson_shows_every_hop(open_page: OpenPage, play: PlayProcess) -> None:
    skip_steps(play, 1)
    page = open_page()
    page.click("#clocks[aria-checked=true]")
    record_messages(page)
    run_step(page)
    hops = [text for at in range(4) for text in (f"{at + 1}>{at} pull", f"{at}>{at + 1} one")]
    assert page.evaluate("messages") == ["10>0 one", "14>4 get", "4>14 no value", *hops, "14>4 get", "4>14 one"]


def test_write_is_carried_by_hand(page: Any, play: PlayProcess) -> None:
    def check(line: str, output: str, holders: int) -> None:
        expect(page, "#lines li:last-child", f"{line}{output}")
        shown(page, len(play.until_done()))
        assert texts(page, ".server .value") == ["red"] * holders

    shown(page, len(play.do("put 10 k red")))
    record_messages(page)
    for sender, receiver, output, holders in ((1, 0, "(nothing to move)", 1), (0, 1, "(moved k)", 2)):
        (x1, y1), (x2, y2) = centre(page, 0), centre(page, 1)
        page.mouse.move((x1 + x2) / 2, (y1 + y2) / 2)
        point = middle(page, f'[data-ends="{sender} {receiver}"]')
        assert dist(point, centre(page, receiver)) < dist(point, centre(page, sender))
        page.mouse.click(*point)
        check(f"gossip {sender} {receiver}", output, holders)
    page.mouse.click(*centre(page, 2))
    page.click("#inspector :text('1 → 2')")
    check("gossip 1 2", "(moved k)", 3)
    page.mouse.click(*middle(page, '[data-ends="2 3"]'))
    check("gossip 2 3", "(moved k)", 4)
    assert page.evaluate("messages") == [
        text for at in range(3) for text in (f"{at + 1}>{at} pull", f"{at}>{at + 1} red")
    ]
    assert texts(page, ".exchange h2 small") == ["line 13", "line 12", "line 11"]
    shown(page, len(play.do("breakConnection 2 3")))
    assert page.locator(".carry").count() == 2 * 3


def check_each_step_plays_one_exchange(page: Any, play: PlayProcess) -> None:
    shown(page, len(play.do("put 10 k old", "stabilize")))
    page.click("#lines :text('joinClient 11')")
    for holders in range(1, 4):
        page.click("#step")
        expect(page, "#notice", "Paused")
        shown(page)
        assert texts(page, ".server .value") == ["old"] * holders
    page.click("#pause")
    shown(page, 10)
    assert texts(page, ".server .value") == ["old"] * 5


def check_server_sends_the_value_that_the_client_rejects(page: Any, play: PlayProcess) -> None:
    shown(page, len(play.do("put 10 k new", "joinClient 10 1", "breakConnection 10 0")))
    page.evaluate("messages = []")
    shown(page, len(play.do("get 10 k")))
    assert (page.evaluate("messages"), texts(page, ".client .answer")) == (["10>1 get", "1>10 old"], ["ERR_DEP"])


def check_lost_messages(page: Any, play: PlayProcess) -> None:
    play.do("shapeConnection 10 1 1ms 0ms 60%")
    wait_until(lambda: "messages" in play.do("put 10 k red")[-1]["changes"][0], "a lost message")
    *earlier, put = play.until_done()
    shown(page, len(earlier) + 1)
    assert sum("lost" in text for text in page.evaluate("messages")) == len(put["changes"][0]["messages"])


def check_long_script_is_not_animated(page: Any, play: PlayProcess) -> None:
    page.evaluate("messages = []")
    shown(page, len(play.do(*(f"put 11 j {number}" for number in range(45)))))
    assert (texts(page, ".server .value"), page.evaluate("messages")) == (["44"], [])


def test_messages_that_are_drawn(page: Any, play: PlayProcess) -> None:
    record_messages(page)
    check_each_step_plays_one_exchange(page, play)
    check_server_sends_the_value_that_the_client_rejects(page, play)
    check_lost_messages(page, play)
    check_long_script_is_not_animated(page, play)


def test_slow_link_pause_and_reduced_motion(page: Any, play: PlayProcess) -> None:
    page.select_option("#speed", "0.25")
    enter(page, "shapeConnection 10 0 1s 5ms 1%", "put 10 k red")
    expect(page, "#notice", "Running put 10 k red")
    assert texts(page, ".slow text") == ["1s ± 5ms", "1% loss"]
    assert not is_moving(page)
    page.emulate_media(reduced_motion="no-preference")
    assert is_moving(page)
    page.click("#pause")
    assert not is_moving(page)

    # A paused message shows its direction, and a click its contents.
    label, arrow = (middle(page, f".message {part}") for part in ("rect", ".arrow"))
    assert dist(arrow, centre(page, 0)) < dist(label, centre(page, 0))
    page.mouse.click(*label)
    expect(page, "#message", "From client 10 to server 0")
    assert texts(page, "#message li") == ["Write: k = red (line 10)"]
    page.select_option("#speed", str(SKIPPING_SPEED))
    page.click("#pause")
    page.locator("#message").wait_for(state="hidden")
    assert len(play.until_done()) == 10, "the link under the message is not cut"


def test_gossip_goes_around_a_slow_link_until_it_is_switched_off(page: Any, play: PlayProcess) -> None:
    play.do("shapeConnection 0 1 30s")
    expect(page, "#sentence", "Switch on Gossip")
    page.click("#gossip")
    record_messages(page)
    enter(page, "put 10 k red")
    expect(page, ".detour", "around the slow link from server 0")
    expect(page, "#sentence", "Every server has")
    (arrival,) = [text for text in page.evaluate("messages") if text.endswith(">1 red")]
    assert arrival != "0>1 red"
    assert texts(page, ".exchange h2 small") == ["gossip"] * 4
    page.click("#gossip[aria-checked=true]")
    enter(page, "get 11 k", "put 10 k blue")
    expect(page, "#lines .answer", "k:red")  # switching gossip off keeps what it has moved
    expect(page, "#sentence", "on 1 of 5 servers")


TIMERS = "[...document.querySelectorAll('.server')].map((node) => Number(node.style.getPropertyValue('--timer')))"


def test_timer_counts_down(tmp_path: Path, chromium: Any) -> None:
    with played(tmp_path, "--gossip-interval=600") as play:
        play.until_done()
        with visited(chromium, play.address) as page:
            shown(page, INITIAL_LINES)  # timers that started before the page had loaded are not drawn
            expect(page, "#legend", "gossip timer")
            play.do("put 11 k red")
            page.wait_for_function(f"() => {{ const left = {TIMERS}[3]; return left > 0.5 && left < 0.999 }}")


def check_gossip_during_a_command_is_not_attributed_to_it(page: Any, play: PlayProcess) -> None:
    """The acknowledgement of the put takes longer than a gossip interval."""
    play.post("gossip", on=True)
    line = len(play.do("shapeConnection 10 0 2s", "put 10 k red"))
    expect(page, "#sentence", "Every server has “red”")
    assert texts(page, "#explanations h2 small") == [*["gossip"] * 4, f"line {line}"]


def check_page_says_that_gossip_is_crossing_a_slow_link(page: Any, play: PlayProcess) -> None:
    play.post("write", text="joinServer 0\njoinServer 1\njoinClient 5 0\nbreakConnection 0 1\nput 5 k a")
    play.do("shapeConnection 0 1 30s", "createConnection 0 1")
    expect(page, "#gossiping", "Gossip is crossing a slow link")
    shown(page, len(play.do("breakConnection 0 1")))
    assert page.is_hidden("#gossiping")


def check_overlapping_exchanges_are_drawn_together(page: Any, play: PlayProcess) -> None:
    """The links are slow, so that the two exchanges overlap on a busy machine too."""
    setup = ["joinServer 0", "joinServer 1", "joinClient 5 0", "joinClient 6 1", "shapeConnection 0 1 400ms"]
    lines = [*setup, "put 5 k a", "put 6 k b", "", LET_GOSSIP, "stabilize", "# Answer: b"]
    page.evaluate("""() => {
        window.most = 0;
        const count = () => most = Math.max(most, stage.querySelectorAll(".message.updates").length);
        new MutationObserver(count).observe(stage, { childList: true, subtree: true });
    }""")
    play.post("write", text="\n".join(lines))
    shown(page, len(lines))
    assert page.evaluate("most") == 2


def test_gossip_and_slow_links(page: Any, play: PlayProcess) -> None:
    check_gossip_during_a_command_is_not_attributed_to_it(page, play)
    check_page_says_that_gossip_is_crossing_a_slow_link(page, play)
    play.post("gossip", on=False)
    check_overlapping_exchanges_are_drawn_together(page, play)


def test_delay_of_gossip_is_not_replayed(tmp_path: Path, chromium: Any) -> None:
    """The lag is counted on the browser's simulated clock, so it does not depend on the machine."""
    with played(tmp_path, "--gossip-interval=0.05") as play:
        play.post("write", text="joinServer 0\njoinServer 1\njoinClient 5 0\nshapeConnection 0 1 700ms")
        play.until_done()
        with visited(chromium, play.address) as page:
            page.clock.install(time=0)
            page.reload()
            shown(page, 4)
            pause_at_a_message(page)
            play.do("put 5 k a")
            expect(page, "#notice", "Paused")
            page.click("#step")
            expect(page, "#sentence", "on 1 of 2 servers")
            expect(page, "#notice", "Paused")  # the page now has the exchange
            page.clock.pause_at(3600)
            record_messages(page)
            page.dispatch_event("#pause", "click")
            page.clock.run_for(1000)
            assert page.inner_text("#sentence").startswith("Every server has")
            assert page.evaluate("messages") == ["0>1 a"]
            assert page.is_hidden("#gossiping")
