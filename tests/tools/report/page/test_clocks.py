"""Browser tests for vector clocks and concurrent writes in the report."""

from pathlib import Path
from typing import Any

import pytest
from support.reports import make_report, mark, opened, reported, table
from support.timelines import CLOCK_ONLY, CONFLICTS


@pytest.fixture(scope="module")
def conflicts(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return reported(CONFLICTS, tmp_path_factory.mktemp("conflicts"), "--gossip-interval", "0")


def test_every_concurrent_write_is_listed(conflicts: Path, chromium: Any) -> None:
    with opened(chromium, conflicts) as page:
        page.locator("#lines button", has_text="colour green").click()
        assert [" ".join(row.split()) for row in page.locator(".clocks tr").all_inner_texts()] == [
            "write S0 S1 S2",
            "green selected 0 1 0",
            "red earlier, loses 1 0 0",
            "blue later, wins 0 0 1",
            "white later, wins 1 0 2",
        ]
        assert "other entries" not in page.inner_text("#details")
        assert not page.locator("#details .tracing").is_visible()
        page.locator(".clocks button", has_text="white").click()
        assert page.locator(".clocks button").all_inner_texts() == ["green"]
        assert table(page)[1] == ["colour", "red (older)", "green (concurrent)", "white"]


def rows(page: Any, section: str) -> list[str]:
    return [" ".join(row.split()) for row in page.locator(f"{section} tbody tr").all_inner_texts()]


def test_put_merges_and_increments(conflicts: Path, chromium: Any) -> None:
    with opened(chromium, conflicts) as page:
        page.locator("#lines button", has_text="colour white").click()
        assert rows(page, ".step") == ["before 1 0 0", "from server 2 1 0 2", "after 1 0 2"]
        page.click("#details >> text=at server 2")
        assert rows(page, ".step") == ["before 0 0 1", "from client 10 1 0 0", "after 1 0 2"]
        assert "colour = white, now [1, 0, 2]" in page.locator("#canvas text.label").all_text_contents()


def test_exchange_without_a_write(chromium: Any, tmp_path: Path) -> None:
    with opened(chromium, make_report(tmp_path, CLOCK_ONLY)) as page:
        mark(page, "merges a clock").click()
        assert rows(page, ".step") == ["before 2 3 0", "from server 0 3 3 0", "after 3 3 0"]
        page.click("text=all vector clocks at this moment")
        page.wait_for_selector(".all-clocks table")
        assert {"client 11 2 3 0", "server 1 3 3 0", "server 2 2 1 0"} <= {*rows(page, ".all-clocks")}


@pytest.mark.long
def test_long_list_expands_and_writes_of_one_replica_are_ordered(chromium: Any, tmp_path: Path) -> None:
    script = CONFLICTS + "".join(f"put 12 shape v{number}\n" for number in range(30)) + "put 12 colour black\n"
    with opened(chromium, reported(script, tmp_path, "--gossip-interval", "0")) as page:
        page.locator("#lines button", has_text="shape round").click()
        assert page.locator(".clocks tbody button").count() == 12
        page.click("text=show all 30")
        assert page.locator(".clocks tbody button").count() == 30
        page.locator("#lines button", has_text="colour black").click()
        assert page.locator(".clocks button").all_inner_texts() == ["green"]


def test_table_says_which_entries_it_leaves_out(chromium: Any, tmp_path: Path) -> None:
    script = "".join(f"joinServer {n}\n" for n in range(7)) + "joinClient 10 3\nget 10 k\nput 10 k v\n"
    with opened(chromium, reported(script, tmp_path, "--gossip-interval", "0")) as page:
        page.locator("#lines button", has_text="get 10 k").click()
        assert rows(page, ".step") == [] and "Every entry is 0." in page.inner_text(".step")
        page.locator("#lines button", has_text="put 10 k v").click()
        assert rows(page, ".step") == ["before 0", "from server 3 1", "after 1"]
        assert "All other entries are 0." in page.inner_text(".step")


def test_clocks_of_six_servers_are_not_clipped(chromium: Any, tmp_path: Path) -> None:
    script = "".join(f"joinServer {n}\njoinClient 1{n} {n}\nput 1{n} colour lightgreen{n}\n" for n in range(6))
    script = script.replace("put 15", "killServer 0\njoinServer 0\nput 10 colour red\nput 15")  # a seventh column
    with opened(chromium, reported(script, tmp_path), viewport={"width": 1280, "height": 768}) as page:
        page.locator("#lines button", has_text="lightgreen5").click()
        page.click("text=all vector clocks at this moment")
        page.wait_for_selector(".all-clocks table")
        overflow = "boxes => boxes.map(box => box.scrollWidth - box.clientWidth)"
        assert page.locator(".vectors > div").evaluate_all(overflow) == [0, 0, 0]
