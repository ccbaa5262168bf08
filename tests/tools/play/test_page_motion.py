"""The animation of messages, its controls, gossip and slow links."""

from __future__ import annotations

from typing import Any

from support.play_page import enter, expect, run_step, shown, texts
from support.playing import PlayProcess

from tools.dev.driver import wait_until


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


def test_lesson_shows_every_hop(page: Any, play: PlayProcess) -> None:
    play.post("lesson", name="5-chain")
    run_step(page)
    record_messages(page)
    run_step(page)
    hops = [text for at in range(4) for text in (f"{at + 1}>{at} has [0, 0, 0, 0, 0]", f"{at}>{at + 1} one")]
    messages = [text.partition(" → ")[0] for text in page.evaluate("messages")]
    assert messages == ["10>0 one", "14>4 get", "4>14 ERR_KEY", *hops, "14>4 get", "4>14 one"]


def test_long_script_is_not_animated(page: Any, play: PlayProcess) -> None:
    record_messages(page)
    shown(page, len(play.do(*(f"put 10 k {number}" for number in range(60)))))
    assert (texts(page, ".server .value"), page.evaluate("messages")) == (["59"], [])


def test_single_step(page: Any, play: PlayProcess) -> None:
    page.click("#pause")
    play.do("put 10 k red", "stabilize")
    for holders in range(3):
        expect(page, "#notice", "Paused")
        shown(page)
        assert texts(page, ".server .value") == ["red"] * holders
        page.click("#step")
    page.click("#pause")
    shown(page, 10)
    assert texts(page, ".server .value") == ["red"] * 5


def test_slow_link_pause_and_reduced_motion(page: Any) -> None:
    page.select_option("#speed", "0.25")
    enter(page, "shapeConnection 10 0 1s 5ms 1%", "put 10 k red")
    expect(page, "#notice", "Running put 10 k red")
    assert texts(page, ".slow text") == ["1s ± 5ms", "1% loss"]
    assert not is_moving(page)
    page.emulate_media(reduced_motion="no-preference")
    assert is_moving(page)
    page.click("#pause")
    assert not is_moving(page)


def test_lost_messages(page: Any, play: PlayProcess) -> None:
    record_messages(page)
    play.do("shapeConnection 10 0 1ms 0ms 60%")
    wait_until(lambda: "messages" in play.do("put 10 k red")[-1]["changes"][0], "a lost message")
    *earlier, put = play.until_done()
    shown(page, len(earlier) + 1)
    assert sum("lost" in text for text in page.evaluate("messages")) == len(put["changes"][0]["messages"])


def test_gossip_switch(page: Any) -> None:
    enter(page, "put 10 k red")
    expect(page, "#sentence", "on 1 of 5 servers")
    page.click("#gossip")
    expect(page, "#sentence", "Every server has “red”")
    assert texts(page, ".exchange h2 small") == ["gossip"] * 4
    expect(page, "#lines .header", "with gossip")
    page.click("#gossip[aria-checked=true]")
    expect(page, "#sentence", "on 1 of 5 servers")
    expect(page, "#lines .header", "--gossip-interval 0")
