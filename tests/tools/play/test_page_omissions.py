"""The page marks what it leaves out, with the true count."""

from typing import Any

from support.play_page import shown, texts
from support.playing import PlayProcess

from tools.play.lessons import catalogue


def load(page: Any, play: PlayProcess, *lines: str) -> None:
    """Open a script that is too long to be animated."""
    play.post("write", text="\n".join([*["#"] * 51, *lines]))
    shown(page, len(play.until_done()))


def test_long_values(page: Any, play: PlayProcess) -> None:
    exact, longer = "a  " + "b" * 97, "c" * 101
    load(
        page, play, "joinServer 0", "joinClient 5 0", f"put 5 a {exact}", f"put 5 k {longer}", "get 5 k", "printStore 0"
    )
    marked = f"{longer[:100]}… (101 characters)"
    assert page.locator("#lines .output").all_inner_texts() == [f"k:{marked}", f"a:{exact}", f"k:{marked}"]
    assert page.locator("#stores .swatch").last.get_attribute("title") == marked
    assert play.until_done()[-2]["answer"] == longer[:100]  # for programs, the field has only data


def test_many_siblings(page: Any, play: PlayProcess) -> None:
    lines = [f"joinServer {one}\njoinClient 1{one} {one}\nput 1{one} k v{one}" for one in range(5)]
    load(page, play, *lines, "stabilize", "joinClient 20 0", "put 20 k last")
    card = page.locator("#explanations section").first.inner_text()
    assert "… and 1 more overwritten sibling" in card
    assert "v4, v3, v2, v1, and 1 more." in card
    assert texts(page, "#explanations > p") == ["… and 6 more earlier cards"]  # of 6 puts and 8 exchanges


def test_rivals_include_old_writes(page: Any, play: PlayProcess) -> None:
    page.click("#clocks")
    start = ["joinServer 0", "joinServer 1", "joinClient 5 0", "joinClient 6 1"]
    load(page, play, *start, *(f"put 5 k v{number}" for number in range(15)), "put 6 k other")
    assert texts(page, "#writes td.remark")[-2:] == ["other", "15 writes"]


def test_long_clock_and_folded_lines(page: Any, play: PlayProcess) -> None:
    page.click("#clocks")
    moves = [f"joinClient 20 {one}\nput 20 k v\nbreakConnection 20 {one}" for one in range(7)]
    load(page, play, *(f"joinServer {one}" for one in range(9)), *moves)
    assert texts(page, "#lines code")[0] == "joinServer 0, 1, 2, 5 more, 8"
    assert "{S0: 1, S1: 1, S2: 1, +4}" in texts(page, '[data-id="20"] title')[0]


def test_log_on_disk(page: Any, play: PlayProcess) -> None:
    puts = (f"put 5 k v{number}" for number in range(6))
    text = [line for line in catalogue()["4-revival"].lines if line.startswith("#")]  # this lesson shows the disks
    play.post("write", text="\n".join([*text, "joinServer 0", "joinClient 5 0", *puts]))
    shown(page, len(play.until_done()))
    assert texts(page, ".disk .record") == ["… 4 more", "k: v4", "k: v5"]
