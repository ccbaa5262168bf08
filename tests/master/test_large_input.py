"""Large scripts, and input that exceeds the size limits."""

import sys
from random import Random

import pytest
from support import tiers
from support.results import assert_errors, assert_silent

from scripts.dev.driver import run

MIB = 1 << 20
PAIR = "joinServer 0\njoinClient 5 0\n"


@pytest.mark.search
def test_4000_puts() -> None:
    lines = [f"joinServer {server}" for server in range(5)]
    lines += [f"joinClient {10 + server} {server}" for server in range(5)]
    expected = {}
    for number in range(4000):
        key, value = f"key-{number % 900}", f"{number}-".ljust(800, chr(97 + number % 26))
        lines.append(f"put {10 + number % 5} {key} {value}")
        expected[key] = value
    lines += ["stabilize", *(f"printStore {server}" for server in range(5))]
    result = run("\n".join(lines))
    assert_silent(result)
    assert result.stdout == 5 * "".join(f"{key}:{expected[key]}\n" for key in sorted(expected)).encode()


@pytest.mark.long
def test_large_value_replicates() -> None:
    value = Random(4).randbytes(4 * MIB).translate(None, b"\r\n\t ") + b"!"
    script = PAIR.encode() + b"joinServer 1\nput 5 k " + value + b"\nstabilize\nget 5 k\nprintStore 1\n"
    result = run(script, "--gossip-interval", "0")
    assert_silent(result)
    assert result.stdout == 2 * (b"k:" + value + b"\n")


@pytest.mark.long
def test_value_limit() -> None:
    value = b"x" * (64 * MIB)
    script = [PAIR.encode(), b"put 5 k ", value, b"\nput 5 k ", value, b"y\nget 5 k\nprintStore 0\nget 5 l"]
    result = run(b"".join(script), "--gossip-interval", "0")
    assert_errors(result, [4])
    assert result.stdout == 2 * (b"k:" + value + b"\n") + b"l:ERR_KEY\n"


def test_key_limit() -> None:
    key = "k" * (64 << 10)
    result = run(f"{PAIR}put 5 {key} v\nput 5 {key}k v\nget 5 {key}\nget 5 {key}k\n")
    assert_errors(result, [4, 6])
    assert result.stdout == f"{key}:v\n".encode()


@pytest.mark.long
def test_100_000_lines() -> None:
    filler = ["# a comment", "", "   ", "get 5 k", "#", "\t"]
    lines = [filler[number % 6] for number in range(100_000)]
    lines[50_000] = "put 5 k v"
    lines[99_998] = "nonsense"
    result = run(f"{PAIR}" + "\n".join(lines))
    assert_errors(result, [100_001])
    before = sum(line.startswith("get") for line in lines[:50_000])
    after = sum(line.startswith("get") for line in lines[50_000:])
    assert result.stdout == b"k:ERR_KEY\n" * before + b"k:v\n" * after


OVERSIZED = {  # name: (start of the line, repeated part, end of the line, size in MiB, error)
    "short words": (b"put 5 k ", b"ab ", b"end", 64, "at most 67108864 are allowed"),
    "non-ASCII words": (b"put 5 k ", "é ".encode(), b"end", 64, "at most 67108864 are allowed"),
    "many ids": ("joinServer é".encode(), b" 12", b"", 60, "wrong number of arguments"),
    "whitespace": (b"joinServer", "\xa0".encode(), b"x", 60, "not an id"),
    "shape": (b"shapeConnection 0 5 ", b"1ms ", b"", 60, "at most 65536 are allowed"),
    "unknown command": (b"", b"ab ", b"", 60, "unknown command"),
    "long line": (b"put 5 k ", b"ab ", b"", 70, "longer than 67239936 bytes"),
    "JSON value": (b'{"f": "put", "ids": [5], "key": "k", "value": "', b"\\u0000", b'end"}', 384, "at most 67108864"),
    "JSON line": (b'{"f": "', b"x", b'"}', 400, "longer than 403439616 bytes"),
}


@pytest.mark.skipif(sys.platform != "linux", reason="not applicable: only Linux enforces ulimit -v")
@tiers.parametrize("case", ci=["non-ASCII words", "many ids", "whitespace", "shape", "JSON line"], search=OVERSIZED)
@pytest.mark.long
def test_refusal_under_memory_limit(case: str) -> None:
    start, part, end, size, error = OVERSIZED[case]
    script = b"".join([PAIR.encode(), start, part * (size * MIB // len(part)), end, b"\nget 5 k\n"])
    options = ["--json"] if case.startswith("JSON") else []
    result = run(script, *options, prefix=("sh", "-c", 'ulimit -v 1500000 && exec "$@"', "sh"))
    assert error in result.stderr + result.stdout.decode()
    assert len(result.errors) <= 1
    assert b"ERR_KEY" in result.stdout, "the next command runs"
