"""The page gets the fields that entries.py declares, and reads no others."""

import re
from typing import Any, get_args, get_origin, get_type_hints, is_typeddict

import pytest
from support.playing import PlayProcess

from tools.play.entries import Update
from tools.play.web_server import STATIC_FILES


def assert_declared(value: Any, kind: Any) -> None:
    """Check the names in every object within a value against its TypedDict."""
    if is_typeddict(kind) and value is not None:
        fields = get_type_hints(kind)
        assert value.keys() <= fields.keys(), kind
        for name, item in value.items():
            assert_declared(item, fields[name])
    elif get_origin(kind) in (dict, list):
        for item in value.values() if isinstance(value, dict) else value:
            assert_declared(item, get_args(kind)[-1])
    else:
        for alternative in filter(is_typeddict, get_args(kind)):
            assert_declared(value, alternative)


@pytest.mark.long
def test_update_has_only_declared_fields(play: PlayProcess) -> None:
    play.post("exercise", name="2-sessions", number=0)
    play.do(f"put 10 k {'v' * 200}", "joinClient 20 1", "put 20 k w", "shapeConnection 0 1 1ms", "stabilize")
    play.do("get 10 k", "printStore 0", "killServer 9")
    assert_declared(play.post("news", seen=0), Update)


def test_page_reads_only_declared_fields_of_an_update() -> None:
    source = "".join(path.read_text("utf-8") for path in STATIC_FILES.values())
    read = set(re.findall(r"\b(?:status|status\(\)|latest|update)\.(\w+)", source))
    assert {"generation", "deviations"} <= read <= {*get_type_hints(Update), "isAdvancing"}  # the page adds that one
