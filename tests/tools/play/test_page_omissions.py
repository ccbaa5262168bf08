"""The page marks what it leaves out, with the true count."""

from typing import Any

from support.play_page import shown, texts
from support.playing import PlayProcess


def check_many_siblings(page: Any, play: PlayProcess) -> None:
    play.do(*(f"joinClient 2{one} {one}\nput 2{one} k v{one}" for one in range(5)))
    shown(page, len(play.do("stabilize", "put 10 k last")))
    card = page.locator("#explanations section").first.inner_text()
    assert "… and 1 more overwritten sibling" in card
    assert "v4, v3, v2, v1, and 1 more." in card
    assert texts(page, "#explanations > p") == ["… and 6 more earlier cards"]  # of 6 puts and 8 exchanges


def check_long_values(page: Any, play: PlayProcess) -> None:
    exact, longer = "a  " + "b" * 97, "c" * 101
    entries = play.do(f"put 10 a {exact}", f"put 10 k {longer}", "get 10 k", "printStore 0")
    shown(page, len(entries))
    marked = f"{longer[:100]}… (101 characters)"
    assert page.locator("#lines .output").all_inner_texts() == [f"k:{marked}", f"a:{exact}", f"k:{marked}"]
    assert page.locator(f'#stores .swatch[title="{marked}"]').count() == 1
    assert entries[-2]["answer"] == longer[:100]  # for programs, the field has only data


def check_rivals_include_old_writes(page: Any, play: PlayProcess) -> None:
    page.click("#clocks")
    entries = play.do(*["#"] * 30, *(f"put 10 j v{number}" for number in range(15)), "put 11 j other")
    shown(page, len(entries))  # so many lines are not animated
    assert texts(page, "#writes td.remark")[-2:] == ["other", "15 writes"]


def check_folded_lines(page: Any, play: PlayProcess) -> None:
    shown(page, len(play.do(*(f"killServer {one}" for one in range(30, 39)))))
    assert texts(page, "#lines code")[-1] == "killServer 30, 31, 32, 5 more, 38"


def test_omissions_are_marked(page: Any, play: PlayProcess) -> None:
    check_many_siblings(page, play)
    check_long_values(page, play)
    check_rivals_include_old_writes(page, play)
    check_folded_lines(page, play)
