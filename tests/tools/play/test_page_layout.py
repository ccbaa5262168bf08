"""Where the page puts things, and what a lesson folds away."""

from __future__ import annotations

from typing import Any

from support.play_page import LAPTOP, assert_unmoved, places, shown
from support.playing import PlayProcess


def test_kill_and_revival_move_no_node(page: Any, play: PlayProcess) -> None:
    """Server 3 has the only value. In the second round, its revival also heals a partition."""
    page.set_viewport_size(LAPTOP)
    for setup in (["put 11 k a"], [f"breakConnection {one} {other}" for one in (0, 1, 2) for other in (3, 4)]):
        shown(page, len(play.do(*setup)))
        before = places(page)
        for line in ("killServer 3", "joinServer 3"):
            shown(page, len(play.do(line)))
            assert_unmoved(before, places(page))
