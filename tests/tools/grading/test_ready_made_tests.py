"""Properties of the ready-made short tests."""

from itertools import pairwise

import pytest
from submissions.variants import ListsServerTwice, Plain
from support.ready_made import answers_of, marked, ready_made

from tools.grading.judging.excerpts import is_long


class PrefersNewestConnection(ListsServerTwice):
    def servers(self, client: int) -> list[int]:
        return super().servers(client)[::-1]


def test_no_store_can_be_taken_for_a_later_answer() -> None:
    pairs = ((case.name, *pair) for case in ready_made() if not is_long(case) for pair in pairwise(case.questions))
    assert [(name, one.line) for name, one, following in pairs if not one.key and following.key != b"end"] == []


@pytest.mark.parametrize("store", [ListsServerTwice, PrefersNewestConnection])
def test_server_that_is_listed_twice_is_caught(store: type[Plain]) -> None:
    assert not all(marked(case, answers_of(store(), case)).correct for case in ready_made() if not is_long(case))
