"""Any bytes round-trip as keys and values: through gossip, recovery, histories, the checker and reports."""

import sys
import tempfile
from pathlib import Path
from random import Random
from xml.etree import ElementTree

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from support import forking

from base.diagnostics.tracing import read_run
from control.why.explain import format_value
from daadkvs import Run, Text
from scripts.dev.driver import ROOT, wait_until
from tools.report.builder import build_timeline

pytestmark = pytest.mark.long

WHITESPACE = [chr(code).encode() for code in range(0x3001) if chr(code).isspace()]
SPECIAL = [b"", b"\0", b"\xff", b"\xed\xb2\x80", b"\xef\xbb\xbf", b"\x1a", b"#", b":", b'"', b"\\", b"{", b"ERR_DEP"]
BYTES = st.lists(st.sampled_from(WHITESPACE) | st.sampled_from(SPECIAL) | st.binary(), max_size=4).map(b"".join)


def raw(text: Text) -> bytes:
    return text if isinstance(text, bytes) else text.encode("utf-8", "surrogateescape")


def store_of(run: Run, server: int) -> dict[bytes, bytes]:
    return {raw(key): raw(value) for key, value in run.store(server).items()}


def assert_round_trip(pairs: list[tuple[bytes, bytes]], folder: Path) -> None:
    expected = dict(pairs)
    history, trace = folder / "history", folder / "trace"
    with Run(f"--history={history}", f"--trace={trace}", gossip_interval=0.01, data_dir=folder / "data") as run:
        run.script("joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1")
        for key, value in pairs:
            run.put(5, key, value)
        assert store_of(run, 0) == expected
        wait_until(lambda: store_of(run, 1) == expected, "gossip", poll_seconds=0.05)
        run.script("killServer 0\nkillServer 1\njoinServer 1")
        assert {key: run.get(6, key).raw for key in expected} == expected
        puts = [entry["value"] for entry in run.history()[1:] if (entry["f"], entry["type"]) == ("put", "ok")]
        assert [(raw(key), raw(value)) for key, value in puts] == pairs
        run.report(folder / "report.html")
        ElementTree.fromstring(run.diagram().svg)

    with Run(data_dir=folder / "data") as run:
        run.join_server(0)
        assert store_of(run, 0) == expected

    check = forking.run([sys.executable, ROOT / "scripts" / "check.py", history], capture_output=True, check=False)
    assert check.returncode == 0, check.stdout

    timeline = build_timeline(read_run(trace))
    assert len({write.key for write in timeline.writes}) == len(expected), "different keys stay different"
    assert len(timeline.operations) == len(pairs) + len(expected)
    assert [write.value for write in timeline.writes] == [format_value(value) for _, value in pairs]


def test_edge_cases(tmp_path: Path) -> None:
    cases = [b"a", b"v\nkillServer 0", Random(0).randbytes(1024)]
    cases += [data for part in WHITESPACE + SPECIAL for data in (part, part + b"a", b"a" + part)]
    as_keys = [(data, b"value %d" % number) for number, data in enumerate(cases)]
    as_values = [(b"key%d" % number, data) for number, data in enumerate(cases)]
    assert_round_trip(as_keys + as_values, tmp_path)


@pytest.mark.search
@settings(max_examples=3)
@given(st.lists(st.tuples(BYTES, BYTES), min_size=8, max_size=16))
def test_random_bytes(pairs: list[tuple[bytes, bytes]]) -> None:
    with tempfile.TemporaryDirectory() as folder:
        assert_round_trip(pairs, Path(folder))
