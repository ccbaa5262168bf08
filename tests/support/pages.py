"""Helpers for making HTML reports and testing pages in a browser."""

import base64
import re
import subprocess
import sys
import zlib
from pathlib import Path
from typing import Any

from scripts.dev.driver import ROOT
from support import forking


def report(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    """Run scripts/report.py."""
    command = [sys.executable, str(ROOT / "scripts" / "report.py"), *map(str, arguments)]
    return forking.run(command, capture_output=True, text=True, check=False)


def data_of(page: Path) -> str:
    """Return the JSON embedded in a report, in the format of tools/report/packing.py."""
    found = re.findall(r'<script type="text/plain" class="run">(.*?)</script>', page.read_text("utf-8"))
    assert found
    return "\n".join(zlib.decompress(base64.b64decode(run)).decode("utf-8") for run in found)


def use(page: Any, control: str) -> None:
    """Click a control in the report's menu, and wait until the page has adapted."""
    page.evaluate("document.getElementById('menu').open = true")
    page.click(control)
    page.evaluate("document.getElementById('menu').open = false")
    wait_for_frame(page)


def wait_for_frame(page: Any) -> None:
    """Wait for a whole frame. A browser delays scroll and resize handlers until then."""
    page.evaluate("new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)))")


def resize(page: Any, size: dict[str, int]) -> None:
    """Resize the window, and wait until the page has adapted."""
    page.set_viewport_size(size)
    wait_for_frame(page)


def axe(page: Any) -> list[str]:
    """Return the WCAG 2.2 AA violations that axe finds."""
    from axe_playwright_python.sync_playwright import Axe

    options = {"runOnly": {"type": "tag", "values": ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"]}}
    options["resultTypes"] = ["violations"]  # skip the details of checks that pass
    found = Axe().run(page, options=options).response["violations"]
    return [f"{one['id']}: {[node['html'][:120] for node in one['nodes'][:3]]}" for one in found]
