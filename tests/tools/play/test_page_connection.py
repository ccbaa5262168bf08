"""How the page copes with lost connections, new secrets and dead processes."""

import os
import signal
from pathlib import Path
from typing import Any

from support.play_page import enter, expect, visited
from support.playing import PlayProcess, played

from scripts.dev.driver import processes


def check_second_tab_at_localhost(page: Any, play: PlayProcess, chromium: Any) -> None:
    with visited(chromium, play.address.replace("127.0.0.1", "localhost")) as other:
        enter(other, "put 10 k red")
        expect(page, "#stores", "red")
        other.reload()
        expect(other, "#stores", "red")


def check_failed_poll_is_retried(page: Any, play: PlayProcess) -> None:
    page.context.set_offline(True)
    play.do("put 10 k red")
    expect(page, "#connection", "Connection lost")
    play.do("put 10 k blue")
    page.context.set_offline(False)
    expect(page, "#stores", "blue")
    assert page.is_hidden("#connection")


def check_external_kills(page: Any, play: PlayProcess) -> None:
    os.kill(processes(play.cluster())["server 2"], signal.SIGKILL)
    expect(page, "#lines", "server 2 died")
    expect(page, '[data-id="2"] .value', "killed")
    os.kill(int((play.cluster() / "owner").read_text().split()[1]), signal.SIGKILL)
    page.click("#notice button:text('Restart')")
    enter(page, "get 10 k")
    expect(page, "#lines .answer", "k:blue")


def check_new_secret_in_open_tab(page: Any, play: PlayProcess, tmp_path: Path) -> None:
    play.process.send_signal(signal.SIGINT)
    play.process.wait()
    with played(tmp_path, f"--port={play.port}", "--gossip-interval=0.05", "5-chain") as restarted:
        expect(page, "#connection", "open the address shown in the terminal")
        page.evaluate("(secret) => { location.hash = secret; }", restarted.secret)
        expect(page, "#topic", "A chain")
        assert page.is_checked("#gossip")


def test_connections_and_failures(page: Any, play: PlayProcess, chromium: Any, tmp_path: Path) -> None:
    check_second_tab_at_localhost(page, play, chromium)
    check_failed_poll_is_retried(page, play)
    check_external_kills(page, play)
    check_new_secret_in_open_tab(page, play, tmp_path)
