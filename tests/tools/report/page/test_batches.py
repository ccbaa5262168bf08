"""Browser tests that the report shows a batch as the script has it, one line after another."""

from pathlib import Path
from typing import Any

import pytest
from support.batches import PADDING
from support.reports import opened, reported
from support.scripts import FAULTS, generated

from base.diagnostics.tracing import count_batches

AT_EVERY_LINE = """() => {
    view.stores.isOpen = true;
    const storesAt = (event) => {
        view.stores.show(event);
        return document.getElementById("table").textContent;
    };
    return run.ran.map((line) => {
        const { why = [] } = run.operations[run.events[line.event].operation] ?? {};
        return [line.line, storesAt(line.event), storesAt(run.eventOf(line)), why];
    });
}"""
"""For each line, the stores at its command and at its answer, and the explanation."""

CONTRADICTIONS = """() => run.operations.filter(({ outcome, event, asked, key, write, began }, number) => {
    if (outcome !== "value") return false;
    const isBatched = [number - 1, number + 1].some((other) => run.operations[other]?.began === began);
    const { server, event: answered } = asked.at(-1);
    return run.storesAt(isBatched ? event : answered).get(server).get(key) !== write;
}).map(({ line }) => line)"""
"""The gets whose server doesn't hold what they read. If a get runs alone, gossip may change that before the client has
the answer, and the report rightly shows the newer value there."""


def workload(seed: int, operations: int, *options: str) -> str:
    sizes = ("--operations", str(operations), "--keys", "4", "--servers", "3", "--clients", "4")
    return PADDING + generated(*sizes, "--seed", str(seed), *options)


@pytest.mark.long
@pytest.mark.parametrize(
    ("seed", "operations"), [(0, 80), *(pytest.param(seed, 200, marks=pytest.mark.search) for seed in range(3))]
)
def test_batches_make_no_difference(seed: int, operations: int, tmp_path: Path, chromium: Any) -> None:
    shown = []
    for name, options in (("batched", ()), ("serial", ("--no-pipeline",))):
        script = workload(seed, operations, *FAULTS, "--move-every", "12")
        with opened(chromium, reported(script, tmp_path / name, "--gossip-interval=0", *options)) as page:
            shown.append(page.evaluate(AT_EVERY_LINE))
    assert count_batches(tmp_path / "batched" / "trace")
    assert shown[0] == shown[1]


@pytest.mark.long
@pytest.mark.parametrize("operations", [300, pytest.param(1500, marks=pytest.mark.search)])
def test_stores_agree_with_each_get_despite_gossip(operations: int, tmp_path: Path, chromium: Any) -> None:
    script = workload(0, operations, "--move-every", "20")
    with opened(chromium, reported(script, tmp_path, "--gossip-interval=0.002")) as page:
        assert count_batches(tmp_path / "trace")
        assert page.evaluate(CONTRADICTIONS) == []
