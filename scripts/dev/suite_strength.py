"""Measure how many wrong stores the ready-made suite lets through, or choose its dense tests."""

import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from itertools import islice
from pathlib import Path

from base.formats.commands import Command
from base.system.user_errors import ArgumentParser
from scripts.dev.variants import Answer, Answers, Variant, as_call, correct_store, mutants, slips
from tools.grading.dense_scripts import dense_scripts
from tools.grading.judging.case import Case
from tools.grading.judging.guarantees import GuaranteeChecker
from tools.grading.judging.marking import mark
from tools.grading.judging.suite import ASSIGNMENT, read_suite
from tools.grading.random_scripts import random_scripts
from tools.grading.running.program import RunResult

TRAINING = (
    *("commit_graph", "counters", "flooding", "hybrid_clocks", "key_vectors"),
    *("node_vectors", "outboxes", "siblings", "write_log"),
)
HELD_OUT = ("dotted_vectors", "routing", "snapshots")
"""Never choose a test, or tune a generator, by what it catches among these designs."""

_DISCOUNT = 0.2
"""What each further catch of a store is worth, compared with the one before."""

_PASSES = 4

_SUMMARY = "{variants} variants, {wrong} known to be wrong, {missed} of those pass the suite"


class Trap:
    """A script that catches the stores whose answers violate a guarantee."""

    def __init__(self, script: Iterable[Command]) -> None:
        self.script = tuple(script)
        self._calls = [*map(as_call, self.script)]
        self._verdicts: dict[Answers, bool] = {}  # many variants give the same answers

    def catches(self, store: Variant) -> bool:
        answers = store.run(self._calls)
        if answers is None:
            return True
        if answers not in self._verdicts:
            self._verdicts[answers] = self._is_wrong(answers)
        return self._verdicts[answers]

    def _is_wrong(self, answers: Answers) -> bool:
        checker, remaining = GuaranteeChecker(durable=False, client_cache=True), iter(answers)
        for line, command in enumerate(self.script, 1):
            answer = _by_key(command, remaining)
            if answer is not None and checker.check(line, command, answer):
                return True
            checker.apply(line, command, answer)
        return False


class GradedTest(Trap):
    """A test of a suite. It marks the printed answers as `daadkvs grade` does, which is slower."""

    def __init__(self, case: Case) -> None:
        super().__init__(case.commands.values())
        self.case = case

    def _is_wrong(self, answers: Answers) -> bool:
        remaining = iter(answers)
        lines = (b"%s:%s\n" % pair for command in self.script for pair in (_by_key(command, remaining) or {}).items())
        return not mark(self.case, RunResult(b"".join(lines), b"", "ended")).correct


def _by_key(command: Command, answers: Iterator[Answer]) -> dict[bytes, bytes] | None:
    """Take the next answer if the command has one."""
    if command.name not in ("get", "printStore"):
        return None
    answer = next(answers)
    if isinstance(answer, str):
        return {command.key: answer.encode()}
    return {key.encode(): value.encode() for key, value in answer}


def survivors(stores: Iterable[Variant], traps: Sequence[Trap]) -> list[Variant]:
    """Return the stores that no script catches."""
    return [store for store in stores if not any(trap.catches(store) for trap in traps)]


def choose(candidates: Mapping[Trap, Set[str]], count: int) -> list[Trap]:
    """Choose scripts, given the names of the stores that each catches.

    A second catch of a store counts too, though less. It makes a catch of that bug in another design more likely.
    """
    chosen: list[Trap] = []
    for _ in range(_PASSES * count):
        chosen = chosen[len(chosen) == count :]  # Once there are enough, reconsider the oldest choice.
        catches = Counter(name for trap in chosen for name in candidates[trap])
        gains = {trap: sum(_DISCOUNT ** catches[name] for name in names) for trap, names in candidates.items()}
        chosen.append(max((trap for trap in gains if trap not in chosen), key=gains.__getitem__))
    return chosen


def population(designs: Iterable[str]) -> list[Variant]:
    return [store for design in designs for store in (*slips(design), *mutants(design))]


def ready_made_suite() -> list[GradedTest]:
    return [*map(GradedTest, read_suite(ASSIGNMENT / "tests").cases)]


def _measure(tests: Sequence[Trap], designs: Sequence[str], scripts: int) -> None:
    """Print how many of the variants that are known to be wrong pass the tests, and name them."""
    reference = [*map(Trap, islice(random_scripts("reference"), scripts))]
    total: Counter[str] = Counter()
    for design in designs:
        if not survivors([correct_store(design)], [*tests, *reference]):
            sys.exit(f"the correct store {design} violates a guarantee")
        stores = population([design])
        passed = survivors(stores, tests)
        unknown = survivors(passed, reference)
        counts = {"variants": len(stores), "wrong": len(stores) - len(unknown), "missed": len(passed) - len(unknown)}
        total.update(counts)
        print(f"{design}: {_SUMMARY.format_map(counts)}", flush=True)
        for store in passed:
            if store not in unknown or store.is_slip:
                print(f"  {'not known to be wrong' if store in unknown else 'missed'}: {store.name}")
    print(f"Total: {_SUMMARY.format_map(total)} ({total['missed'] / total['wrong']:.1%})")


def _propose(tests: Sequence[GradedTest], scripts: int, folder: Path) -> None:
    """Write replacements for the dense tests, chosen by what they catch of what the other tests miss."""
    short = [test for test in tests if "dense" not in test.case.name]
    stores = survivors(population(TRAINING), short)
    traps = map(Trap, islice(dense_scripts("candidates"), scripts))
    candidates = {trap: {store.name for store in stores if trap.catches(store)} for trap in traps}
    folder.mkdir(parents=True)
    for number, trap in enumerate(choose(candidates, len(tests) - len(short)), 1):
        (folder / f"dense-{number}.txt").write_bytes(b"".join(command.line + b"\n" for command in trap.script))


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("--training", action="store_true", help="measure the training designs, not the held-out ones")
    parser.add_argument("--choose", type=Path, metavar="DIR", help="instead, write dense scripts to this new folder")
    parser.add_argument(
        "--scripts",
        type=int,
        default=900,
        metavar="N",
        help="how many random scripts look for wrong variants, or are candidates (default: %(default)s)",
    )
    options = parser.parse_args()
    if options.choose:
        _propose(ready_made_suite(), options.scripts, options.choose)
    else:
        _measure(ready_made_suite(), TRAINING if options.training else HELD_OUT, options.scripts)


if __name__ == "__main__":
    main()
