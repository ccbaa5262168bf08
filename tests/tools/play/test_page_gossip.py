"""What the page does with remembered gossip, and says about a replay."""

import os
import signal
from pathlib import Path
from typing import Any

from support.play_page import choose_file, edit, enter, expect, shown, texts
from support.playing import PlayProcess

from scripts.dev.driver import processes, run

SAVED_TEXT = """(button) => new Promise((resolve) => {
    const create = URL.createObjectURL;
    URL.createObjectURL = (blob) => (resolve(blob.text()), create(blob));
    document.querySelector(button ?? "#save").click();
})"""
"""Presses Save or another button, and returns the file. Firefox doesn't report its downloads."""


def test_saved_script_prints_what_the_page_showed(page: Any, play: PlayProcess, tmp_path: Path) -> None:
    """The script has no header of its own, and a comment follows the put."""
    lines = [
        "joinServer 0",
        "joinServer 1",
        "joinClient 10 0",
        "joinClient 11 1",
        "get 11 k",
        "put 10 k gold",
        "# wait",
    ]
    play.post("gossip", on=True)
    play.post("write", text="\n".join(lines))
    expect(page, "#sentence", "Every server has “gold”")
    enter(page, "killServer 0", "get 11 k", "# mistake")
    shown(page, len(lines) + 3)
    page.click("#undo")
    shown(page, len(lines) + 2)
    assert texts(page, "#lines .answer") == ["k:ERR_KEY", "k:gold"]
    assert page.is_hidden("#notice") and "gossip" not in page.inner_text("#lines")

    header, *saved = (text := page.evaluate(SAVED_TEXT)).splitlines()
    assert "--gossip-interval 0" in header
    assert saved == [*lines[:-1], "gossip 0 1", "# wait", "killServer 0", "get 11 k"]
    assert run(text, "--gossip-interval", "0").stdout == b"k:ERR_KEY\nk:gold\n"

    (tmp_path / "script.txt").write_text(text)
    page.click("#open")
    choose_file(page, tmp_path / "script.txt")
    shown(page, 1 + len(saved))
    assert texts(page, "#lines .answer") == ["k:ERR_KEY", "k:gold"]
    assert page.evaluate(SAVED_TEXT) == text


def test_notice_names_the_line_and_both_answers(page: Any, play: PlayProcess) -> None:
    shown(page, len(play.do("put 10 k red", "get 10 k", "printStore 0", "get 10 j")))
    edit(page, "put 10 k red", "# removed")
    expect(page, "#notice", "changed line 10 from k:red to k:ERR_KEY; line 11 from k:red to (empty).")
    assert texts(page, "#lines .output.faint") == ["before the replay: k:red", "(empty)", "before the replay: k:red"]
    page.reload()  # the notice stays
    page.click("#notice button:text('OK')")
    page.locator("#notice").wait_for(state="hidden")


def test_script_is_saved_without_the_server(page: Any, play: PlayProcess) -> None:
    for script in ("new", "lesson"):  # a lesson's file has notes
        if script == "lesson":
            play.post("lesson", name="first-steps")
            page.reload()
        shown(page, len(play.do("put 10 k red")))
        page.evaluate("() => { window.fetch = () => Promise.reject(new TypeError()); }")
        assert page.evaluate(SAVED_TEXT) == play.save()["text"], script
        expect(page, "#notice", "could not be checked: no connection")


def test_warning_of_save_stays_until_it_is_dismissed_or_outdated(page: Any, play: PlayProcess) -> None:
    os.kill(processes(play.cluster())["server 2"], signal.SIGKILL)
    shown(page, len(play.do("put 10 k red", "stabilize", "printStore 2")))
    warning = "line 11 (line 12 of the file) gives “k:red” instead of “error: server 2 is not running”"
    page.click("#lines :text('k red')")
    assert page.evaluate(SAVED_TEXT).splitlines()[10].startswith("#> Save: ")
    expect(page, "#notice", warning)
    page.click("#notice button:text('OK')")
    page.locator("#notice p", has_text="Saved").wait_for(state="hidden")

    page.keyboard.press("Escape")
    shown(page, len(play.do("# unsaved")))
    page.click("#open")
    page.click("dialog button:text('New script')")
    expect(page, "dialog", "Save your script first?")
    assert page.evaluate(SAVED_TEXT, "dialog .main").endswith("printStore 2\n# unsaved\n")
    expect(page, "dialog", warning)
    page.click("dialog button:text('Cancel')")
    shown(page, len(play.do("put 10 k new")))
    page.reload()
    expect(page, "#notice", warning)
    page.click("#undo")  # the replay has no external kill
    page.locator("#notice p", has_text="Saved").wait_for(state="hidden")
