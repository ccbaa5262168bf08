"""`why` says only what happened, and says the same at the prompt, in `--json`, in `play` and in the report."""

import shutil
from collections import defaultdict
from pathlib import Path
from typing import Any

import pytest
from support import why_oracle
from support.play_page import SKIPPING_SPEED, enter, expect, texts, visited
from support.playing import played
from support.terminal import Terminal, sentences
from support.why_oracle import SPREAD, WIPE, World, check_failed_get, check_get, check_put, gets_of, random_script

from base.diagnostics.tracing import count_batches, read_run
from daadkvs import Run
from scripts.dev.driver import wait_until
from tools.report.builder import build_timeline

pytestmark = pytest.mark.long

Explanations = dict[int, list[str]]
"""By line."""


def reported(trace: Path) -> Explanations:
    return {operation.line: operation.why for operation in build_timeline(read_run(trace)).operations}


def check(lines: list[str], live: Explanations, report: Explanations, has_gossip: bool) -> set[str]:
    """Check the explanations of a run and of its report. Return the kinds of sentences that they have."""
    kinds = set()
    for get in gets_of(lines):
        if get.answer is None:
            check_failed_get(get, report[get.line])
            check_failed_get(get, live.get(get.line, report[get.line]))
            continue
        kinds |= check_get(get, report[get.line], has_gossip) | check_get(get, live[get.line], has_gossip, is_live=True)
        if SPREAD not in lines or not (get.world.killed or get.world.losses):
            assert live[get.line] == report[get.line]
    return kinds


def check_puts(lines: list[str], report: Explanations) -> None:
    world = World()
    for line in lines:
        world.run(line)
    for number in world.puts:
        check_put(world, number, report[number])


def has_converged(run: Run) -> bool:
    """Return whether the servers of each partition have the same writes and clocks. A snapshot is not a line."""
    snapshot = run.snapshot()
    states = defaultdict(list)
    for name, field in (("node_clocks", "clock"), ("clocks", "versions"), ("siblings", "versions")):
        for node in snapshot.get(name, ()):
            states[node["id"]] += sorted(map(str, node[field]))
    return all(states[one] == states[group[0]] for group in snapshot["status"]["partitions"] for one in group)


def explained_in_json(lines: list[str], folder: Path) -> Explanations:
    found = {}
    options = "--fsync=never", f"--trace={folder / 'trace'}"
    with Run(*options, gossip_interval=0.01, data_dir=folder / "stores", trace=False) as run:
        run.pause_gossip()
        for number, line in enumerate(lines, 1):
            answers = run.script(line, check=False)
            if line.startswith(WIPE):
                shutil.rmtree(folder / "stores" / f"server-{line.split()[-1]}")
            elif line == SPREAD:
                run.resume_gossip()
                wait_until(lambda: has_converged(run), "gossip")
                run.pause_gossip()
            elif line.startswith("get") and answers[0].type == "ok":
                found[number] = list(answers[0].why or run.snapshot()["why"])
    return found


def test_json(tmp_path: Path) -> None:
    kinds = set()
    for seed, comments in enumerate([(), (SPREAD,), (WIPE, SPREAD), (WIPE,)], start=5):
        lines, folder = random_script(seed, 250, comments), tmp_path / str(seed)
        live, report = explained_in_json(lines, folder), reported(folder / "trace")
        kinds |= check(lines, live, report, has_gossip=False)
        check_puts(lines, report)
    with_gossip_off = {sentence for sentence in why_oracle.SENTENCES if "not yet caught up" not in sentence}
    assert kinds == with_gossip_off, "the scripts should lead to every sentence"


def test_batches(tmp_path: Path) -> None:
    lines = random_script(3, 400)
    with Run(f"--trace={tmp_path}", "--gossip", "0", trace=False) as run:  # the report must read the abbreviation
        answers = run.script("\n".join(lines), check=False)
    assert count_batches(tmp_path)
    report = reported(tmp_path)
    check(lines, report | {answer.line: list(answer.why) for answer in answers if answer.why}, report, has_gossip=False)


def test_prompt(tmp_path: Path) -> None:
    """Gossip is on, but held while the script runs."""
    lines, live = random_script(4, 150), {}
    (tmp_path / "script").write_text("\n".join(lines))
    with Terminal(tmp_path, "--trace", str(tmp_path / "trace")) as terminal:
        terminal.do("run ~/script")
        for get in gets_of(lines):
            terminal.type("\x0c")  # Ctrl-L, so that the screen never scrolls
            terminal.until_prompt(1)
            shown = terminal.do(f"why {get.line}")
            live[get.line] = sentences(shown)
            result = f"returned {get.answer}" if get.answer else "failed"
            assert shown[0] == f"~/script: line {get.line}: get {get.client} {get.key} {result}."
            assert not get.answer or live[get.line].pop() == "Gossip was held, because a script had not ended."
    check(lines, live, reported(tmp_path / "trace"), has_gossip=True)


@pytest.mark.parametrize("seed", [7, pytest.param(9, marks=pytest.mark.search)])
def test_play(seed: int, tmp_path_factory: pytest.TempPathFactory, chromium: Any) -> None:
    lines, live, folder = random_script(seed, 100), {}, tmp_path_factory.mktemp("script")
    (folder / "script").write_text("\n".join(lines))
    with played(tmp_path_factory.mktemp("play"), str(folder / "script")) as play:
        lines = [entry["text"] for entry in play.until_done()]
        with visited(chromium, play.address, SKIPPING_SPEED, reduced_motion="reduce") as page:
            for get in gets_of(lines):
                enter(page, f"why {get.line}")
                result = f"returned {get.answer}" if get.answer else "failed"
                expect(page, "#query p", f"Line {get.line}: get {get.client} {get.key} {result}.")
                live[get.line] = texts(page, "#query p")[1:]
    with Run(f"--trace={folder / 'trace'}", gossip_interval=0, trace=False) as run:
        run.script("\n".join(lines), check=False)
    check(lines, live, reported(folder / "trace"), has_gossip=False)
