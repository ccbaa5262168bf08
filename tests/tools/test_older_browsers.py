"""Pages use only what browsers have had for about three years.

The browser tests run without newer functions (support/older_browser.py). This looks for what a script can't remove.
"""

import re

from scripts.dev.driver import ROOT

PATTERNS = ("tools/*/page/*.*s", "tools/*/page/*.html", "checking/outcomes/page.html", "docs/book/*.*s")
SOURCES = sorted(path for pattern in PATTERNS for path in ROOT.glob(pattern))

NEWER = re.compile(
    r"light-dark\(|\brgb\(from|::details-content|@scope|@starting-style|@property|^ +& "
    r"|\b(anchor-name|content-visibility|field-sizing|scrollbar-(color|gutter|width)|text-wrap):"
    r"|\bpopover|\bcheckVisibility\(",
    re.MULTILINE,
)
PREFIXED = ("backdrop-filter", "print-color-adjust", "user-select")


def test_sources_have_nothing_newer() -> None:
    assert {path.suffix for path in SOURCES} == {".css", ".html", ".js"}
    for path in SOURCES:
        text = path.read_text("utf-8")
        assert [match[0] for match in NEWER.finditer(text)] == [], path
        for name in PREFIXED:
            assert text.count(f" {name}:") == text.count(f" -webkit-{name}:"), path
