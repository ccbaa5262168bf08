"""Save runs its file, and names each output that differs from the page's. test_page_gossip.py tests the buttons."""

import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPException
from pathlib import Path
from typing import Any

import pytest
from support.errors import not_running
from support.generated_lessons import generated_lesson
from support.playing import INITIAL_LINES, SLOW_PUT, PlayProcess, played

from base.system.process_table import children
from daadkvs import DaadkvsError
from scripts.dev.driver import processes, run, run_directory, wait_until
from tools.play.answers import LessonVersion
from tools.play.entries import DONE, WAITING
from tools.play.lessons import HEADER, SAVE_NOTE, catalogue, is_command
from tools.play.line_queue import ScriptLine
from tools.play.outline import read_outline
from tools.play.saved_script import compose
from tools.play.scratch_clusters import ScratchClusters

pytestmark = pytest.mark.long

PAIR = ("joinServer 0", "joinServer 1", "joinClient 10 0", "joinClient 11 1")
NO_LESSON = LessonVersion()


def line(text: str, pulls: list[tuple[int, int]] | None = None, **fields: Any) -> Any:
    """Return an entry as the page has it."""
    entry = ScriptLine(text, memory={"pulls": pulls} if pulls else None).new_entry()
    return {**entry, "state": DONE, **fields}


def save(*entries: Any) -> Any:
    with closing(ScratchClusters()) as clusters:
        return compose([*map(line, PAIR), *entries], NO_LESSON, HEADER, clusters.execute)


def test_difference_is_named_at_its_line() -> None:
    saved = save(
        line(f"{SAVE_NOTE}gave something else in an earlier Save"),
        line("shapeConnection 10 0 60s"),
        line("put 10 k a\x1b\u2028b", [(0, 1), (0, 7)]),
        line("get 11 k", key="k", answer="ERR_KEY"),
        line("get 11 j", key="j", answer="ERR_KEY"),
        line("printStore 7", store=[]),
        line("printStore 1", [(1, 0)], state=WAITING),
    )
    answer, error = "“k:a\\x1b\\u2028b”", f"“error: {not_running('server 7')}”"
    assert saved["text"].split("\n") == [
        HEADER,
        *PAIR,
        "shapeConnection 10 0 60s",
        "put 10 k a\x1b\u2028b",
        "gossip 0 1",
        f"#> Save: the next command gave “k:ERR_KEY” on the page, but gives {answer} in this file",
        "get 11 k",
        "get 11 j",
        f"#> Save: the next command gave no output on the page, but gives {error} in this file",
        "printStore 7",
        "printStore 1",
        "",
    ]
    assert saved["differences"] == [
        {"line": 8, "file_line": 10, "shown": "“k:ERR_KEY”", "printed": answer},
        {"line": 10, "file_line": 13, "shown": "no output", "printed": error},
    ]
    assert (saved["failure"], saved["unfinished"]) == ("", None)


def test_long_stores_are_quoted_from_their_difference() -> None:
    store = [[f"key{number}", "value"] for number in range(10, 30)]
    puts = [line(f"put 10 {key} {value}") for key, value in store]
    (difference,) = save(*puts, line("printStore 0", store=[*store[:-1], ["key29", "other"]]))["differences"]
    assert (difference["shown"], difference["printed"]) == ("“…, key29:other”", "“…, key29:value”")


def test_long_values_are_compared_in_full() -> None:
    with closing(ScratchClusters()) as clusters:
        *_, put, get = clusters.execute([*PAIR, f"put 10 k {'v' * 200}a", "get 10 k"])
    for end, count in (("a", 0), ("b", 1)):
        saved = save(line(f"put 10 k {'v' * 200}{end}", **put), line("get 10 k", **get))
        assert len(saved["differences"]) == count


def test_comments_leave_a_lesson_as_it_is() -> None:
    def pages(lines: list[str]) -> list[object]:
        outline = read_outline(lines)
        steps = [(step["question"], len(step["commands"]), step["answer"]) for step in outline["steps"]]
        return [steps, [reason for _, reason in outline["problems"]]]

    for lines in [*map(generated_lesson, range(50)), *(lesson.lines for lesson in catalogue().values())]:
        noted = []
        for text in lines:
            noted += [f"{SAVE_NOTE}gave “k:Answer: no”", text] if is_command(text) else [text]
        assert pages(noted) == pages(lines)


def test_failed_check_still_gives_the_file() -> None:
    clusters = ScratchClusters()
    clusters.close()
    saved = compose([*map(line, PAIR), line("put 10 k a", [(0, 1)])], NO_LESSON, HEADER, clusters.execute)
    assert saved["text"].splitlines() == [HEADER, *PAIR, "put 10 k a", "gossip 0 1"]
    assert saved["failure"] == "play is stopping"


def test_file_with_a_shaped_link_says_to_run_without_gossip(play: PlayProcess) -> None:
    """A shaped link makes the master start gossip, although the page had none."""
    for lines, header in ((PAIR, []), ((*PAIR, "SHAPECONNECTION 11 1 1ms"), play.lines()[:1])):
        play.post("write", text="\n".join(lines))
        assert play.save()["text"].splitlines() == [*header, *lines]
        assert play.post("news", seen=0)["header"] == "".join(header)  # for a Save that can't reach the server


def test_death_during_the_check_fails_it() -> None:
    """A process that dies while it starts is started again, so the kill waits for a client that joins later."""
    lines = ["joinServer 0", "joinServer 4", "stabilize", "joinClient 10 0", *["gossip 4 0"] * 3000]

    def running() -> dict[str, int]:
        folders = filter(None, map(run_directory, children(os.getpid())))
        return {name: pid for folder in folders for name, pid in processes(folder).items()}

    with ThreadPoolExecutor() as pool, closing(ScratchClusters()) as clusters:
        check = pool.submit(clusters.execute, lines)
        wait_until(lambda: "client 10" in running(), "the client")
        os.kill(running()["server 4"], signal.SIGKILL)
        with pytest.raises(DaadkvsError, match="server 4"):
            check.result()


def test_save_waits_for_a_replay_and_keeps_the_cluster(tmp_path: Path) -> None:
    """The replay takes longer than Save waits for a new command."""
    with played(tmp_path, "--gossip-interval=0.02") as play:
        play.do("put 10 k a", "stabilize", "get 11 k")
        *setup, put, stabilize, get = play.lines()
        play.post("write", text="\n".join([*setup, "shapeConnection 10 0 2s", put, stabilize, "put 11 k b", get]))
        generation = play.post("news", seen=0)["generation"]
        saved = play.save()
        assert (saved["differences"], saved["unfinished"], saved["failure"]) == ([], None, "")
        assert play.executed()[-1]["answer"] == "b"
        assert play.post("news", seen=0)["generation"] == generation
    result = run(saved["text"].replace(" 2s", " 0s"), "--gossip-interval", "0")
    assert (result.stdout, result.errors) == (b"k:b\n", [])


def test_slow_command_is_saved_unchecked(play: PlayProcess) -> None:
    play.start(*SLOW_PUT)
    saved = play.save()
    assert (saved["text"].splitlines(), saved["unfinished"]) == (play.lines(), INITIAL_LINES + 2)


def test_only_the_saved_edition_counts_as_saved(play: PlayProcess) -> None:
    play.do("put 10 k a")
    token, saved = play.post("news", seen=0)["token"], play.save()
    play.do("put 10 k b")
    play.post("saved", edition=saved["edition"])
    assert play.post("news", seen=0)["unsaved"]
    play.post("new")
    assert "another script" in play.post("save", token=token)["refused"]


def test_signal_stops_the_scratch_cluster(tmp_path: Path) -> None:
    def save_until_stopped() -> None:
        with suppress(OSError, HTTPException):
            play.save()

    with played(tmp_path) as play:
        play.do(*["killServer 0", "joinServer 0"] * 15)
        live = len([*tmp_path.iterdir()])
        saving = threading.Thread(target=save_until_stopped)
        saving.start()
        wait_until(lambda: len([*tmp_path.iterdir()]) > live, "the check")
        play.process.send_signal(signal.SIGTERM)
        play.process.wait()
        assert [*tmp_path.iterdir()] == []
        saving.join()
