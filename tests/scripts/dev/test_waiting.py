"""A wait ends soon after the process or the page that it depends on has failed."""

import signal
import sys

import pytest
from support.play_page import expect
from support.terminal import Terminal

from scripts.dev import waiting
from scripts.dev.browser import opened
from scripts.dev.driver import MasterProcess, wait_until

PRINTS_A_TRACEBACK = [sys.executable, "-c", "import threading; threading.Thread(target=lambda: typo).start(); input()"]


@pytest.fixture(autouse=True)
def no_grace(monkeypatch):
    monkeypatch.setattr(waiting, "GRACE_SECONDS", 0)


def test_master_that_exits():
    with MasterProcess("--no-such-option"), pytest.raises(AssertionError, match="has exited with status 2"):
        wait_until(lambda: False, "nothing")


def test_master_with_a_traceback():
    with MasterProcess(begin=tuple(PRINTS_A_TRACEBACK)), pytest.raises(AssertionError, match="printed a traceback"):
        wait_until(lambda: False, "nothing")


@pytest.mark.parametrize("signum", [signal.SIGKILL, signal.SIGTERM, None])
def test_master_that_is_stopped_has_not_failed(signum):
    with MasterProcess() as master:
        assert master.do("get 5 k").errors
        if signum:
            master.process.send_signal(signum)
            master.process.wait()
        else:
            assert master.end() == 1
        assert waiting.failure() == ""


def test_terminal_with_a_traceback(tmp_path):
    with (
        pytest.raises(AssertionError, match="printed a traceback"),
        Terminal(tmp_path, program=PRINTS_A_TRACEBACK) as it,
    ):
        it.until_shown("what never comes")


def test_page_with_an_error(chromium, tmp_path):
    (path := tmp_path / "page.html").write_text("<button onclick='setTimeout(() => typo)'>fail</button>")
    with pytest.raises(AssertionError, match="typo is not defined"), opened(chromium, path) as page:
        page.click("button")
        expect(page, "p", "what never comes")
