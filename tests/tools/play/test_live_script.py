"""Executing, editing and replaying the script behind the page."""

import os
import signal

import pytest
from support.errors import not_running
from support.playing import INITIAL_LINES, PlayProcess

from scripts.dev.driver import processes, run
from tools.play.undo_stack import MAX_UNDO


def test_master_prints_the_same(play: PlayProcess) -> None:
    play.do("put 10 colour red", "stabilize", "breakConnection 0 3", "put 10 colour blue", "joinClient 10 3")
    entries = play.do("breakConnection 10 0", "get 10 colour", "get 10 shape", "printStore 0", "killServer 7", "# note")
    assert "colour = blue in line 12" in entries[14]["why"][0]
    assert entries[17]["error"] == not_running("server 7")
    output = [f"{entry['key']}:{entry['answer']}" for entry in entries if "answer" in entry]
    output += [f"{key}:{value}" for entry in entries for key, value in entry.get("store", ())]
    result = run("".join(f"{entry['text']}\n" for entry in entries), "--gossip-interval", "0")
    assert result.stdout.decode().splitlines() == output == ["colour:ERR_DEP", "shape:ERR_KEY", "colour:blue"]
    assert result.errors == ["error: line 18: killServer: " + not_running("server 7")]


@pytest.mark.long
def test_replay_keeps_versions_and_clocks(play: PlayProcess) -> None:
    restart = ["killServer 0", "joinServer 0"]
    *kept, _ = play.do("put 10 k red", "", "killServer 9", *restart, *restart, "put 10 k blue", "put 10 k dropped")
    *replayed, get = play.do("get 10 k", after=len(kept))
    assert replayed == kept
    assert get["answer"] == "blue"
    (change,) = get["changes"]
    assert change.keys() == {"seen", "why"}
    assert change["seen"] == {"10": {"k": {"version": len(kept), "clock": {"0.0": 1, "0.2": 1}}}}
    update = play.post("news", seen=0)
    assert (update["generation"], update["replayed"]) == (2, len(kept))


@pytest.mark.long
def test_script_is_cut_during_a_replay(play: PlayProcess) -> None:
    """The page waits for the kept lines, so there must never be more of them than will run."""
    play.do("put 10 k red", "put 10 k blue")
    play.post("gossip", on=True)
    play.post("go-back", lines=INITIAL_LINES)
    assert len(play.until_done()) == play.post("news", seen=0)["replayed"] == INITIAL_LINES


@pytest.mark.long
def test_replay_forgets_external_kill(play: PlayProcess) -> None:
    before = play.until_done()
    os.kill(processes(play.cluster())["server 2"], signal.SIGKILL)
    assert play.do("printStore 2", "stabilize")[-2]["error"] == not_running("server 2")
    *replayed, store = play.do(after=INITIAL_LINES + 1)
    assert [entry["changes"] for entry in replayed] == [entry["changes"] for entry in before]
    assert store["store"] == []


@pytest.mark.long
def test_undo_and_redo_reach_every_change(play: PlayProcess) -> None:
    def version() -> tuple[object, ...]:
        done = [(entry["text"], entry["in_lesson"], entry.get("answer")) for entry in play.until_done()]
        update = play.post("news", seen=0)
        return done, play.lines(), update["title"], update["unsaved"]

    versions = [version()]
    play.request("POST", "/open?mine.txt", b"joinServer 0\njoinClient 10 0\n", Daadkvs_Secret=play.secret)
    for path, fields in (
        ("do", {"lines": ["put 10 k a", "put 10 k b"]}),
        ("do", {"lines": ["get 10 k"], "after": 3}),
        ("write", {"text": "joinServer 1\n"}),
        ("exercise", {"name": "4-revival", "number": 0}),
        ("solution", {}),
        ("lesson", {"name": "first-steps"}),
        ("do", {"lines": ["stabilize"], "back_to": 0}),
    ):
        versions.append(version())
        assert play.post(path, **fields) == {}
    versions.append(version())
    for path, expected in (("undo", [*versions[-2::-1], versions[0]]), ("redo", [*versions[1:], versions[-1]])):
        for one in expected:
            play.post(path)
            assert version() == one


@pytest.mark.long
def test_undo_is_bounded_and_a_change_ends_redo(play: PlayProcess) -> None:
    for _ in range(MAX_UNDO + 1):
        play.post("do", lines=["# note"])
    for _ in range(MAX_UNDO + 1):
        play.post("undo")
    assert play.lines()[INITIAL_LINES:] == ["# note"]
    play.do("# other")
    play.post("redo")
    assert play.lines()[INITIAL_LINES:] == ["# note", "# other"]


@pytest.mark.long
def test_gossip_is_no_change_of_the_script(play: PlayProcess) -> None:
    play.do("# note")
    play.post("gossip", on=True)
    play.post("undo")
    assert play.post("news", seen=0)["gossip"] and "# note" not in play.lines()


@pytest.mark.long
def test_every_line_ending_splits_pastes_and_edits(play: PlayProcess) -> None:
    text, lines = "# one\r# two\r\n# three\x0b3\n# four\r", ["# one", "# two", "# three\x0b3", "# four"]
    play.do(text)
    assert play.lines()[INITIAL_LINES:] == lines
    play.post("write", text=text)
    assert play.lines() == lines


@pytest.mark.long
def test_json_commands_are_not_script_commands(play: PlayProcess) -> None:
    play.post("write", text='joinServer 0\nsnapshot 0\n{"f": "stabilize"}\njoinClient 1 0\nput 1 k v\n')
    entries = play.until_done()
    assert [entry["type"] for entry in entries] == ["ok", "error", "error", "ok", "ok"]
    assert entries[-1]["version"] == 5


@pytest.mark.long
def test_commands_of_the_terminal_name_the_pages_own_controls(play: PlayProcess) -> None:
    for line, hint in (("report x.html", "press Report"), ("RESET", "New script"), ("quit", "only in the terminal")):
        assert hint in play.post("do", lines=[line])["refused"]
