"""`run FILE` and `step FILE` hold gossip back as a piped file does, and the prompt says so."""

import sys

import pytest
from support import tiers
from support.terminal import Terminal

from scripts.dev.driver import ROOT, wait_until

pytestmark = pytest.mark.long

QUICK_GOSSIP = f"""
import sys
sys.path.insert(0, {str(ROOT)!r})
import master, control.settings
control.settings.Arguments.gossip_interval = 0.001
sys.exit(master.main())
"""
"""A master whose default gossip is so quick that a short script would see it."""

JOINS = ("joinServer 0", "joinServer 1", "joinClient 5 0", "joinClient 6 1")
HELD = "(gossip is held until the script ends; resumeGossip starts it)"
PAUSED = "(gossip is paused; resumeGossip starts it)"


def prompt(home, *options, **streams):
    return Terminal(home, *options, program=[sys.executable, "-c", QUICK_GOSSIP], **streams)


def join(terminal):
    for line in JOINS:
        terminal.do(line)


def pause_script(terminal, home):
    """Step through a put, and pause before a get at the other server. Return the lines of the notice."""
    (home / "script").write_text("put 5 k v\nget 6 k\n")
    count = terminal.prompts()
    terminal.type("step ~/script\r\r\x04")
    terminal.until_shown("paused before line 2")
    terminal.until_prompt(count + 1)
    return terminal.lines[-3:-1]


def await_gossip(terminal):
    wait_until(lambda: terminal.do("printStore 1") == ["k:v"], "gossip")


@tiers.parametrize("servers_exist", ci=[True], search=[False])
def test_script_sees_no_gossip(tmp_path, servers_exist):
    lines = [*(() if servers_exist else JOINS), "put 5 k v", *["get 6 k"] * 200]
    (tmp_path / "script").write_text("\n".join(lines))
    with prompt(tmp_path, stdout=tmp_path / "out") as terminal:
        if servers_exist:
            join(terminal)
        terminal.type("run ~/script\r")
        terminal.until_shown(f"{len(lines)} > get 6 k")
        terminal.type("exit\r")
        assert terminal.end() == 0
    assert (tmp_path / "out").read_text() == "k:ERR_KEY\n" * 200


@pytest.mark.parametrize("end", ["run", "resumeGossip", "shapeConnection 0 1 1ms"])
def test_paused_script_holds_gossip(tmp_path, end):
    with prompt(tmp_path) as terminal:
        join(terminal)
        assert pause_script(terminal, tmp_path)[-1] == terminal.do("status")[-1] == HELD
        assert terminal.do("get 6 k") == ["k:ERR_KEY"]
        assert terminal.do("why")[-2:] == ["- Gossip was held, because a script had not ended.", HELD]
        terminal.do(end)
        await_gossip(terminal)
        assert HELD not in terminal.do("status")


def test_gossip_option_wins(tmp_path):
    with prompt(tmp_path, "--gossip-interval=0.01") as terminal:
        join(terminal)
        assert HELD not in pause_script(terminal, tmp_path)
        await_gossip(terminal)


def test_pause_outlasts_a_script(tmp_path):
    with prompt(tmp_path) as terminal:
        join(terminal)
        assert terminal.do("pausegossip") == [PAUSED]
        assert pause_script(terminal, tmp_path)[-1] == PAUSED
        assert terminal.do("run")[-1] == "k:ERR_KEY"
        assert terminal.do("status")[-1] == PAUSED
        assert terminal.do("resumeGossip") == []
        await_gossip(terminal)


def test_resuming_cannot_turn_gossip_on(tmp_path):
    with prompt(tmp_path, "--gossip-interval=0") as terminal:
        assert terminal.do("resumeGossip") == ["(gossip is off, because of --gossip-interval 0)"]
