"""The limit on the nesting of JSON and TOML."""

import json
import random
import re
import tomllib
from collections.abc import Callable

import pytest

from base.system.nesting import JSON, MAX_NESTING, TOML, NestingError, check_nesting

TRICKY = "[]{}\"\"''\\#\n a"


def noise(rng: random.Random) -> str:
    return "".join(rng.choices(TRICKY, k=rng.randrange(8)))


def nested_json(depth: int, rng: random.Random) -> str:
    value: object = noise(rng)
    for _ in range(depth):
        value = rng.choice(
            [[noise(rng), value], [[], value] if value and isinstance(value, list) else [value], {noise(rng): value}]
        )
    return json.dumps(value)


def toml_string(rng: random.Random) -> str:
    """Return one valid string of any of the four kinds."""
    for _ in range(1000):
        quotes = rng.choice(['"', "'", '"""', "'''"])
        string = quotes + noise(rng) + quotes
        try:
            if len(tomllib.loads(f"a = [{string}, 1]")["a"]) == 2:
                return string
        except tomllib.TOMLDecodeError:
            pass
    raise AssertionError("no valid string")


def nested_toml(depth: int, rng: random.Random) -> str:
    value = "1"
    for _ in range(depth):
        comment = noise(rng).replace("\n", "")
        value = rng.choice([f"[{toml_string(rng)}, #{comment}\n{value}]", f"{{a = {value}}}"])
    return f"[table]\na = {value}"


def depth_of(value: object) -> int:
    if not isinstance(value, list | dict):
        return 0
    return 1 + max(map(depth_of, value.values() if isinstance(value, dict) else value), default=0)


@pytest.mark.parametrize(
    ("generate", "parse", "syntax"),
    [(nested_json, json.loads, JSON), (nested_toml, lambda text: tomllib.loads(text)["table"]["a"], TOML)],
    ids=["JSON", "TOML"],
)
def test_limit_is_exact_whatever_strings_contain(
    generate: Callable[[int, random.Random], str], parse: Callable[[str], object], syntax: re.Pattern[str]
) -> None:
    rng = random.Random(0)
    for _ in range(10):
        allowed, refused = generate(MAX_NESTING, rng), generate(MAX_NESTING + 1, rng)
        assert (depth_of(parse(allowed)), depth_of(parse(refused))) == (MAX_NESTING, MAX_NESTING + 1)
        check_nesting(allowed, syntax)
        with pytest.raises(NestingError):
            check_nesting(refused, syntax)


@pytest.mark.parametrize(
    "text", [json.dumps([[]] * 500), json.dumps([{}] * 500), json.dumps("[" * 500), '"' + "[" * 500]
)
def test_many_brackets_are_not_nesting(text: str) -> None:
    check_nesting(text)


@pytest.mark.parametrize("level", ["[", '{"a": ', "[0, ", '["], ", ', '["], [", ', '["]", ', '["}", '])
def test_counting_brackets_lets_no_deep_text_pass(level: str) -> None:
    """Each text only opens levels, and looks a little like a flat list of lists."""
    check_nesting(level * MAX_NESTING)
    with pytest.raises(NestingError):
        check_nesting(level * (MAX_NESTING + 1))


def test_list_of_pairs_is_not_scanned() -> None:
    """A history has such lists, as long as the store. This syntax would refuse any long text that it scans."""
    check_nesting(json.dumps([["key", "value"]] * 500), re.compile("(?P<open>.)"))
