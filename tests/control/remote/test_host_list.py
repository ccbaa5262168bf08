"""Tests of the parsers for --hosts and --place."""

import pytest

from control.remote.host_list import PlacementRules, natural_key, parse_hosts


def test_placement_rules() -> None:
    rules = PlacementRules("# a comment\n\n0: alpha  # not beta\n 1 - 3 :  beta two \n2: gamma\n007: delta#1")
    assert [rules.host_of(node_id) for node_id in range(9)] == [
        "alpha", "beta two", "gamma", "beta two", None, None, None, "delta#1", None,
    ]  # fmt: skip
    assert PlacementRules("").host_of(0) is None


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("0", "of the form"),
        ("0 alpha", "of the form"),
        ("0:", "of the form"),
        ("x: alpha", "of the form"),
        ("-1: alpha", "of the form"),
        ("1-: alpha", "of the form"),
        ("1-2-3: alpha", "of the form"),
        ("²: alpha", "of the form"),
        (f"{10**18}: alpha", "of the form"),
        ("3-2: alpha", "3-2 is empty"),
    ],
)
def test_bad_placement_rule(line: str, expected: str) -> None:
    with pytest.raises(ValueError, match=f"^line 2: .*{expected}"):
        PlacementRules(f"0: alpha\n{line}")


def test_natural_order() -> None:
    names = ["worker-10", "worker-2", "10.0.0.9", "10.0.0.10", "alpha", "2", "worker"]
    assert sorted(names, key=natural_key) == ["2", "10.0.0.9", "10.0.0.10", "alpha", "worker", "worker-2", "worker-10"]


@pytest.mark.parametrize(
    ("text", "names"),
    [
        ("alpha", ["alpha"]),
        ("beta,me@alpha, beta\n", ["beta", "me@alpha"]),
        ("node[08-10,3],gpu1", ["node08", "node09", "node10", "node3", "gpu1"]),
        ("r[1-2]n[3-4]-x", ["r1n3-x", "r1n4-x", "r2n3-x", "r2n4-x"]),
        ("10.0.0.1 ::1", ["10.0.0.1", "::1"]),
        ("alpha  # not gamma\nbeta#delta [\n", ["alpha", "beta"]),
        ("alpha slots=4\nbeta slots = 2 max_slots=8 # big\n", ["alpha", "beta"]),
        ("ssh://me@alpha:2222 beta.", ["ssh://me@alpha:2222", "beta."]),
    ],
)
def test_host_list(text: str, names: list[str]) -> None:
    assert parse_hosts(text) == names


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        *((text, "the list of hosts is empty") for text in ("", " , ", "# alpha")),
        *((text, "not a host") for text in ("a[1", "a1]", "-oProxyCommand=x", "a..x", "me@", "a\0", "a\udcff")),
        *((text, "not a range") for text in ("a[]", "a[x]", "a[2-1]")),
        *((text, "more than 10,000") for text in ("a[1-99999]", "a[1-9999]b[1-9999]c[1-9999]")),
        ("alpha:4", "write alpha without a process count, or ssh://alpha:PORT"),
        ("alpha 4", "process count"),
        ("alpha port=2222", ".ssh/config"),
    ],
)
def test_bad_host_list(text: str, cause: str) -> None:
    with pytest.raises(ValueError, match=cause):
        parse_hosts(text)
