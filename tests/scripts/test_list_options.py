"""An option that takes a list adds to it when it is repeated, in every program."""

import argparse
import importlib
import re
from random import Random
from typing import NoReturn

import pytest

from control.console import command_line
from control.settings import Arguments, _make_engine
from scripts.dev.driver import ROOT

WITH_PARSER = {path.stem for path in (ROOT / "scripts").glob("*.py") if ".add_argument" in path.read_text("utf-8")}

PROGRAMS = sorted(WITH_PARSER - {"subcommands"})
"""The dispatcher would start the master here, which changes this process's environment and signal handlers."""


class ParserFoundError(Exception):
    """Stops a program as soon as it has built its parser."""


def parser_of(program: str) -> argparse.ArgumentParser:
    def stop(parser: argparse.ArgumentParser, *_: object, **__: object) -> NoReturn:
        raise ParserFoundError(parser)

    if program == "master":
        return command_line._parser("0")
    main = importlib.import_module(f"scripts.{program}").main
    with pytest.MonkeyPatch.context() as patch, pytest.raises(ParserFoundError) as found:
        patch.setattr(argparse.ArgumentParser, "parse_args", stop)
        patch.setattr(argparse.ArgumentParser, "parse_intermixed_args", stop)
        main()
    return found.value.args[0]


def takes_list(option: argparse.Action) -> bool:
    """Check for several arguments, or for an example such as `a,b,c` in the help."""
    has_commas = re.search(r"\w,\w", f"{option.metavar} {option.help}".replace(",000", "")) is not None
    return option.nargs in ("+", "*") or has_commas


@pytest.mark.long
@pytest.mark.parametrize("program", ["master", *PROGRAMS])
def test_no_option_drops_its_earlier_values(program: str) -> None:
    options = [action for action in parser_of(program)._actions if action.option_strings and takes_list(action)]
    assert [option.option_strings for option in options if isinstance(option, argparse._StoreAction)] == []


def test_hosts_are_added_once() -> None:
    arguments = parser_of("master").parse_args(["--hosts", "a,b", "--hosts", "b,c"], Arguments())
    assert _make_engine(arguments).hosts == ("a", "b", "c")


def test_value_sizes_are_added_and_replace_the_default() -> None:
    sizes = parser_of("generate").parse_args(["--value-size", "1,2", "--value-size", "3:5"]).value_size
    assert {sizes.choose(Random(seed)) for seed in range(100)} == {1, 2, 3}
