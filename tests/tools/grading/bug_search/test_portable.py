"""Making a script unambiguous for every implementation."""

from control.language.grammar import parse
from tools.grading.bug_search.portable import make_portable


def portable(*lines: bytes) -> list[bytes]:
    return [command.line for command in make_portable(map(parse, lines))]


def test_marker_separates_two_stores() -> None:
    setup = [b"joinServer 0", b"joinClient 5 0"]
    assert portable(*setup, b"printStore 0", b"printStore 0") == [
        *setup,
        b"printStore 0",
        b"get 5 end",
        b"printStore 0",
    ]


def test_second_store_is_dropped_if_no_client_can_print_a_marker() -> None:
    assert portable(b"joinServer 0", b"printStore 0", b"printStore 0") == [b"joinServer 0", b"printStore 0"]
