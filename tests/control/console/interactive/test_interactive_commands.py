"""The interactive commands `why`, `run`, `step`, `report` and `reset`."""

import fcntl
import os
import re
import shutil
import signal
import subprocess
import sys
import termios
import threading
from pathlib import Path

import pytest
from support import tiers
from support.local_ssh import path_with_local_ssh
from support.pages import data_of
from support.terminal import (
    CTRL_C,
    CTRL_D,
    DUMB,
    PROMPT,
    XTERM,
    Terminal,
    both_terminals,
    either_terminal,
    freeze,
    sentences,
)

from base.diagnostics.tracing import read_run
from base.system.process_table import children, descriptors, threads
from checking.history.verdict import check
from scripts.dev.driver import command, processes, run, wait_until
from tools.report.builder import build_timeline

pytestmark = pytest.mark.long

STEP_QUESTION = "s: status, w: why, Enter runs it, Esc pauses"
HELD = "(gossip is held until the script ends; resumeGossip starts it)"
PAUSED = "(paused before line {}; step or run without a FILE continues)"
RESET_NOTICE = "(the cluster has been reset)"
ESCAPE, ARROW = "\x1b", "\x1b[A"

STALE_SETUP = (
    "joinServer 0",
    "joinServer 1",
    "joinClient 5 0",
    "put 5 colour red",
    "stabilize",
    "breakConnection 0 1",
    "put 5 colour blue",
    "createConnection 5 1",
    "breakConnection 5 0",
)
"""After these, client 5 gets ERR_DEP."""


def move_to_stale_server(terminal: Terminal) -> None:
    for line in STALE_SETUP:
        assert terminal.do(line) == []


def write_script(home: Path, text: str) -> str:
    """Write a script and return its name."""
    (home / "a script.txt").write_text(text)
    return "~/a script.txt"


@either_terminal
def test_why_matches_report(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, "--gossip-interval", "0", "--trace", str(tmp_path / "trace"), term=term) as terminal:
        assert terminal.do("why") == ["(no get to explain yet)"]
        move_to_stale_server(terminal)
        assert terminal.do("get 5 colour") == ["colour:ERR_DEP"]
        assert terminal.do("createConnection 0 1") == terminal.do("stabilize") == []
        shown = terminal.do("why")
        assert shown[0] == "line 11: get 5 colour returned ERR_DEP.", "the first line was why itself"
        assert "written by client 5 in line 5" in " ".join(sentences(shown)), "the state at the time of the get"
        assert terminal.do("why 11") == shown
        assert terminal.do("why 7") == ["(no get to explain in line 7; ERR_DEP was returned in line 11)"]
        assert terminal.do("why x") == ["error: why: not a line number: x"]
        assert terminal.do("why 1 2") == ["error: why: wrong number of arguments; usage: why [LINE]"]
    timeline = build_timeline(read_run(tmp_path / "trace"))
    (expected,) = [operation.why for operation in timeline.operations if operation.outcome == "ERR_DEP"]
    assert sentences(shown) == expected


def test_why_after_successful_get(tmp_path: Path) -> None:
    with Terminal(tmp_path, "--gossip-interval", "0") as terminal:
        move_to_stale_server(terminal)
        assert terminal.do("get 5 colour") == ["colour:ERR_DEP"]
        assert terminal.do("createConnection 5 0") == []
        assert terminal.do("get 5 colour") == ["colour:blue"]
        shown = terminal.do("why")
        assert shown[0] == "line 12: get 5 colour returned blue."
        assert "line 7" in " ".join(sentences(shown))
        assert terminal.do("get 5 shape") == ["shape:ERR_KEY"]
        assert terminal.do("why")[0] == "line 14: get 5 shape returned ERR_KEY."
        assert terminal.do("why 10")[0] == "line 10: get 5 colour returned ERR_DEP."


def test_why_with_unresponsive_server(tmp_path: Path) -> None:
    with Terminal(tmp_path, "--gossip-interval", "0") as terminal:
        move_to_stale_server(terminal)
        freeze(terminal, "server 0")
        assert terminal.do("get 5 colour") == ["colour:ERR_DEP"]
        assert sentences(terminal.do("why"))[-1] == "Server 0 was unresponsive, and may or may not have had the write."
        assert terminal.do("killServer 0") == []


def test_why_names_another_source(tmp_path: Path) -> None:
    def cited() -> list[str]:
        return re.findall(r"line \d+(?: of ~/\w+|, typed at the prompt)?", " ".join(sentences(terminal.do("why"))))

    (tmp_path / "fill").write_text("joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 tea green\n")
    (tmp_path / "read").write_text("get 5 tea\n")
    with Terminal(tmp_path, "--gossip-interval", "0") as terminal:
        for line in ("run ~/fill", "put 6 tea black", "stabilize", "run ~/read"):
            terminal.do(line)
        assert cited() == ["line 5 of ~/fill", "line 2, typed at the prompt", "line 5 of ~/fill"]
        terminal.do("get 5 tea")
        assert cited() == ["line 1 of ~/read", "line 2", "line 5 of ~/fill"]


@either_terminal
def test_run_shows_numbered_lines(tmp_path: Path, term: str) -> None:
    script = write_script(tmp_path, "# A comment\n\n" + "\n".join(STALE_SETUP) + "\nget 5 colour\nstatus\nget 5 shape")
    with Terminal(tmp_path, "--gossip-interval", "0", term=term) as terminal:
        shown = terminal.do(f"run {script}")
        assert shown[:3] == ["  1 # A comment", "", "  3 > joinServer 0"]
        assert shown[-6:] == [
            " 12 > get 5 colour",
            "colour:ERR_DEP",
            " 13 > status",
            f"error: {script}: line 13: unknown command: status; it works only at the interactive prompt",
            " 14 > get 5 shape",
            "shape:ERR_KEY",
        ]
        assert "wrote colour = blue in line 9" in " ".join(sentences(terminal.do("why 12")))
        (error,) = terminal.do("nonsense")
        assert error == "error: unknown command: nonsense", "the script is at its end"
        assert terminal.do("run") == ["error: run: no script is paused; usage: run FILE"]
        assert terminal.do("run /nope") == ["error: run: /nope: No such file or directory"]
        assert terminal.do("run /tmp") == ["error: run: /tmp: is a directory"]
        os.mkfifo(tmp_path / "pipe")
        assert terminal.do("step ~/pipe") == ["error: step: ~/pipe: is not a regular file"]
        assert terminal.end("exit\r") == 1


def test_run_prints_only_answers(tmp_path: Path) -> None:
    script = write_script(tmp_path, "joinServer 0\njoinClient 5 0\nput 5 k v\n# comment\nget 5 k\nnonsense\n")
    with Terminal(tmp_path, stdout=tmp_path / "out") as terminal:
        terminal.do(f"run {script}")
    assert (tmp_path / "out").read_text() == "k:v\n"


def test_ctrl_c_pauses_run(tmp_path: Path) -> None:
    script = write_script(tmp_path, "get 5 k\nnonsense\nnonsense\n")
    with Terminal(tmp_path, "--timeout", "86400") as terminal:
        for line in ("joinServer 0", "joinClient 5 0", "put 5 k v"):
            assert terminal.do(line) == []
        pid = freeze(terminal, "server 0")
        terminal.type(f"run {script}\r")
        terminal.until_shown("Ctrl-C gives up")
        terminal.type(CTRL_C)
        terminal.until_prompt(5)
        assert terminal.lines[-5:-1] == [
            f"error: {script}: line 1: get: gave up waiting",
            "  2 > nonsense",
            PAUSED.format(2),
            HELD,
        ]
        os.kill(pid, signal.SIGCONT)
        assert terminal.do("get 5 k") == ["k:v"]
        assert [line for line in terminal.do("run") if ">" in line] == ["  2 > nonsense", "  3 > nonsense"]


def test_paused_script_ignores_later_edits(tmp_path: Path) -> None:
    text = "joinServer 0\njoinClient 5 0\nget 5 k\n"
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type(f"step {write_script(tmp_path, text)}\r")
        terminal.until(lambda: terminal.line == STEP_QUESTION, "the question")
        terminal.type(ESCAPE)
        terminal.until_prompt(2)
        write_script(tmp_path, f"# a new comment\n{text}")
        assert terminal.do("run") == ["  1 > joinServer 0", "  2 > joinClient 5 0", "  3 > get 5 k", "k:ERR_KEY"]


def test_script_runs_if_it_cannot_be_copied(tmp_path: Path) -> None:
    script = write_script(tmp_path, "# first\n" + "# Play: show clocks\n" * 10_000 + "# Play: last\n")
    limited = ["sh", "-c", 'ulimit -f 100 && exec "$@"', "sh", *command()]
    with Terminal(tmp_path, program=limited) as terminal:
        assert terminal.do(f"run {script}") == ["  1 # first", "10002 # Play: last"]


def test_long_comments_wrap(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        script = write_script(tmp_path, f"# {'all of this is said ' * (terminal.screen.columns // 20 + 1)}\n")
        first, second = terminal.do(f"run {script}")
        assert first.startswith("  1 # all of this")
        assert second.startswith("    # ")


def test_paused_notice_with_data_dir(tmp_path: Path) -> None:
    script = write_script(tmp_path, "joinServer 0\n")
    with Terminal(tmp_path, "--data-dir", str(tmp_path / "data")) as terminal:
        terminal.do("joinServer 0")
        notice = terminal.do(f"step {script}")
        assert notice[-2] == "(reset keeps their data; to start afresh, exit and use another --data-dir)"
        assert max(map(len, notice)) < 80


@either_terminal
def test_script_with_its_own_servers_starts_paused_among_others(tmp_path: Path, term: str) -> None:
    """Without a reset, the script sees the data of its previous run."""
    script = write_script(tmp_path, "# A comment\njoinServer 0\njoinClient 5 0\nget 5 k\nput 5 k v\n")
    with Terminal(tmp_path, term=term) as terminal:
        first = terminal.do(f"run {script}")
        assert first[-2:] == ["k:ERR_KEY", "  5 > put 5 k v"]
        assert terminal.do(f"step {script}") == [
            "(paused before line 1; this script starts its own servers, but some exist)",
            "(step without a FILE uses the existing servers)",
            "(to start afresh, type reset and then step FILE again)",
            HELD,
        ]
        assert terminal.do("reset") == [RESET_NOTICE]
        assert terminal.do(f"run {script}") == first
        terminal.do(f"run {script}")
        assert terminal.do("run") == [
            *first[:2],
            f"error: {script}: line 2: joinServer: server 0 is already running",
            *first[2:4],
            "k:v",
            first[-1],
        ]


@both_terminals
def test_step_waits_for_enter(tmp_path: Path, term: str) -> None:
    script = write_script(tmp_path, "joinServer 0\n# Play: show clocks\njoinClient 5 0\nget 5 k\nnonsense\n")
    with Terminal(tmp_path, term=term) as terminal:
        terminal.until_prompt()
        terminal.type(f"step {script}\r")
        for number, line in ((1, "joinServer 0"), (3, "joinClient 5 0"), (4, "get 5 k")):
            terminal.until_shown(f"  {number} > {line}")
            terminal.until(lambda: terminal.line == STEP_QUESTION, "the question")
            assert "k:ERR_KEY" not in terminal.lines
            terminal.type("xy" + ARROW + "\r")
        terminal.until_shown("  5 > nonsense")
        assert "k:ERR_KEY" in terminal.lines
        terminal.until(lambda: terminal.line == STEP_QUESTION, "the question")
        terminal.type(ESCAPE)
        terminal.until_prompt(2)
        assert terminal.lines[-3:-1] == [PAUSED.format(5), HELD]
        assert not any("unknown command" in line or "# Play:" in line for line in terminal.lines)
        if term != "dumb":
            assert not any("Enter runs it" in line for line in terminal.lines)
        assert terminal.do("get 5 k") == ["k:ERR_KEY"], "echo is back on"


@tiers.parametrize("term", ci=[XTERM], search=[DUMB])
def test_step_inspect_pause_resume(tmp_path: Path, term: str) -> None:
    script = write_script(tmp_path, "\n".join([*STALE_SETUP, "get 5 colour", "get 5 shape", "printStore 1"]))
    with Terminal(tmp_path, "--gossip-interval", "0", term=term) as terminal:
        terminal.until_prompt()
        terminal.type(f"step {script}\r")
        for number in range(1, len(STALE_SETUP) + 2):
            terminal.until_shown(f"{number:3} > ")
            terminal.until(lambda: terminal.line == STEP_QUESTION, "the question")
            terminal.type("\r")
        terminal.until_shown(" 11 > get 5 shape")
        terminal.type("s")
        terminal.until_shown("partitions: 0 | 1")
        terminal.until(lambda: terminal.line == STEP_QUESTION, "the question again")
        terminal.type("w")
        terminal.until_shown("returned ERR_DEP.")
        terminal.until(lambda: terminal.line == STEP_QUESTION, "the question again")
        terminal.type(ESCAPE)
        terminal.until_prompt(2)
        assert terminal.lines[-2] == PAUSED.format(11)
        assert terminal.do("put 5 shape round") == []
        terminal.type("step\r")
        terminal.until(lambda: terminal.line == STEP_QUESTION, "the question again")
        assert terminal.lines[-2] == " 11 > get 5 shape"
        terminal.type("\r")
        terminal.until_shown("shape:round")
        terminal.type(ESCAPE)
        terminal.until_prompt(4)
        assert terminal.do("run") == [" 12 > printStore 1", "colour:red", "shape:round"]
        assert terminal.do("step") == ["error: step: no script is paused; usage: step FILE"]


@tiers.parametrize(
    ("key", "term"), ci=[(CTRL_C, XTERM), (CTRL_D, DUMB)], search=[(CTRL_C, DUMB), (CTRL_D, XTERM)], ids=repr
)
def test_other_keys_pause_step(tmp_path: Path, key: str, term: str) -> None:
    with Terminal(tmp_path, term=term) as terminal:
        terminal.until_prompt()
        terminal.type(f"step {write_script(tmp_path, 'joinServer 0')}\r")
        terminal.until(lambda: terminal.line == STEP_QUESTION, "the question")
        terminal.type(key)
        terminal.until_prompt(2)
        assert terminal.do("joinServer 0") == [], "it has not been run"


def test_signal_in_step_restores_terminal(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        before = termios.tcgetattr(terminal.fd)[3] | termios.ICANON | termios.ECHO
        terminal.type(f"step {write_script(tmp_path, 'joinServer 0')}\r")
        terminal.until(lambda: terminal.line == STEP_QUESTION, "the question")
        assert not termios.tcgetattr(terminal.fd)[3] & termios.ECHO
        terminal.send_signal(signal.SIGTERM)
        assert terminal.end() == 128 + signal.SIGTERM
        assert termios.tcgetattr(terminal.fd)[3] & (termios.ICANON | termios.ECHO) == before & (
            termios.ICANON | termios.ECHO
        )


def test_file_completion(tmp_path: Path) -> None:
    (tmp_path / "scripts").mkdir()
    (tmp_path / "scripts" / "one.txt").write_text("joinServer 7\n")
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type(f"run {tmp_path}/scr\to\t\r")
        terminal.until_prompt(2)
        assert "  1 > joinServer 7" in terminal.lines


@pytest.mark.long
def test_file_completion_with_spaces(tmp_path: Path) -> None:
    for name in ("week 1/first  try.txt", "week 1/first  report.html", "week 2/other.txt"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text("joinServer 7\n")
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        for keys, line in (
            ("report ~/week 1/\t", "report ~/week 1/first  report.html"),
            ("\x15 STEP  ~/week 2\t\t", " STEP  ~/week 2/other.txt"),
            ("\x15run ~/we\t1\t\tt\t", "run ~/week 1/first  try.txt"),
        ):
            terminal.type(keys)
            terminal.until(lambda line=line: terminal.line == PROMPT + line, line)
        terminal.type("\r")
        terminal.until_prompt(2)
        assert "  1 > joinServer 7" in terminal.lines


def test_unknown_in_scripts() -> None:
    result = run("why\nwhy 3\nrun x\nstep x\nreport\nhelp\n")
    assert result.status == 1
    assert result.stdout == b""
    lines = result.stderr.splitlines()
    assert lines[0].endswith("; it works only at the interactive prompt")
    assert [line.partition(";")[0] for line in lines] == [
        f"error: line {number}: unknown command: {word}"
        for number, word in enumerate(("why", "why", "run", "step", "report", "help"), 1)
    ]


def test_why_explains_a_failed_get(tmp_path: Path) -> None:
    with Terminal(tmp_path, term="dumb") as terminal:
        for line in ("joinServer 0", "joinClient 5 0", "get 5 k", "get 6 k", "why x"):
            terminal.do(line)
        assert terminal.do("why") == ["line 4: get 6 k failed.", "- The error was: client 6 is not running."]
        terminal.do("get 5")
        assert terminal.do("why")[0] == "line 7: get 5 failed."
        assert terminal.do("why 3")[0] == "line 3: get 5 k returned ERR_KEY."


def test_report(tmp_path: Path) -> None:
    trace, other = tmp_path / "trace", tmp_path / "my page.html"
    with Terminal(tmp_path, "--trace", str(trace)) as terminal:
        assert terminal.do("joinServer 0") == terminal.do("joinClient 5 0") == terminal.do("put 5 colour teal") == []
        expected = f"{trace}/report.html shows the session so far; open it in a browser"
        assert "".join(terminal.do("report")).replace(" ", "") == expected.replace(" ", "")  # it may wrap at a space
        assert "teal" in data_of(trace / "report.html")
        assert terminal.do("put 5 colour mauve") == []
        assert "my page.html shows the session" in "".join(terminal.do(f"report {other}"))
        assert "mauve" in data_of(other)
        assert "mauve" not in data_of(trace / "report.html")
        (error,) = terminal.do("report /nope/page.html")
        assert error == "error: report: /nope/page.html: No such file or directory"


def test_report_lists_each_error_with_its_own_line(tmp_path: Path) -> None:
    typed = ["joinServer 0", "joinClient 5 0", "put 5 k v", "put 5", "gte 5 k", "get 5 k", "why x", "killServer 9"]
    with Terminal(tmp_path, "--trace", str(tmp_path / "trace")) as terminal:
        for line in typed:
            terminal.do(line)
    lines = build_timeline(read_run(tmp_path / "trace")).lines
    assert [(line.text, line.error.partition(":")[0]) for line in lines[2:]] == [
        ("put 5 k v", ""),
        ("", "put"),
        ("", "unknown command"),
        ("get 5 k", ""),
        ("", "why"),
        ("killServer 9", "killServer"),
    ]


def test_report_opens_browser(tmp_path: Path) -> None:
    """No --trace is needed. The browser is a script that records its argument and keeps running."""
    browser, opened = tmp_path / "browser", tmp_path / "opened"
    browser.write_text(f'#!/bin/sh\necho "$1" > {opened}.part; mv {opened}.part {opened}; exec sleep 60\n')
    browser.chmod(0o700)
    here = ["env", "-C", str(tmp_path), *command()]
    with Terminal(tmp_path, program=here, environment={"BROWSER": f"{browser} %s"}) as terminal:
        for line in ("joinServer 0", "joinClient 5 0", "put 5 colour teal"):
            assert terminal.do(line) == []
        assert terminal.do("report") == ["report.html shows the session so far"]
        wait_until(opened.exists, "the browser")
        assert opened.read_text() == f"{(tmp_path / 'report.html').as_uri()}\n"
    assert "teal" in data_of(tmp_path / "report.html"), "it outlives the session"


@tiers.parametrize("term", ci=[XTERM], search=[DUMB])
def test_reset(tmp_path: Path, term: str) -> None:
    with Terminal(tmp_path, "--gossip-interval", "0", "--trace", str(tmp_path / "trace"), term=term) as terminal:
        move_to_stale_server(terminal)
        assert terminal.do("get 5 colour") == ["colour:ERR_DEP"]
        before = terminal.find_run()
        terminal.type("reset\r")
        terminal.until_shown(RESET_NOTICE)
        terminal.until_prompt()
        assert not before.exists()
        assert not processes(before)
        assert "nothing has been started yet" in terminal.do("status")[0]
        assert terminal.do("why") == ["(no get to explain yet)"]
        assert terminal.do("joinServer 5") == terminal.do("joinClient 0 5") == terminal.do("put 0 k teal") == []
        assert terminal.do("get 0 colour") == ["colour:ERR_KEY"]
        assert terminal.do(f"report {tmp_path}/page.html")
        terminal.find_run()
    shown = data_of(tmp_path / "page.html")
    assert "teal" in shown
    assert "blue" not in shown


@pytest.mark.parametrize("keys", ["exit\r", "reset\rexit\r", CTRL_D], ids=["exit", "reset", "Ctrl-D"])
def test_warning_at_the_end_names_no_command(tmp_path: Path, keys: str) -> None:
    data, errors = tmp_path / "data", tmp_path / "errors"
    with Terminal(tmp_path, "--data-dir", str(data), stderr=errors) as terminal:
        terminal.do("joinServer 0")
        shutil.rmtree(data)
        terminal.end(keys)
    assert errors.read_text() == f"warning: {data}/server-0: deleted while server 0 was running; its store is lost\n"


@pytest.mark.skipif(sys.platform != "linux", reason="not applicable without /proc")
@pytest.mark.parametrize("has_hosts", [False, True], ids=["local", "ssh"])
def test_reset_leaks_nothing(tmp_path: Path, has_hosts: bool) -> None:
    options = [f"--{name}={tmp_path / name}" for name in ("data-dir", "trace", "history")]
    environment = {}
    if has_hosts:
        options.append("--hosts=127.0.0.1")
        environment["PATH"] = path_with_local_ssh(tmp_path)
    with Terminal(tmp_path, *options, environment=environment) as terminal:

        def held() -> list[int]:
            return [len(kind(terminal.process.pid)) for kind in (descriptors, threads, children)]

        terminal.until_prompt()
        first = held()
        for _ in range(2):
            assert terminal.do("joinServer 0") == terminal.do("joinClient 5 0") == []
            terminal.do("reset")
        wait_until(lambda: held() == first, "the old clusters' resources to go")  # a host's thread may end late
        assert "in use by another master" in run(b"", options[0]).errors[0]


def test_reset_never_frees_the_data_directory(tmp_path: Path) -> None:
    """A waiter gets a lock however briefly it is free, and the master could then not take it again."""
    with Terminal(tmp_path, f"--data-dir={tmp_path}/data") as terminal:
        terminal.until_prompt()
        with (tmp_path / "data/lock").open("r+b") as lock:
            waiter = threading.Thread(target=fcntl.lockf, args=(lock, fcntl.LOCK_EX), daemon=True)
            waiter.start()
            for _ in range(5):
                terminal.do("reset")
            assert waiter.is_alive()
            assert terminal.end("exit\r") == 0
            waiter.join()


def test_reset_locks_a_new_data_directory_if_it_was_deleted(tmp_path: Path) -> None:
    with Terminal(tmp_path, data := f"--data-dir={tmp_path}/data") as terminal:
        terminal.until_prompt()
        shutil.rmtree(tmp_path / "data")
        terminal.do("reset")
        assert terminal.do("joinServer 0") == []
        assert "in use by another master" in run(b"", data).errors[0]


def test_reset_keeps_the_history_and_the_trace(tmp_path: Path) -> None:
    (taken := tmp_path / "h.before-reset-2.jsonl").write_text("mine")
    with Terminal(tmp_path, f"--history={tmp_path}/h.jsonl", f"--trace={tmp_path}/t") as terminal:
        for number in (1, 3):
            for line in ("joinServer 0", "joinClient 5 0", f"put 5 k v{number}"):
                terminal.do(line)
            said = "".join(terminal.do("reset"))
            assert f"/h.before-reset-{number}.jsonl)" in said and f"/t/before-reset-{number})" in said
        terminal.do("joinServer 7")
    for number in (1, 3):
        history, trace = tmp_path / f"h.before-reset-{number}.jsonl", tmp_path / f"t/before-reset-{number}"
        assert (check(history).verdict, f'"v{number}"' in history.read_text()) == ("valid", True)
        assert [write.value for write in build_timeline(read_run(trace)).writes] == [f"v{number}"]
    assert [line.text for line in build_timeline(read_run(tmp_path / "t")).lines] == ["joinServer 7"]
    assert (check(tmp_path / "h.jsonl").operations, taken.read_text()) == (1, "mine")


def test_reset_erases_no_history_that_it_cannot_keep(tmp_path: Path) -> None:
    history, errors = tmp_path / ("h" * 250), tmp_path / "errors"  # the other name would be too long
    with Terminal(tmp_path, f"--history={history}", stderr=errors) as terminal:
        terminal.do("joinServer 0")
        assert terminal.end("reset\r") == 2
    assert "joinServer" in history.read_text()
    assert "File name too long" in errors.read_text()


def test_reset_keeps_the_reader_of_a_history_pipe(tmp_path: Path) -> None:
    os.mkfifo(history := tmp_path / "history")
    with (
        Terminal(tmp_path, f"--history={history}") as terminal,
        subprocess.Popen(["cat", history], stdout=subprocess.PIPE) as reader,
    ):
        try:
            terminal.do("reset")
            terminal.end("exit\r")
            assert reader.communicate()[0].count(b'{"history": ') == 2
        finally:
            reader.kill()


def test_reset_keeps_input_and_data_dir(tmp_path: Path) -> None:
    with Terminal(tmp_path, "--data-dir", str(tmp_path / "data")) as terminal:
        terminal.until_prompt()
        lines = ("joinServer 0", "joinClient 5 0", "put 5 k v", "reset", "joinServer 0", "printStore 0")
        terminal.type("\x1b[200~" + "\n".join(lines) + "\n\x1b[201~")
        terminal.until_shown("k:v")
        terminal.until_prompt(7)
        kept = "(all processes are stopped; the data in --data-dir is kept for joinServer)"
        assert terminal.lines[-5:-1] == [kept, f"{PROMPT}joinServer 0", f"{PROMPT}printStore 0", "k:v"]


@pytest.mark.long
@pytest.mark.parametrize("sequence", ["\x1b[O", "\x1b[1;2s", "\x1b[1;"], ids=["focus", "letter", "incomplete"])
def test_control_sequence_does_not_swallow_enter(sequence: str, tmp_path: Path) -> None:
    (tmp_path / "one.txt").write_text("joinServer 0\n")
    with Terminal(tmp_path) as terminal:
        terminal.until_prompt()
        terminal.type("step ~/one.txt\r")
        terminal.until_shown("Enter runs it")
        terminal.type(f"{sequence}\r")
        terminal.until_prompt(2)
        assert not any("paused" in line or "server" in line for line in terminal.lines)
