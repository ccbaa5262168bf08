"""Assemble the self-contained HTML report from a timeline and the files in page/.

The report embeds its only library, D3 7.9.2. Timeline libraries draw neither arrows nor partitions, and a UI framework
would be larger than the code that it replaced. The events are stored by column and compressed (packing.py), and only
the visible part is drawn.
"""

import html
import re
import shlex
from collections.abc import Iterable
from graphlib import TopologicalSorter
from pathlib import Path
from typing import Any

from tools.report.diff import differences
from tools.report.packing import pack
from tools.report.timeline import RunTimeline

ASSETS = Path(__file__).resolve().parent / "page"

ENTRY_MODULE = "main"

STYLES = ("base.css", "layout.css", "toolbar.css", "panels.css", "print.css")
"""The style sheets for everything but the diagram, in cascade order."""

IMPORT = re.compile(r'^import [^;]* from "\./([\w-]+)\.js";\n', re.MULTILINE)
EXPORT = re.compile(r"^export (?=(?:async )?(?:function\*?|class|const) (\w+))", re.MULTILINE)


def page(
    timeline: RunTimeline, title: str, *, verdict: dict[str, Any] | None = None, outcomes: dict[str, Any] | None = None
) -> str:
    """Render the report of one run. *verdict* and *outcomes* come from assessment.py."""
    return _page(title, [pack(timeline, verdict=verdict, outcomes=outcomes)], timeline)


def comparison(one: RunTimeline, other: RunTimeline, title: str, names: tuple[str, str]) -> str:
    """Render a report that shows two runs side by side, labelled with *names*."""
    return _page(
        title, [pack(one, name=names[0], differences=differences(one, other)), pack(other, name=names[1])], one
    )


def _page(title: str, runs: list[str], timeline: RunTimeline) -> str:
    template = _asset("page.html")
    substitutions = {
        "{{title}}": html.escape(title),
        "{{command}}": html.escape(shlex.join(["./master.py", *timeline.options])),
        "{{diagram-style}}": _asset("diagram.css"),
        "{{page-style}}": "".join(map(_asset, STYLES)),
        "{{data}}": "\n".join(f'<script type="text/plain" class="run">{run}</script>' for run in runs),
        "{{d3}}": _asset("d3.v7.9.2.min.js"),
        "{{script}}": "\n".join(['"use strict";', *map(_module, _module_order())]),
    }
    return re.sub(r"{{[a-z0-9-]+}}", lambda match: substitutions[match[0]], template)


def _module_order() -> Iterable[str]:
    """List the JavaScript modules so that each comes after the modules that it imports."""
    imports: dict[str, list[str]] = {}
    pending = [ENTRY_MODULE]
    while pending:
        name = pending.pop()
        if name not in imports:
            imports[name] = IMPORT.findall(_asset(f"{name}.js"))
            pending += imports[name]
    return TopologicalSorter(imports).static_order()


def _module(name: str) -> str:
    """Wrap a module in a function scope, because a page that is opened as a file cannot import modules."""
    source = _asset(f"{name}.js")
    exports = ", ".join(EXPORT.findall(source))
    body = EXPORT.sub("", IMPORT.sub("", source))
    return f"const {{ {exports} }} = (() => {{\n{body}\nreturn {{ {exports} }};\n}})();"


def _asset(name: str) -> str:
    return (ASSETS / name).read_text("utf-8")
