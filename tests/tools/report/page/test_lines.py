"""Browser tests for what the report shows at each line of a script, and under a filter."""

from pathlib import Path
from typing import Any

import pytest
from support.pages import use
from support.reports import current, filter_key, opened, size, table
from support.why_oracle import SERVERS, World, gets_of, random_script

from daadkvs import Run

pytestmark = pytest.mark.long

LINES = random_script(7, 120)

AT_EVERY_LINE = """() => run.ran.map((line) => {
    script.select(line);
    const cells = (row) => [...row.cells].slice(1).map((cell) => cell.querySelector(".value")?.textContent ?? null);
    return {
        current: script.current.line,
        down: [...document.querySelectorAll("#table thead .dead")].map((head) => +head.textContent.match(/\\d+/)),
        stores: Object.fromEntries([...document.querySelectorAll("#table tbody tr")].map((row) =>
            [row.cells[0].textContent, cells(row)])),
        missing: [...document.querySelectorAll("#canvas text.why")].map((label) => label.textContent),
    };
})"""


@pytest.fixture(scope="module")
def random_report(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("random") / "report.html"
    with Run(gossip_interval=0) as run:
        run.script("\n".join(LINES), check=False)
        run.report(path)
    return path


def test_every_line_shows_the_state_after_it(random_report: Path, chromium: Any) -> None:
    with opened(chromium, random_report) as page:
        shown = page.evaluate(AT_EVERY_LINE)
    world = World()
    for line, state in zip(LINES, shown, strict=True):
        world.run(line)
        keys = {put.key for put in world.puts.values()}
        winners = {key: [(put := world.winner(server, key)) and put.value for server in SERVERS] for key in keys}
        assert (state["current"], state["stores"]) == (world.line, winners), line
        assert state["down"] == sorted(world.killed) or not keys, line
    stale = [get for get in gets_of(LINES) if get.answer == "ERR_DEP"]
    for get in stale:
        for server, label in zip(get.world.usable(get.client), shown[get.line - 1]["missing"], strict=True):
            assert label in true_labels(get.world, get.client, get.key, server)
    assert stale


def true_labels(world: World, client: int, key: str, asked: int) -> set[str]:
    """Return the labels that the diagram may give to the write that an ERR_DEP was missing."""
    return {
        f"{put.value}: "
        + ("its server is dead" if one in world.killed else "not sent yet" if one in near else "partitioned")
        for near in [world.partition(asked)]
        for one in SERVERS
        for put in world.siblings(one, key)
        if put >= world.seen[client, key][0]
    }


@pytest.mark.parametrize("screen", ["phone", pytest.param("laptop", marks=pytest.mark.search)])
def test_filter_is_visible_and_obeyed(screen: str, random_report: Path, chromium: Any) -> None:
    stale = [get for get in gets_of(LINES) if get.answer == "ERR_DEP"]
    assert {get.key for get in stale} == {"k", "m"}
    with opened(chromium, random_report, viewport=size(screen)) as page:
        assert page.is_hidden("#filtered")
        filter_key(page, "m")
        use(page, "[data-kind=links]")
        use(page, "[data-process='server 0']")
        for _ in range(3):
            page.click("#next-dependency")
            assert current(page).endswith(" m")
        page.locator("#table").scroll_into_view_if_needed()
        assert (
            page.inner_text("#filtered span") == "Filtered: only the key m; without 1 of 10 processes; without links."
        )
        assert 0 <= page.locator("#filtered").bounding_box()["y"] < size(screen)["height"] / 2
        page.evaluate("line => script.select(run.ran[line - 1])", next(get.line for get in stale if get.key == "k"))
        assert table(page)[1][0] == "k", "the key of the selected get is shown too"
        page.click("#filtered button")
        assert page.is_hidden("#filtered") and page.input_value("#key") == ""
        assert page.evaluate("[layout.key, layout.hidden.size, layout.shown.links]") == ["", 0, True]
        filter_key(page, "m")
        page.click("#predict")
        assert page.is_hidden("#filtered") and page.evaluate("layout.key") == ""
