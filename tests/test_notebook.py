"""Run examples/notebook.ipynb and compare its stored output.

To update that output, run `pytest tests/test_notebook.py --rewrite` and review the diff.
"""

import re
from pathlib import Path
from typing import Any

import pytest

from scripts.dev.driver import ROOT, run

pytestmark = pytest.mark.long

nbclient = pytest.importorskip("nbclient", reason="needs the extra `notebook`")
nbformat = pytest.importorskip("nbformat")
pytest.importorskip("ipykernel")

NOTEBOOK = ROOT / "examples" / "notebook.ipynb"


@pytest.fixture(scope="module")
def executed() -> Any:
    """Run all cells in a new kernel, and return the notebook."""
    notebook = nbformat.read(NOTEBOOK, as_version=4)
    client = nbclient.NotebookClient(
        notebook,
        timeout=120,
        kernel_name="python3",
        coalesce_streams=True,  # otherwise the chunks of a cell's output depend on timing
        resources={"metadata": {"path": str(NOTEBOOK.parent)}},
    )
    return client.execute()


def outputs_of(cell: Any) -> list[str]:
    """Return a cell's output as text. Diagrams become a placeholder, because their timing varies."""
    texts = []
    for output in cell.get("outputs", ()):
        html = output.get("data", {}).get("text/html")
        text = html or output.get("text") or output.get("data", {}).get("text/plain", "")
        texts.append("a diagram" if "<svg" in text else text.strip())
    return texts


def test_stored_output_is_current(executed: Any, request: pytest.FixtureRequest) -> None:
    if request.config.getoption("--rewrite"):
        rewrite(executed)
    stored = nbformat.read(NOTEBOOK, as_version=4)
    nbformat.validate(stored)
    for cell, now in zip(stored.cells, executed.cells, strict=True):
        assert outputs_of(cell) == outputs_of(now), cell.source
    assert sum(text == "a diagram" for cell in stored.cells for text in outputs_of(cell)) == 2


def rewrite(notebook: Any) -> None:
    """Save the notebook with its output, but without execution counts or machine-specific metadata."""
    for cell in notebook.cells:
        cell.metadata.clear()
        for output in cell.get("outputs", ()):
            if "execution_count" in output:
                output["execution_count"] = None
            if "text/html" in output.get("data", {}):
                output.data["text/plain"] = ""
        if cell.cell_type == "code":
            cell.execution_count = None
    notebook.metadata = nbformat.from_dict(
        {
            "kernelspec": {"display_name": "Python 3", "language": "python", "name": "python3"},
            "language_info": {"name": "python"},
        }
    )
    nbformat.write(notebook, NOTEBOOK)


def test_matches_second_lesson(executed: Any) -> None:
    lesson = (ROOT / "examples" / "2-sessions.txt").read_text()
    printed = re.findall("ERR_DEP|ERR_KEY|swordfish|mellon", run(lesson, "--gossip-interval", "0").stdout.decode())
    cells = [cell for cell in executed.cells if cell.cell_type == "code" and ".get(" in cell.source]
    output = "\n".join(text for cell in cells for text in outputs_of(cell) if text != "a diagram")
    answers = re.findall(r"^'?\(?'?(ERR_DEP|ERR_KEY|swordfish|mellon)'?,?", output, re.MULTILINE)
    assert answers == printed


def test_no_machine_specific_data() -> None:
    text = NOTEBOOK.read_text("utf-8")
    assert not re.search(r"/(?:home|root|tmp|work|usr)/|daadkvs-\d", text)
    assert str(Path.home()) not in text or str(Path.home()) == "/"
    assert '"execution_count": null' in text and not re.search(r'"execution_count": \d', text)
