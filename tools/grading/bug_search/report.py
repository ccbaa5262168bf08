"""Saving and printing each finding as soon as it is made, with a progress bar in between and a summary at the end."""

import shlex
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Literal

from base.system.display import counted, listed, printable
from control.console import signals
from control.console.output import terminal
from tools.grading.bug_search.descriptions import describe, explanation, headline, remarks
from tools.grading.bug_search.finding import Finding, by_length
from tools.grading.bug_search.replay import with_header
from tools.grading.bug_search.saving import save
from tools.grading.judging.case import Case
from tools.grading.judging.crashes import notes_of_stderr
from tools.grading.judging.guarantees import Kind
from tools.grading.judging.settings import CaseSettings

Source = Literal["trivial script", "test", "random script", "script"]
"""Where a script comes from, as the summary calls it. A plain "script" is one that is replayed."""

_BAR_WIDTH = 20


class SearchReport:
    """The output of one search or replay."""

    def __init__(self, folder: Path, tests: Sequence[Case], defaults: CaseSettings) -> None:
        """Save failures in *folder*. The *tests* and the *defaults* have the settings that a replay needs."""
        self.runs: Counter[Source] = Counter()
        self.failures: defaultdict[Kind, Counter[Source]] = defaultdict(Counter)
        self.save_error = ""  # the first one
        self._folder = folder
        self._tests = tests
        self._defaults = defaults
        self._examples: dict[Kind, Finding] = {}  # the shortest so far
        self._printed_scripts: set[tuple[bytes, ...]] = set()
        self._crash_errors: set[str] = set()  # those that were printed

    def add_failure(self, finding: Finding, source: Source) -> None:
        """Count a failure. Unless it is replayed, save it under the name of its script.

        Hundreds of random scripts can fail, so all but the first of each kind are only counted.
        """
        name, is_first = finding.trial.case.name, finding.kind not in self.failures
        self.failures[finding.kind][source] += 1
        if source == "script":
            self._keep_if_shortest(finding._replace(path=name))
            _print(describe(finding, f" in {printable(name, 500)}"))
        elif is_first or source != "random script":
            self._print_saved(self._save(finding, name), is_first)

    def add_shrunk(self, finding: Finding) -> None:
        """Save the result of shrinking under the name of its kind. Print its script, unless that was shown before."""
        finding = self._save(finding)
        if finding.trial.case.script in self._printed_scripts:
            _print([headline(finding, _saved_as(finding)), *remarks(finding)])
        else:
            _print(describe(finding, f" after shrinking{_saved_as(finding)}"))

    def summary(self, seed: int, replay_command: str) -> Iterator[str]:
        """Yield a line for each kind of failure, and the command that replays the shortest script."""
        examples = sorted(self._examples.values(), key=by_length)
        found = f"{counted(len(examples), 'kind')} of failure" if examples else "no violation"
        scope = f" in {_counted_sources(self.runs)}" if self.runs else ""
        seed_note = f" (--seed {seed})" if self.runs["random script"] else ""
        yield f"Found {found}{scope}{seed_note}{':' if examples else '.'}"
        for example in examples:
            reference = f", see {printable(example.path, 500)}" if example.path else ""
            yield f"  {example.title}: {_counted_sources(self.failures[example.kind])}{reference}"
        if paths := [example.path for example in examples if example.path]:
            yield f"Fix this one first: {replay_command} {printable(shlex.quote(paths[0]), 500)}"

    def _print_saved(self, finding: Finding, is_first: bool) -> None:
        """Explain a failure. Show only the first script of each kind, and quote each error of a crash only once."""
        location = f" in {printable(finding.trial.case.name, 500)}{_saved_as(finding)}"
        error = " ".join(notes_of_stderr(finding.trial.run))
        if is_first:
            self._printed_scripts.add(finding.trial.case.script)
            _print(describe(finding, location))
        elif finding.kind is Kind.CRASH and error in self._crash_errors:
            _print([headline(finding, location)])
        else:
            _print([headline(finding, location), explanation(finding)])
        if finding.kind is Kind.CRASH:
            self._crash_errors.add(error)

    def _save(self, finding: Finding, name: str = "") -> Finding:
        """Return the finding with the line numbers of its file, and with that file's path if it could be written."""
        signals.block()
        try:
            finding = with_header(finding, self._tests, self._defaults)
            finding = finding._replace(path=str(save(finding, self._folder, name)))
        except OSError as error:
            self.save_error = self.save_error or f"{error.filename or self._folder}: {error.strerror}"
        finally:
            self._keep_if_shortest(finding)
            signals.unblock()
        return finding

    def _keep_if_shortest(self, finding: Finding) -> None:
        self._examples[finding.kind] = min(finding, self._examples.get(finding.kind, finding), key=by_length)


def show_progress(share: float, activity: str) -> None:
    """Draw the progress bar, if stderr is a terminal. *share* is how much of the current activity is done."""
    bar = f"{share:4.0%} |{'#' * int(share * _BAR_WIDTH):{_BAR_WIDTH}}| {activity}"
    # The cursor returns to the start of the line, where a reader of stdout such as tee may print next.
    _draw(bar[: terminal.size(2).columns - 1] + "\r")


def hide_progress() -> None:
    """Erase the progress bar."""
    _draw("")


def _draw(text: str) -> None:
    if terminal.supports_ansi(2):
        terminal.draw(2, terminal.ERASE_LINE + text)


def _print(lines: Iterable[str]) -> None:
    hide_progress()
    print("\n".join(lines), end="\n\n", flush=True)


def _saved_as(finding: Finding) -> str:
    return f", saved as {printable(finding.path, 500)}" if finding.path else ""


def _counted_sources(counts: Counter[Source]) -> str:
    return listed(counted(number, source) for source, number in counts.items())
