"""Run a transcript against a real master. tests/master/test_transcripts.py describes the format."""

import re
import shutil
import signal
from pathlib import Path

from scripts.dev.driver import ROOT, MasterProcess, wait_until
from support.batches import PADDING
from support.command_pairs import COMMAND_FILES

TRANSCRIPTS = sorted((ROOT / "tests" / "transcripts").glob("[!.]*.txt"))

SIGNALS = {"@kill": signal.SIGKILL, "@stop": signal.SIGSTOP, "@continue": signal.SIGCONT}


def uses_the_system_differently(path: Path) -> bool:
    """Return whether a script has faults, options, batches, shaped links or restarts.

    The others differ from all-nine-commands.txt only in what the pure modules decide.
    """
    return bool(re.search(rb"^(@|\+ |shapeConnection)|^killServer.*^joinServer", path.read_bytes(), re.M | re.S))


def first_of_each_family(scripts: list[Path]) -> dict[str, Path]:
    """Map the first word of the scripts' names to the first such script that `uses_the_system_differently`."""
    return {path.stem.partition("-")[0]: path for path in reversed(scripts) if uses_the_system_differently(path)}


def is_printed(line: bytes) -> bool:
    return line.startswith((b"> ", b"! ")) or line in (b">", b"!")


def is_idle(line: bytes) -> bool:
    """Return whether a line is blank or a comment. Those don't start the master, so they may precede @options."""
    return not line.strip() or line.strip().startswith(b"#")


class Backend:
    """Where a transcript runs: on this machine, with its stores in *directory*."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def start(self, options: list[str]) -> MasterProcess:
        """Start a master."""
        return MasterProcess(*options)

    def find(self, name: str) -> Path:
        """Return the path of a file in the data directory."""
        return self.directory / name


def assert_expected_output(path: Path, backend: Backend) -> None:
    """Run one of `TRANSCRIPTS` or `COMMAND_FILES`, and compare what it prints."""
    lines = path.read_bytes().split(b"\n")
    actual = Transcript(lines, backend).run()
    if path in COMMAND_FILES:
        expected = path.with_suffix(".out").read_bytes().split(b"\n")[:-1]
        assert list(filter(is_printed, actual)) == [b"> " + line for line in expected]
    else:
        assert actual == lines


class Transcript:
    """A transcript that is being run."""

    def __init__(self, lines: list[bytes], backend: Backend) -> None:
        self._lines = lines
        self._backend = backend
        self._options = ["--gossip-interval", "0"]
        self._master: MasterProcess | None = None
        self._waiting = b""  # commands to be sent with the next one

    def run(self) -> list[bytes]:
        """Run the transcript, and return its lines with the actual output in place of the expected output."""
        actual: list[bytes] = []
        try:
            for number, line in enumerate(self._lines):
                if not is_printed(line):
                    actual += [line, *self._step(line, self._expected_below(number))]
            self._stop()
        finally:
            if self._master is not None:
                self._master.process.kill()
        return actual

    def _expected_below(self, number: int) -> list[bytes]:
        expected = []
        for line in self._lines[number + 1 :]:
            if not is_printed(line):
                break
            expected.append(line)
        return expected

    def _step(self, line: bytes, expected: list[bytes]) -> list[bytes]:
        word, *rest = line.decode("utf-8", "surrogateescape").split(" ")
        if word == "@options":
            assert self._master is None, "@options must precede the commands"
            self._options = [option.replace("{data}", str(self._backend.directory)) for option in rest]
        elif word in SIGNALS:
            self._running().signal(" ".join(rest), SIGNALS[word])
        elif word == "@restart":
            self._stop()
        elif word == "@await":
            return self._await(line.removeprefix(b"@await "), expected)
        elif word == "@damage":
            path = self._backend.find(rest[0])
            data = bytearray(path.read_bytes())
            data[len(data) // 2] ^= 0xFF
            path.write_bytes(data)
        elif word == "@remove":
            shutil.rmtree(self._backend.find(rest[0]))
        elif self._master is not None or not is_idle(line):
            return self._printed(line)
        return []

    def _printed(self, line: bytes) -> list[bytes]:
        if line.startswith(b"+ "):
            self._waiting += line[2:] + b"\n"
            return []
        output = self._running().do(self._waiting + line)
        self._waiting = b""
        where = str(self._backend.directory).encode()
        actual = [error.encode("utf-8", "surrogateescape").replace(where, b"{data}") for error in output.errors]
        errors = [b"! " + re.sub(rb"offset \d+: [^;]*", b"offset N: damage", error) for error in actual]
        return errors + [b"> " + printed for printed in output.stdout.split(b"\n")[:-1]]

    def _await(self, line: bytes, expected: list[bytes]) -> list[bytes]:
        printed: list[bytes] = []

        def as_expected() -> bool:
            printed[:] = self._printed(line)
            return printed == expected

        wait_until(as_expected, f"{line!r} to print {expected!r}")
        return printed

    def _running(self) -> MasterProcess:
        if self._master is None:
            self._master = self._backend.start(self._options)
            if any(line.startswith(b"+ ") for line in self._lines):
                self._master.do(PADDING)
        return self._master

    def _stop(self) -> None:
        with self._running() as master:
            master.do()  # the mark is an error of its own, so the status is always 1
            assert master.end() == 1
        self._master = None
