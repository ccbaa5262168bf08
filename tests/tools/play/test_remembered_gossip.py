"""A replay repeats what background gossip did, or names the answers that it has changed."""

import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Any

import pytest
from support.errors import not_running
from support.play_requests import running_page
from support.playing import INITIAL_LINES, PlayProcess, played

from base.diagnostics import tracing
from daadkvs import Run
from scripts.dev.driver import processes, wait_until
from tools.play.entries import DONE
from tools.play.lessons import SAVE_NOTE

pytestmark = pytest.mark.long

Entries = list[dict[str, Any]]

PAIR = ("joinServer 0", "joinServer 1", "joinClient 10 0", "joinClient 11 1")
SERVERS, CLIENTS = range(4), (10, 11, 12)


@pytest.fixture
def play(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PlayProcess]:
    """Start play with a new script and fast gossip."""
    with played(tmp_path_factory.mktemp("play"), "--gossip-interval=0.02") as process:
        process.until_done()
        yield process


def act(play: PlayProcess, path: str, **fields: Any) -> Entries:
    assert play.post(path, **fields) == {}
    return play.until_done()


def write(play: PlayProcess, *lines: str) -> Entries:
    return act(play, "write", text="\n".join(lines))


def watch(play: PlayProcess, pulls: int) -> Entries:
    """Wait for updates as the page does, until play remembers this many pulls."""
    while True:
        update = play.post("news", seen=0)
        entries = [*update["entries"].values()]
        if len(pulls_of(entries)) >= pulls and all(entry["state"] == DONE for entry in entries):
            return entries
        assert play.post("news", seen=update["revision"], wait=True)["revision"] > update["revision"], "no gossip"


def spread(play: PlayProcess) -> Entries:
    """Have client 11 read a value that only gossip can have brought, and whose origin is then dead."""
    play.do("put 10 k gold")
    watch(play, 4)
    return play.do("killServer 0", "get 11 k")


def await_event(play: PlayProcess, server: int, kind: str, **details: Any) -> None:
    def has_happened() -> bool:
        events = tracing.read(play.cluster() / "record" / f"server-{server}.trace")
        return any(event.name == kind and details.items() <= event.details.items() for event in events)

    wait_until(has_happened, kind)


def pulls_of(entries: Entries) -> list[list[int]]:
    return [pull for entry in entries for pull in entry["memory"].get("pulls", ())]


def answers(entries: Entries) -> list[str]:
    return [entry["answer"] for entry in entries if "answer" in entry]


def changed(entries: Entries) -> dict[int, Any]:
    return {line: entry["memory"]["earlier"] for line, entry in enumerate(entries, 1) if "earlier" in entry["memory"]}


def why(entry: dict[str, Any]) -> str:
    return " ".join(entry.get("why") or entry["changes"][0]["why"])


def outputs(entries: Entries) -> list[dict[str, Any]]:
    return [{name: entry[name] for name in ("answer", "store", "error") if name in entry} for entry in entries]


def assert_differences_are_named(saved: dict[str, Any], live: Entries) -> None:
    """Run a saved file as it is, with its slow links. It must differ from the page in exactly the named lines."""
    with Run(gossip_interval=0, trace=False) as cluster:
        answers_of_file = cluster.script(saved["text"], check=False)
    lines = saved["text"].splitlines()
    commands = [(number, entry) for number, entry in enumerate(live, 1) if entry["type"] != "skipped"]
    different = []
    for answer in answers_of_file:
        if lines[answer.line - 1].startswith("gossip"):  # a remembered pull; the user's are written in capitals
            assert answer.type == "ok"
            continue
        number, entry = commands.pop(0)
        store = dict(entry["store"]) if "store" in entry else None
        if (answer.value or answer.error, answer.store) != (entry.get("answer", entry.get("error")), store):
            different.append((number, answer.line))
    assert not commands
    assert [(one["line"], one["file_line"]) for one in saved["differences"]] == different
    assert [number + 1 for number, line in enumerate(lines, 1) if line.startswith(SAVE_NOTE)] == [
        file_line for _, file_line in different
    ]


def random_line(rng: Random, number: int, has_slow_links: bool) -> str:
    (one, other), client, key = rng.sample(SERVERS, 2), rng.choice(CLIENTS), rng.choice("ab")
    weights = {
        f"put {client} {key} line {number}": 8,
        f"get {client} {key}": 8,
        f"printStore {one}": 3,
        f"breakConnection {one} {other}": 3,
        f"createConnection {one} {other}": 2,
        f"joinClient {client} {one}": 1,
        f"breakConnection {client} {one}": 1,
        f"killServer {one}": 1,
        f"joinServer {one}": 3,
        f"GOSSIP {one} {other}": 1,
        "stabilize": 0.5,
        "# a comment": 1,
        f"shapeConnection {one} {other} 30ms": 4 * has_slow_links,
    }
    return rng.choices([*weights], [*weights.values()])[0]


@pytest.mark.parametrize("seed", range(2))
def test_random_session_is_repeated(seed: int, play: PlayProcess) -> None:
    """A saved file and a replay give the same outputs as the session, except in the lines that they name."""
    rng = Random(seed)
    setup = [f"joinServer {server}" for server in SERVERS] + [f"joinClient {one} {one - 10}" for one in CLIENTS]
    write(play, *setup)
    for number in range(40):
        play.do(random_line(rng, number, has_slow_links=seed % 2 == 1))
        time.sleep(rng.choice([0, 0.02, 0.06]))  # so that the next line comes before, during or after a round of gossip
    play.do(*(f"killServer {one}" for one in SERVERS))  # this ends all gossip; each server then shows what it had
    live = play.do(*(f"{name} {one}" for one in SERVERS for name in ("joinServer", "printStore", "killServer")))
    assert pulls_of(live)
    saved = play.save()
    assert_differences_are_named(saved, live)

    play.do("# to be undone")
    replayed = act(play, "undo")
    for old, new in zip(live, replayed, strict=True):
        assert all(pull in pulls_of([old]) for pull in pulls_of([new]))
    before, after = outputs(live), outputs(replayed)
    assert changed(replayed) == {line: old for line, old in enumerate(before, 1) if old != after[line - 1]}
    assert [*changed(replayed)] == [difference["line"] for difference in saved["differences"]]

    cut = rng.randrange(len(setup), len(live))
    assert outputs(play.do("printStore 0", after=cut))[:cut] == after[:cut]
    assert outputs(act(play, "undo")) == after


def test_replay_keeps_answers_and_lets_gossip_continue(play: PlayProcess) -> None:
    live = spread(play)
    assert answers(play.do("get 11 k", "get 11 j", after=len(live) - 1)) == ["gold", "ERR_KEY"]
    for path, expected in (("undo", ["gold"]), ("undo", []), ("redo", ["gold"])):
        entries = act(play, path)
        assert (answers(entries), changed(entries), len(pulls_of(entries))) == (expected, {}, 4)
    assert play.lines() == [entry["text"] for entry in live]
    play.do("put 11 j new")
    watch(play, 4 + 3)


def test_redo_ignores_the_gossip_since_undo(tmp_path: Path) -> None:
    """The get follows the put at once, and gossip crosses the link only after Undo."""
    with played(tmp_path, "--gossip-interval=0.02") as play:
        write(play, *PAIR, "breakConnection 0 1", "shapeConnection 0 1 300ms", "put 10 k a")
        play.post("gossip", on=False)
        play.do("createConnection 0 1")
        assert answers(play.do("get 11 k")) == ["ERR_KEY"]
        play.post("gossip", on=True)
        play.post("undo")
        watch(play, 1)
        assert answers(act(play, "redo")) == ["ERR_KEY"]


def test_edits_and_the_switch_keep_the_pulls(play: PlayProcess) -> None:
    *setup, put, kill, get = [entry["text"] for entry in spread(play)]
    for lines in (["# new", put, "# comments", kill, get], ["get 11 k", put, "printStore 4", kill, get]):
        entries = write(play, *setup, *lines)
        assert (answers(entries)[-1], changed(entries)) == ("gold", {})
    for on in (False, True, False):
        entries = act(play, "gossip", on=on)
        assert (answers(entries), changed(entries)) == (["ERR_KEY", "gold"], {})
    assert "gossip was off" in why(play.do("put 11 j stays", "joinClient 12 4", "get 12 j")[-1])

    entries = write(play, *setup, "# the put has changed", "put 10 k tin", kill, get)
    assert (answers(entries), changed(entries)) == (["tin"], {len(entries): {"answer": "gold"}})
    entries = write(play, *setup, "put 10 k tin", "breakConnection 0 3", kill, get)
    assert (answers(entries), changed(entries)) == (["tin"], {})


def test_switching_gossip_off_returns_a_lesson_to_its_own_run(play: PlayProcess) -> None:
    write(play, *PAIR, "put 10 k a", "# Answer: a")
    watch(play, 1)
    play.do("get 11 k")
    entries = act(play, "gossip", on=False)
    assert (answers(entries), changed(entries)) == (["ERR_KEY"], {len(entries): {"answer": "a"}})


def test_script_that_becomes_a_lesson_keeps_its_pulls_as_lines() -> None:
    with running_page(gossip=True) as page:
        page.write([*PAIR, "put 10 k a"])
        page.until_done(pulls=1)
        page.type("get 11 k")
        page.until_done()
        page.post("gossip", on=False)
        page.write([*page.lines(), "# Answer: a"])
        assert page.save().splitlines()[-4:] == ["put 10 k a", "gossip 0 1", "get 11 k", "# Answer: a"]
        page.go_on()
        assert (answers(page.until_done()), changed(page.entries()), page.warnings()) == (["a"], {}, ".")

        page.post("undo")
        page.write([*PAIR, "put 10 k b", "get 11 k", "# Answer: b"])
        page.go_on()
        assert (answers(page.until_done()), changed(page.entries())) == (["ERR_KEY"], {6: {"answer": "a"}})


@pytest.mark.parametrize("field", ["after", "back_to"])
def test_command_at_an_earlier_line_follows_only_the_pulls_that_were_shown(field: str) -> None:
    with running_page(gossip=True) as page:
        page.write([*PAIR, "put 10 k a"])
        page.until_done(pulls=1)
        page.type("# a comment", "get 11 j")
        page.until_done()
        page.post("gossip", on=False)
        for shown, expected in (([], "ERR_KEY"), ([["0", "1"]], "a"), (None, "a")):
            page.post("do", lines=["get 11 k"], shown_pulls=shown, **{field: len(PAIR) + 2})
            assert answers(page.until_done()) == [expected]
            page.post("undo")


def test_pulls_change_no_explanation_or_line_number(play: PlayProcess) -> None:
    play.do(*(f"breakConnection {one} {other}" for one in (0, 1) for other in (2, 3, 4)), "put 11 j line 12")
    watch(play, 2)
    play.do("put 10 k line 17")
    watch(play, 3)
    live = play.do("joinClient 12 4", "get 12 j", "killServer 0", "killServer 1", "get 11 k", "killServer 7")
    assert "depends on timing" in why(live[-5])
    assert "Server 1 had that put, but had been killed (line 20)" in why(live[-2])
    play.do("# to be undone")
    replayed = act(play, "undo")
    assert [why(replayed[index]) for index in (-5, -2)] == [why(live[index]) for index in (-5, -2)]
    lines = tracing.read(play.cluster() / "record" / "master.trace")
    assert [event.details["line"] for event in lines if event.name == "command"] == [*range(2, len(live) + 1)]


def test_pulls_of_commands_are_not_remembered(tmp_path: Path) -> None:
    with played(tmp_path, "--gossip-interval=600") as play:
        entries = play.do("put 10 k a", "gossip 0 3", "get 11 k", "put 11 k b", "stabilize", "get 10 k")
        assert (answers(entries), pulls_of(entries)) == (["a", "b"], [])


def overtake_pull(play: PlayProcess, *lines: str) -> Entries:
    """Execute lines while server 0's answer with k = a is on its way to server 1, and wait until it has arrived."""
    for delay in ("500ms", "2s", "8s"):  # a busy machine may miss the moment
        act(play, "new")
        write(play, *PAIR, "breakConnection 0 1", f"shapeConnection 0 1 {delay}", "put 10 k a", "createConnection 0 1")
        await_event(play, 1, "delayed", way="answer")
        if not pulls_of(entries := play.do(*lines)):
            watch(play, 1)
            return entries
    raise AssertionError("the pull was always faster")


def test_pull_belongs_before_its_source_has_learnt_more(play: PlayProcess) -> None:
    overtake_pull(play, "put 10 k b")
    live = play.do("get 11 k", "breakConnection 0 1")
    play.do("# to be undone")
    assert answers(act(play, "undo")) == answers(live)
    assert not any(event.name == "delayed" for event in tracing.read(play.cluster() / "record" / "server-1.trace"))
    play.do("createConnection 0 1")
    await_event(play, 1, "delayed")  # the link is slow again


def test_overtaken_pull_is_reported(play: PlayProcess) -> None:
    """Server 1 gets the first value after the second put and a get, which no `gossip` line can repeat."""
    live = overtake_pull(play, "put 10 k b", "get 11 k")
    (difference,) = play.save()["differences"]
    assert (difference["line"], difference["shown"], difference["printed"]) == (len(live), "“k:ERR_KEY”", "“k:a”")
    play.do("# to be undone")
    entries = act(play, "undo")
    assert (answers(entries), changed(entries)) == (["a"], {len(live): {"answer": "ERR_KEY"}})
    assert changed(act(play, "redo")) == changed(entries)
    assert not changed(act(play, "acknowledge"))


def test_replay_without_an_external_kill_is_reported(play: PlayProcess) -> None:
    os.kill(processes(play.cluster())["server 2"], signal.SIGKILL)
    play.do("stabilize", "printStore 2", "# to be undone")
    assert changed(play.do(after=INITIAL_LINES + 2)) == {INITIAL_LINES + 2: {"error": not_running("server 2")}}


def test_gossip_waits_for_a_saved_script(tmp_path: Path) -> None:
    """The put's reply takes many gossip intervals."""
    lines = ["# Made with daadkvs play", *PAIR, "shapeConnection 10 0 200ms", "put 10 k a", "get 11 k"]
    (tmp_path / "saved").write_text("\n".join(lines))
    (tmp_path / "run").mkdir()
    with played(tmp_path / "run", "--gossip-interval=0.001", str(tmp_path / "saved")) as play:
        assert answers(watch(play, 1)) == ["ERR_KEY"]


def test_switch_changes_no_earlier_reason(tmp_path: Path) -> None:
    def reasons(entries: Entries) -> list[str]:
        return [why(entry) for entry in entries if "answer" in entry]

    with played(tmp_path, "--gossip-interval=600") as play:
        play.until_done()
        act(play, "gossip", on=False)
        gets = ("get 11 k", "get 10 k")  # a stale read, and an ERR_DEP
        without = reasons(play.do("put 10 k a", "joinClient 10 3", "breakConnection 10 0", "killServer 4", *gets))
        assert ["gossip was off" in reason for reason in without] == [True, True]
        assert reasons(act(play, "gossip", on=True)) == without
        both = reasons(play.do(*gets))
        assert ["had not yet caught up" in reason for reason in both] == [False, False, True, True]
        for on in (False, True):
            assert reasons(act(play, "gossip", on=on)) == both
            assert reasons(write(play, *play.lines()[:-1], "# an edit", gets[-1])) == both
