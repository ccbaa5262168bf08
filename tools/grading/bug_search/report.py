"""Saving and printing failures: the first in full, each other one as a line, and a summary at the end."""

import shlex
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Literal

from base.system.display import counted, listed, printable
from base.system.stop_signals import deferred_signals
from control.console.output import terminal
from tools.grading.bug_search.descriptions import describe, details
from tools.grading.bug_search.finding import Finding
from tools.grading.bug_search.saving import has_own_page, mark_as_outdated, page_of, save, save_run
from tools.grading.judging.marking import summarize

Source = Literal["trivial script", "test", "random script", "script"]
"""Where a script comes from, as the summary calls it. A plain "script" is one that is replayed."""

_BAR_WIDTH = 20

_KEPT = "The rest of this page describes a failure in an earlier run."


class SearchReport:
    """The output of one search or replay."""

    def __init__(self, folder: Path, replay_command: str) -> None:
        """Save failures in *folder*. *replay_command* lacks only the path of a script."""
        self.runs: Counter[Source] = Counter()
        self.failures: Counter[Source] = Counter()
        self.save_error = ""
        self._folder = folder
        self._replay_command = replay_command
        self._first: Finding | None = None  # the failure to fix first
        self._has_others = False
        self._with_page: set[str] = set()  # the scripts whose pages this search has written

    def add_failure(self, finding: Finding, source: Source) -> Finding:
        """Count, print and save a failed script, and return it with its path. Of a replayed one, update the page."""
        name = finding.trial.case.name
        with deferred_signals():
            self.failures[source] += 1
            if source == "script":
                finding = finding._replace(path=name)
                self._update_page(finding)
            else:
                finding = self._save(finding, f" in {name}", name)
            if self._first:
                self._list(finding, finding.path or name)
            else:
                self._first = finding
                _print(*describe(finding, f" in {printable(name, 500)}{_saved_as(finding)}"), *details(finding))
        return finding

    def add_shrunk(self, finding: Finding, is_first: bool) -> Finding:
        """Save and print the result of shrinking, and return it with its path. *is_first*: of the first failure."""
        with deferred_signals():
            finding = self._save(finding, " after shrinking")
            if is_first and self._first:
                _print("", *describe(finding, f" after shrinking{_saved_as(finding)}"))
                if finding.trial.case.script != self._first.trial.case.script:
                    _print(*details(finding))
                self._first = finding
            else:
                self._list(finding, f"{finding.path or finding.trial.case.name} (after shrinking)")
        return finding

    def add_pass(self, script: Path) -> None:
        """Update the page of a replayed script that has passed."""
        with deferred_signals(), self._noting_errors(script.parent):
            if has_own_page(script, self._folder):
                mark_as_outdated(script, "Passed in the latest replay", _KEPT)

    def finish_search(self) -> None:
        """Say on the pages that earlier runs have left in the folder that they aren't about this search."""
        title = "Not from the latest search" if self.failures else "The latest search found no failure"
        for script in sorted(self._folder.glob("*.txt")):
            with deferred_signals(), self._noting_errors(self._folder):
                if str(script) not in self._with_page and has_own_page(script, self._folder):
                    mark_as_outdated(script, title, f"{_KEPT} Replay the script to see whether it still fails.")

    def summary(self, seed: int) -> Iterator[str]:
        """Yield how many scripts have failed, and the page and the replay command of the first one."""
        counts = {source: counted(number, source) for source, number in self.runs.items()}
        if self.failures:
            counts = {source: f"{self.failures[source]} of {total}" for source, total in counts.items()}
        scripts = listed(["the trivial script"] * self.failures["trivial script"] + [*counts.values()])
        seed_note = f" (--seed {seed})" if self.runs["random script"] else ""
        yield f"Found {'failures' if self.failures else 'no violation'}{scripts and ' in '}{scripts}{seed_note}."
        yield from self._advice()

    def _list(self, finding: Finding, name: str) -> None:
        """Print the line of a failure other than the first."""
        if not self._has_others:
            self._has_others = True
            _print("", *self._advice(), "Other failures:")
        _print(f"  {printable(name, 500)}: {printable(summarize(finding.violation, finding.trial.run), 500)}")

    def _advice(self) -> Iterator[str]:
        if not self._first or not self._first.path:
            return
        path = self._first.path
        if path in self._with_page:
            yield f"Open this page for an explanation: {printable(str(page_of(Path(path))), 500)}"
        yield f"Fix this one first: {self._replay_command} {printable(shlex.quote(path), 500)}"

    def _save(self, finding: Finding, location: str, name: str = "") -> Finding:
        """Return the finding with the path of its file, if that could be written. *location* ends its page's title."""
        with self._noting_errors(self._folder):
            finding = finding._replace(path=str(save(finding, self._folder, name)))
            self._save_run(finding, location)
        return finding

    def _update_page(self, finding: Finding) -> None:
        """Let the page of a replayed script describe the first failure of this replay."""
        script = Path(finding.path)
        with self._noting_errors(script.parent):
            if finding.path not in self._with_page and has_own_page(script, self._folder):
                self._save_run(finding, " in the latest replay")

    def _save_run(self, finding: Finding, location: str) -> None:
        save_run(finding, location, self._replay_command)
        self._with_page.add(finding.path)

    @contextmanager
    def _noting_errors(self, folder: Path) -> Iterator[None]:
        """Keep a failure to write in *folder* for the end, so that the search goes on."""
        try:
            yield
        except OSError as error:
            self.save_error = f"{error.filename or folder}: {error.strerror}"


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


def _print(*lines: str) -> None:
    hide_progress()
    print(*lines, sep="\n", flush=True)


def _saved_as(finding: Finding) -> str:
    return f", saved as {printable(finding.path, 500)}" if finding.path not in ("", finding.trial.case.name) else ""
