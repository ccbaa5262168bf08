"""The progress bar of a long script, and the wait indicator of a slow command."""

import os
import queue
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from support.terminal import CTRL_C, PROMPT, Terminal, freeze

from control.console.output import progress
from scripts.dev.driver import LIMIT_SECONDS, command, run

BAR_TEXT = "left"

COUNT = 30


def write_script(path: Path) -> Path:
    """Write a script that takes at least three seconds: each put has a round trip of 0.1 s, and none is batched."""
    puts = "".join(f"shapeConnection 5 0 50ms\nput 5 key{number % 10} value {number}\n" for number in range(COUNT))
    path.write_text(f"joinServer 0\njoinClient 5 0\nnonsense\n{puts}nonsense\nget 5 key7\n")
    return path


def watch(terminal: Terminal) -> bool:
    """Wait for the master to exit. Return True if the bar was ever visible."""
    seen = False

    def ended() -> bool:
        nonlocal seen
        seen = seen or BAR_TEXT in terminal.line
        return terminal.process.poll() is not None

    while not ended():
        terminal.read(0.05)
    return seen


@pytest.fixture(scope="module")
def script(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return write_script(tmp_path_factory.mktemp("script") / "script.txt")


ERRORS = ["error: line 3: unknown command: nonsense", f"error: line {2 * COUNT + 4}: unknown command: nonsense"]
ANSWER = f"key7:value {COUNT - 3}"


@pytest.mark.search
def test_bar_is_erased_at_end(tmp_path: Path, script: Path) -> None:
    with Terminal(tmp_path, stdin=script) as terminal:
        assert watch(terminal)
        assert terminal.end() == 1
        assert [line for line in terminal.lines if line] == [*ERRORS, ANSWER]


@pytest.mark.long
def test_bar_with_redirected_stdout(tmp_path: Path, script: Path) -> None:
    out = tmp_path / "out"
    with Terminal(tmp_path, str(script), stdout=out) as terminal:
        assert watch(terminal)
        assert terminal.end() == 1
        assert [line for line in terminal.lines if line] == [
            error.replace("line", f"{script}: line") for error in ERRORS
        ]
    assert out.read_text() == ANSWER + "\n"


@pytest.mark.long
def test_bar_is_erased_after_ctrl_c(tmp_path: Path, script: Path) -> None:
    with Terminal(tmp_path, str(script)) as terminal:
        terminal.until(lambda: BAR_TEXT in terminal.line, "the line")
        terminal.type("\x03")
        assert terminal.end() == 128 + signal.SIGINT
        assert b"^C" in terminal.raw
        assert [line for line in terminal.lines if line not in ("", "^C")] == [
            f"error: {script}: line 3: unknown command: nonsense"
        ]


@pytest.mark.long
def test_bar_is_drawn_only_in_the_foreground(tmp_path: Path, script: Path) -> None:
    """The second error comes seconds after the bar was due. The shell then brings the master to the foreground."""
    longer = tmp_path / "longer.txt"
    longer.write_text(script.read_text() + script.read_text().split("\n", 3)[3] * 100)
    program = ["bash", "-mc", '"$@" < ~/longer.txt > /dev/null & read -r; fg', "bash", *command()]
    with Terminal(tmp_path, program=program) as terminal:
        try:
            terminal.until_shown(ERRORS[1])
            in_background = terminal.raw
        finally:
            terminal.type("\r")
            terminal.until(lambda: BAR_TEXT in terminal.line, "the bar")
            terminal.end(CTRL_C)
    assert b"\x1b[K" not in in_background


@pytest.mark.long
@pytest.mark.parametrize("rest", ["--quiet", "| cat"])
def test_no_bar(tmp_path: Path, script: Path, rest: str) -> None:
    program = ["bash", "-o", "pipefail", "-c", f'"$@" {rest}', "bash", *command()]
    with Terminal(tmp_path, program=program, stdin=script) as terminal:
        watch(terminal)
        assert terminal.end() == 1
        assert BAR_TEXT.encode() not in terminal.raw
        assert ANSWER in terminal.lines


@pytest.mark.long
def test_tqdm_variables_are_ignored(tmp_path: Path, script: Path) -> None:
    variables = {"TQDM_DISABLE": "1", "TQDM_GUI": "1", "TQDM_ASCII": "1", "TQDM_MININTERVAL": "?", "TQDM_TOTAL": "all"}
    with Terminal(tmp_path, stdin=script, environment=variables) as terminal:
        terminal.until(lambda: BAR_TEXT in terminal.line, "the line")
        watch(terminal)
        assert terminal.end() == 1
        assert [line for line in terminal.lines if line] == [*ERRORS, ANSWER]


@pytest.mark.search
def test_no_bar_in_pipe(script: Path) -> None:
    result = run(script.read_bytes())
    assert (result.stdout, result.errors) == (f"{ANSWER}\n".encode(), ERRORS)


def test_bar_needs_file_and_terminal(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    path = tmp_path / "script"
    path.write_text("stabilize\n")
    reader, writer = os.pipe()
    with path.open() as file:
        for term, is_terminal, fd, shown in (
            ("xterm", True, file.fileno(), True),
            ("dumb", True, file.fileno(), False),
            ("xterm", False, file.fileno(), False),
            ("xterm", True, reader, False),
        ):
            monkeypatch.setenv("TERM", term)
            with monkeypatch.context() as patch:
                patch.setattr(os, "isatty", lambda _, is_terminal=is_terminal: is_terminal)
                assert (progress.progress_bar_for(fd) is not None) == shown
    os.close(reader)
    os.close(writer)


def test_bar_contents(monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> None:
    def written() -> str:
        return capfd.readouterr().err

    now = 100.0
    monkeypatch.setattr(time, "monotonic", lambda: now)
    line = progress.ProgressBar(1000)
    now += progress.BAR_DELAY_SECONDS / 2
    line.advance(1000, 100)
    line.hide()
    assert written() == "", "a short script shows nothing"
    now += progress.BAR_DELAY_SECONDS
    line.advance(2000, 400)
    shown = written()
    assert "3,000 commands, 2,000/s" in shown
    assert "40%" in shown
    line.advance(10, 410)
    assert written() == "", "drawn again only after a while"
    now += 1.5
    line.advance(2990, 2000)
    shown = written()
    assert "6,000 commands, 2,000/s" in shown
    assert "100%" in shown, "even if the file has grown"
    line.hide()
    assert written() == "\r\x1b[K", "the line is erased"
    line.hide()
    assert written() == ""
    now += 1
    line.advance(1, 1000)
    assert "6,001" in written()
    line.end()
    assert written() == "\r\x1b[K"
    now += 1
    line.advance(1, 1000)
    assert written() == ""


def test_drawing_failure_is_ignored(monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setitem(sys.modules, "tqdm", None)  # importing it fails
    now = 100.0
    monkeypatch.setattr(time, "monotonic", lambda: now)
    line = progress.ProgressBar(1000)
    now += 2 * progress.BAR_DELAY_SECONDS
    line.advance(1000, 100)
    line.end()
    assert capfd.readouterr().err == ""


def imported_for(script: bytes) -> set[str]:
    """List the modules that a master imports for a piped script."""
    listing = subprocess.run(
        [sys.executable, "-X", "importtime", *command()[1:]], input=script, capture_output=True, check=False
    ).stderr.decode()
    return {line.rpartition("|")[2].strip() for line in listing.splitlines() if line.startswith("import time")}


@pytest.mark.long
def test_plain_script_skips_the_modules_of_options() -> None:
    unused = {
        "control.console.interactive.prompt",
        "control.console.output.help",
        "control.console.output.json_output",
        "control.history",
        "control.remote.host_list",
    }
    assert imported_for(b"stabilize\n") & {"control.cluster", *unused} == {"control.cluster"}


def test_piped_script_skips_terminal_libraries() -> None:
    imported = imported_for(b"stabilize\n")
    assert "control.cluster" in imported
    assert imported.isdisjoint({"tqdm", "prompt_toolkit"})


@pytest.mark.long
def test_indicator_names_process(tmp_path: Path) -> None:
    """The indicator is erased when the command finishes, and never goes to stdout."""
    with Terminal(tmp_path, "--timeout", "86400", stdout=tmp_path / "out") as terminal:
        for line in ("joinServer 0", "joinServer 1", "joinClient 5 0", "put 5 k v"):
            assert terminal.do(line) == []
        pid = freeze(terminal, "server 0")
        for line, awaited in (("printStore 0", "server 0"), ("get 5 k", "client 5, which asks server 0")):
            terminal.type(f"{line}\r")
            terminal.until(lambda awaited=awaited: terminal.line == f"waiting for {awaited} … Ctrl-C gives up", awaited)  # type: ignore[misc]
            os.kill(pid, signal.SIGCONT)
            terminal.until_prompt()
            assert terminal.lines[-2] == PROMPT + line
            freeze(terminal, "server 0")
        count = terminal.prompts()
        terminal.type("printStore 0\r")
        terminal.until_shown("waiting for server 0")
        terminal.type(CTRL_C)
        terminal.until_prompt(count + 1)
        assert terminal.lines[-2] == "error: printStore: gave up waiting"
        os.kill(pid, signal.SIGCONT)
        assert not any("waiting for" in line for line in terminal.lines)
    assert (tmp_path / "out").read_bytes() == b"k:v\n" * 2


@pytest.mark.long
def test_indicator_leaves_time_to_write() -> None:
    """It is hidden shortly before its next refresh, which must not land between the erasure and the text."""
    written: queue.Queue[tuple[str, float]] = queue.Queue()
    indicator = progress.WaitIndicator(True, lambda text: written.put((text, time.monotonic())), lambda: 80, str)
    indicator.begin()
    try:
        written.get(timeout=LIMIT_SECONDS)
        time.sleep(0.6 * progress.WAIT_REFRESH_SECONDS)
        hidden = time.monotonic()
        indicator.hide()
        _, (text, redrawn) = (written.get(timeout=LIMIT_SECONDS) for _ in range(2))
    finally:
        indicator.stop()
    assert text.startswith("waiting") and redrawn >= hidden + progress.WAIT_DELAY_SECONDS


@pytest.mark.long
def test_error_erases_indicator(tmp_path: Path) -> None:
    with Terminal(tmp_path, "--timeout", "1") as terminal:
        for line in ("joinServer 0", "joinClient 5 0", "put 5 k v"):
            assert terminal.do(line) == []
        freeze(terminal, "server 0")
        assert terminal.do("get 5 k") == [
            "error: get: server 0 made no progress for 1 s, and was killed",
            "error: get: client 5 has only server 0, which is not running",
        ]
        assert b"waiting for client 5" in terminal.raw


@pytest.mark.long
def test_no_indicator_on_dumb_terminal(tmp_path: Path) -> None:
    with Terminal(tmp_path, "--timeout", "1", term="dumb") as terminal:
        for line in ("joinServer 0", "joinClient 5 0"):
            assert terminal.do(line) == []
        freeze(terminal, "server 0")
        assert len(terminal.do("get 5 k")) == 2
        assert b"waiting" not in terminal.raw
        assert b"\x1b" not in terminal.raw


@pytest.mark.long
def test_listing_ends_indicator(tmp_path: Path) -> None:
    """The terminal stalls in a listing that exceeds its buffer. The next command of the script waits for a server."""
    puts = "".join(f"put 5 key{number} {'v' * 90}\n" for number in range(1500))
    assert run(f"joinServer 0\njoinClient 5 0\n{puts}", f"--data-dir={tmp_path}/data").status == 0
    (tmp_path / "script").write_text("printStore 0\nprintStore 1\n")
    with Terminal(tmp_path, f"--data-dir={tmp_path}/data", "--timeout=86400") as terminal:
        for line in ("joinServer 0", "joinServer 1"):
            assert terminal.do(line) == []
        pid = freeze(terminal, "server 1")
        terminal.type(f"run {tmp_path}/script\r")
        terminal.until(lambda: b"key0:" in terminal.raw, "the listing")
        terminal.until_it_waits(2 * progress.WAIT_DELAY_SECONDS)
        terminal.until(lambda: b"waiting for server 1" in terminal.raw, "the indicator")
        listing = terminal.raw[terminal.raw.index(b"key0:") : terminal.raw.index(b"key999:")]
        os.kill(pid, signal.SIGCONT)
        terminal.until_prompt()
    assert listing.count(b"waiting") == 0
