"""Random walks over the controls of the page. `--search` runs more of them, and `--seeds` sets how many."""

from pathlib import Path
from typing import Any

import pytest
from support.play_page import visited
from support.play_walk import PlayWalk
from support.playing import PlayProcess

pytestmark = pytest.mark.long

LESSONS = ("1-partition", "2-sessions", "5-chain", "4-revival", "shopping-cart")


def test_short_walk(play: PlayProcess, chromium: Any, tmp_path: Path) -> None:
    assert play.post("lesson", name=LESSONS[0]) == {}
    with visited(chromium, play.address, reduced_motion="reduce") as page:
        PlayWalk(page, play, 0, tmp_path).walk(15, has_slow_command=True)


@pytest.mark.search
def test_walk(walk_seed: int, play: PlayProcess, chromium: Any, tmp_path: Path) -> None:
    start = ("lesson", "new", "exercise")[walk_seed % 3]
    assert play.post(start, name=LESSONS[walk_seed % len(LESSONS)], number=0) == {}
    if start == "exercise":
        play.do("# Answer: my own")
    with visited(chromium, play.address, reduced_motion="no-preference" if walk_seed % 2 else "reduce") as page:
        PlayWalk(page, play, walk_seed, tmp_path).walk(30, has_slow_command=walk_seed % 4 < 2)
