"""The master's options and --help."""

import argparse
import re
from pathlib import Path

import pytest
from support.results import assert_silent

from control.console import command_line
from control.language import grammar
from scripts.dev.driver import ROOT, run


@pytest.mark.parametrize("columns", ["0", "1", "2", "5", "-7", "many", "9" * 30, "9" * 5000])
def test_help_with_odd_columns(columns: str) -> None:
    result = run("", "--help", environment={"COLUMNS": columns, "LINES": columns})
    assert (result.stderr, result.status) == ("", 0)
    assert b"--timeout" in result.stdout


@pytest.mark.parametrize(
    ("options", "why"),
    [
        (("--json", "--show"), "argument --show: not allowed with argument --json"),
        (("--record",), "argument --record: only with --json"),
    ],
    ids=lambda value: " ".join(value) if isinstance(value, tuple) else "",
)
def test_conflicting_options(options: tuple[str, ...], why: str) -> None:
    result = run("", *options)
    assert (result.stdout, result.status) == (b"", 2)
    assert why in result.errors[-1]


@pytest.mark.long
@pytest.mark.parametrize(
    "options",
    [
        ("--nonsense",),
        ("-", "--quiet", "-", "--nonsense"),
        ("--gossip-interval",),
        ("--gossip-interval", "-1"),
        ("--gossip-interval", "soon"),
        ("--gossip-interval", "nan"),
        ("--gossip-interval", "inf"),
        ("--timeout", "0"),
        ("--timeout", "1e-9"),
        ("--timeout", "x"),
        ("--fsync", "sometimes"),
        ("--data-dir",),
        ("--data-dir", "/dev/null"),
        ("--data-dir", "/dev/null/below"),
        ("--trace", "/dev/null/below"),
        ("--trace", "/proc"),
        ("--history", "/proc/none/below"),
        ("--batch-limit", "-1"),
        ("--batch-limit", "1e3"),
    ],
    ids=" ".join,
)
def test_invalid_options(options: tuple[str, ...]) -> None:
    result = run("joinServer 0\nnonsense\n", *options)
    assert (result.stdout, result.status) == (b"", 2)
    assert "Traceback" not in result.stderr
    assert "error" in result.stderr
    assert "nonsense" not in result.stderr.replace("--nonsense", "")


@pytest.mark.long
@pytest.mark.parametrize("option", ["--data-dir", "--trace"])
def test_deleted_working_directory(option: str, tmp_path: Path) -> None:
    gone = tmp_path / "gone"
    gone.mkdir()
    result = run(
        "joinServer 0\n", option, "here", prefix=("sh", "-c", f'cd "{gone}" && rmdir "{gone}" && exec "$@"', "sh")
    )
    assert (result.stdout, result.stderr, result.status) == (b"", "error: here: No such file or directory\n", 2)


@pytest.mark.parametrize(
    ("argv", "scripts"),
    [
        ("a --quiet b", "a b"),
        ("a --timeout 5 - --quiet b c", "a - b c"),
        ("a --quiet tour", "a tour.txt"),
        ("--quiet -- -a --json", "-a --json"),
        ("a --quiet -- --json", "a --json"),
        ("a --quiet b -- -c", "a b -c"),
    ],
)
def test_options_between_scripts(argv: str, scripts: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.argv", ["master.py", *argv.split()])
    parsed = command_line.parse("0")
    assert ([Path(name).name for name in parsed.scripts], parsed.quiet, parsed.json) == (scripts.split(), True, False)


def test_every_option_is_documented() -> None:
    result = run("", "--help")
    assert_silent(result)
    shown = result.stdout.decode()
    reference = "".join((ROOT / "docs" / page).read_text() for page in ("reference.md", "cluster.md"))
    for action in command_line._parser("0")._actions:
        if action.option_strings and action.help != argparse.SUPPRESS:
            assert action.help and action.option_strings[-1] in shown
            assert action.option_strings[-1] in reference
    for name in grammar.COMMANDS:
        assert grammar.usage(name) in shown
    assert "docs/" not in shown, "an installation has no docs"


def test_version() -> None:
    result = run("joinServer 0\n", "--version")
    assert_silent(result)
    assert re.fullmatch(rb"Daadkvs \d+\.\d+\.\d+\n", result.stdout)


def test_tilde_is_expanded(tmp_path: Path) -> None:
    home = {"HOME": str(tmp_path)}
    assert run("joinServer 0\n", "--data-dir=~/kept", environment=home, cwd=tmp_path).errors == []
    assert (tmp_path / "kept").is_dir()
    assert not (tmp_path / "~").exists()


def test_long_dash() -> None:
    result = run("", "–-gossip-interval", "0")
    assert result.status == 2
    assert "long dash" in result.stderr
