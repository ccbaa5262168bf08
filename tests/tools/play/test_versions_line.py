"""A script may have `versions` lines. test_page_editing.py tests their card."""

import pytest
from support.play_requests import running_page

from tools.play.lessons import catalogue

pytestmark = pytest.mark.long

SIBLINGS = """\
joinServer 0
joinServer 1
joinClient 5 0
joinClient 6 1
put 5 cart tea+jam
put 6 cart tea+egg
versions 0
stabilize
VERSIONS 00 cart
versions 6
versions 7
why
"""


def test_versions_lists_the_values_at_its_line_and_is_saved() -> None:
    with running_page() as page:
        page.open(SIBLINGS)
        *_, before, _, after, client, unknown, why = page.until_done()
        assert (before["store"], client["store"]) == ([["cart", "tea+jam"]], [["cart", "tea+egg"]])
        assert (after["plain"], after["store"]) == ("versions 0 cart", [["cart", "tea+egg"], ["cart", "tea+jam"]])
        assert unknown["error"] == "there is no server or client 7"
        assert "command field" in why["error"]
        saved = page.saved()
        assert (saved["text"], saved["differences"], saved["failure"]) == (SIBLINGS, [], "")


def test_versions_is_no_command_of_an_exercise() -> None:
    with running_page() as page:
        page.open("\n".join(catalogue()["9-outcomes"].exercises[0].solution()))
        page.type("versions 0", "versions 99")
        page.until_done()
        assert page.update()["exercise"]["missing"] is None
