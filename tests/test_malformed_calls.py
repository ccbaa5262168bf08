"""Every process refuses calls with malformed arguments, and its state stays unchanged."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any

import msgpack
import pytest
from support.lone_server import GET, Host, packed, served, used

import client
import server
import watchdog
from control import grammar
from control.hosts import load_roles
from formats.messages import Operation
from rpc import spawner, transport
from tools.dev.driver import LIMIT_SECONDS, wait_until

ARGUMENTS: dict[str, list[tuple[Any, ...]]] = {
    "state": [(), ("1",), (-1.0,), (float("nan"),), (float("inf"),), (1e300,), (None,), (1.0, 2.0)],
    "join": [(), ("text",), (5,), (None,), (b"", b"")],
    "link": [
        (),
        (b"",),
        (5, b""),
        ((5,), "text"),
        ((5,),),
        (("5",), b""),
        ((-1,), b""),
        ((1 << 63,), b""),
        ((), (), ()),
    ],
    "unlink": [(), (b"",), (5, b""), ((None,), b""), ((True,), b""), ((5.0,), b""), ((5,), None), ((5,), b"", b"")],
    "ping": [(1,)],
    "reachable": [(1,)],
    "context": [(), ("text",), (5,), (b"", b"")],
    "pull_from": [(), (5, 1.0), (("5",), 1.0), ((5,), "1"), ((5,), -1.0), ((5,), float("nan")), ((5, None), 1.0)],
    "print_store": [(1,)],
    "print_version": [(), ("text",), (5,), (None,), (b"k", b"k")],
    "print_more": [(1,)],
    "batch_answers": [(), (1,), ("1", 2), (1, None), (-1, 2), (1 << 64, 1), (1, 2, 3)],
    "release_batch": [(1,)],
    "execute": [
        *(
            (),
            ("text",),
            (5,),
            (None,),
            ((),),
            (b"\x90",),
            ((b"\x90",),),
            (GET[:2],),
            ((*GET, b"\x90"),),
            (GET, 1),
            GET,
        ),
        *(((*GET[:number], junk, *GET[number + 1 :]),) for number in range(3) for junk in ("text", 5, None, ())),
    ],
    "execute_batch": [
        *((), (1, 1, 1), ("1", 1, 1, GET), (1, -1, 1, GET), (1, 1, True, GET), (1, 1, 1, "x"), (1, 1, 1, b"\x90")),
        *((1, 1, 1, GET[:2]), (1, 1, 1, (*GET, b"\x90")), (1, 1, 1, (*GET[:2], None)), (1, 1, 1, *GET)),
    ],
    "pull": [(), ("text",), (5,), (b"", b"")],
}


@pytest.mark.long
@pytest.mark.parametrize("method", ARGUMENTS)
def test_wrong_arguments_are_refused_and_change_nothing(host: Host, method: str) -> None:
    before = host.contents()
    for arguments in ARGUMENTS[method]:
        with host.caller() as caller, pytest.raises(transport.RemoteError, match="wrong arguments"):
            caller.call(method, *arguments)
    assert host.contents() == before
    assert host.call("reachable") == (3,)


SEEN = [5, 0, 1, 1, [0, 1, 1]]

GOOD = [b"new", b"value", 5, None]


def mixed(*values: object) -> tuple[object, ...]:
    """Values of several types, to be taken one after another."""
    return values


def with_item(position: int, item: Any) -> list[Any]:
    return [*GOOD[:position], item, *GOOD[position + 1 :]]


def in_columns(*rows: list[Any]) -> tuple[bytes, ...]:
    """Puts and gets as `packed` makes them, of whatever stands in these rows."""
    keys, values, timestamps, seen = map(list, zip(*rows, strict=True))
    return tuple(map(msgpack.packb, (keys, [values, timestamps], seen)))


ROWS = [
    *(with_item(0, key) for key in mixed(5, None, "text", [], b"k" * (grammar.MAX_KEY + 1))),
    *(with_item(1, value) for value in mixed(5, "text", [], {}, True, b"v" * (grammar.MAX_VALUE + 1))),
    *(with_item(2, stamp) for stamp in mixed(-1, 1 << 63, (1 << 64) - 1, 1.5, None, "5", b"5", True, [])),
    *(with_item(3, seen) for seen in (5, "text", b"bytes", [5], SEEN[:4], [*SEEN, 1], {1: 2}, {b"k": b"v"})),
    *(with_item(3, seen) for seen in mixed(0, False, "", b"", [], {})),
    *([b"new", None, 5, seen] for seen in mixed(0, False, "", b"", [], {})),
    *(with_item(3, [*SEEN[:number], junk, *SEEN[number + 1 :]]) for number in range(4) for junk in (None, -1, "x")),
    *(with_item(3, [*SEEN[:4], junk]) for junk in (5, [1], [1, 2], [1, 2, None], [1, 2, -3], ["a", 2, 3], {"a": 1})),
    *(with_item(3, [*SEEN[:4], junk]) for junk in mixed(None, 0, "", b"", {}, "abc", b"abc")),
]
"""Each is a put or a get, but for one thing."""

NO_COLUMNS = [
    *map(msgpack.packb, mixed(5, None, "text", b"bytes", "", b"", {}, {b"k": b"v"}, [5], [[]], [[], []], [b"k", b"l"])),
    *(msgpack.packb(rest) for rest in ([[b"v"]], [[b"v"], [5], []], [[b"v"], []], [[], [5]], [b"v", [5]], [[b"v"], 5])),
    *(b"", b"\xc1", b"\x91" * 100_000, b"\xdd\xff\xff\xff\xff", b"\xdf\xff\xff\xff\xff", b"\xc6\xff\xff\xff\xff"),
    *(b"\x90\x90", b"\x91\xc7\x04\x01abcd", b"\x91\xd6\xff\0\0\0\0", b"\xa4\xff\xff\xff\xff", b"\x81\x90\x01"),
]
"""None of these is a column for one put."""

PUT = in_columns(GOOD)

MALFORMED = [
    *map(in_columns, ROWS),
    *(in_columns(GOOD, row) for row in ROWS),
    *((*PUT[:number], blob, *PUT[number + 1 :]) for number in range(3) for blob in NO_COLUMNS),
    *((*PUT[:number], column, *PUT[number + 1 :]) for number, column in enumerate(in_columns(GOOD, GOOD))),
    tuple(map(msgpack.packb, ([], [[], []], []))),
]


@pytest.mark.long
@pytest.mark.parametrize("method", ["execute", "execute_batch"])
def test_malformed_operations_are_refused_whole(host: Host, method: str) -> None:
    """Also if valid ones precede them: nothing of the call is carried out, and nothing is logged."""
    before = host.contents()
    log = (Path(host.path).parent / "store" / "log.0").read_bytes()
    with host.caller() as caller:
        for number, columns in enumerate(MALFORMED):
            arguments = (columns,) if method == "execute" else (number + 1, 5, 1, columns)
            with pytest.raises(transport.RemoteError):
                print(number, [column[:100] for column in columns], caller.call(method, *arguments))
    assert host.contents() == before
    assert (Path(host.path).parent / "store" / "log.0").read_bytes() == log


def test_a_group_with_a_malformed_part_is_given_up_and_the_next_is_not(host: Host) -> None:
    part = packed(Operation(b"k", b"v", 5, None))
    with host.caller() as one, host.caller() as other:
        waiting = one.send("execute_batch", 1, 5, 2, part)
        with pytest.raises(transport.RemoteError):
            other.call("execute_batch", 1, 6, 2, (*part[:2], b"\xc1"))
        assert other.call("batch_answers", 1, 6) is None
        assert waiting.wait() is None
        waiting = one.send("execute_batch", 2, 5, 2, part)
        assert other.call("execute_batch", 2, 6, 2, part) is not None
        assert waiting.wait() is not None
        one.call("release_batch")
    assert b"k:v\n" in host.call("print_store")


ENTRY = [9, 2, 2, "unix:/nowhere", []]

ENTRIES = [
    *mixed(5, "text", {}, [5], [[]], [ENTRY[:4]], [[*ENTRY, 1]], [ENTRY, 5]),
    *([[*ENTRY[:place], junk, *ENTRY[place + 1 :]]] for place in range(5) for junk in mixed(None, -1, b"x", ["x"])),
]
"""None of these is a list of entries of the book of links."""


@pytest.mark.parametrize("method", ["join", "link", "unlink", "context"])
def test_malformed_links_are_refused(host: Host, method: str) -> None:
    neighbours = ((9,),) if method in ("link", "unlink") else ()
    for packed_entries in (b"\xc1", b"\x91", *map(msgpack.packb, ENTRIES)):
        with host.caller() as caller, pytest.raises(transport.RemoteError):
            print(packed_entries, caller.call(method, *neighbours, packed_entries))
    assert host.call("reachable") == (3,)


CONTEXT: list[Any] = [[], []]

ASKED = [9, 2, True, 2, [], [CONTEXT, None]]

REQUESTS = [
    *(5, [], ASKED[:3], ASKED[:5], [*ASKED, 1], [*ASKED[:5], [CONTEXT]]),
    *([*ASKED[:place], junk, *ASKED[place + 1 :]] for place in range(6) for junk in mixed(None, "9", -1, 1.5, {4: []})),
    *([*ASKED[:4], entries, ASKED[5]] for entries in ENTRIES),
    *(
        [*ASKED[:5], [context, None]]
        for context in mixed(5, [], [[]], [[[1, 2]], []], [[[1, 2, "x"]], []], [[], [[1, 2, 3]]])
    ),
    *([*ASKED[:5], pull] for pull in ([[[[1, 2, -3]], []], None], [[[], [[1, 2, ["x"]]]], None], [CONTEXT, [1]])),
]


def test_malformed_pulls_are_refused(host: Host) -> None:
    """Of a neighbour: what it tells is kept, and read by the gossip's thread."""
    with neighbour(host, lambda request: None):
        for shape in REQUESTS:
            with host.caller() as caller, pytest.raises(transport.RemoteError):
                print(shape, caller.call("pull", msgpack.packb(shape)))
        assert host.call("pull", msgpack.packb(ASKED)) is not None
        host.put(b"more", b"to tell", 9)


@contextmanager
def neighbour(host: Host, answer: Callable[[bytes], bytes | None], ident: int = 9) -> Iterator[list[bytes]]:
    """A neighbour of the server's that answers its pulls so; gives the requests that come."""
    asked: list[bytes] = []

    class Neighbour(transport.Service):
        def exposed_pull(self, request: bytes) -> bytes | None:
            asked.append(request)
            return answer(request)

    address = transport.new_address(str(Path(host.path).parent), f"neighbour-{len(os.listdir(Path(host.path).parent))}")
    listener = transport.listen(address)
    threading.Thread(target=transport.accept_forever, args=(listener, Neighbour), daemon=True).start()
    if not host.links:
        host.links.start(3, host.address)
    host.links.start(ident, address)
    host.tell("join")
    try:
        yield asked
    finally:
        host.links.kill(ident)
        host.tell("unlink", (ident,))


def test_connections_to_neighbours_that_are_gone_are_not_kept(host: Host) -> None:
    answer = msgpack.packb([[delta([], CONTEXT), None], 0, []])
    with host.caller() as caller:
        for ident in range(100, 140):
            with neighbour(host, lambda request: answer, ident):
                assert caller.call("pull_from", (ident,), 5.0)[:3] == ((), (), None)
    wait_until(lambda: used(host.pid)[1] <= host.at_rest[1] + 10, "the connections' end")


WRITE = [b"from 9", b"v", 5, 9, 1, 1, []]


def delta(writes: Any, context: Any = None) -> bytes:
    packed: bytes = msgpack.packb([writes, context])
    return packed


ANSWERS: list[Any] = [
    *(
        b"",
        b"\xc1",
        msgpack.packb(5),
        msgpack.packb([]),
        msgpack.packb([[b"", None], 0, []]),
        msgpack.packb([[5, None], 0, []]),
    ),
    *(msgpack.packb([[delta([write])[:-1], None], 0, []]) for write in (WRITE,)),
    *(
        msgpack.packb([[delta([[*WRITE[:number], junk, *WRITE[number + 1 :]]]), None], 0, []])
        for number in range(7)
        for junk in mixed(None, "x", -1, 1.5, {}, [None])
    ),
    *(msgpack.packb([[delta([WRITE, WRITE[:6]]), None], 0, []]) for _ in (1,)),
    *(
        msgpack.packb([[delta([WRITE], context), None], 0, []])
        for context in mixed(5, [], [[]], [[[9, 1, "x"]], []], [[], [[9, 1, 5]]])
    ),
    *(msgpack.packb([[delta([WRITE]), cursor], 0, []]) for cursor in (5, [], [1, 2], [1, 2, "x"], "abc")),
    *(msgpack.packb([[delta([WRITE]), None], 0, entries]) for entries in ENTRIES),
    *(msgpack.packb([[delta([WRITE]), None], number, []]) for number in mixed(None, "x", -1, [])),
]


def test_malformed_answers_of_a_neighbour_are_not_learnt(host: Host) -> None:
    before = host.contents()
    current = b""
    with neighbour(host, lambda request: current):
        for current in ANSWERS:
            left, lost, refusal, _, faulty = host.call("pull_from", (9,), 5.0)
            assert (lost, refusal, faulty) == ((), None, ((9, "a malformed answer"),)), (current, left)
        assert host.contents() == before
        current = msgpack.packb([[delta([WRITE]), None], 0, []])
        assert host.call("pull_from", (9,), 5.0)[:3] == ((), (), None)
    assert b"from 9:v\n" in host.call("print_store")


def test_operations_with_some_bits_changed_never_spoil_a_store(host: Host) -> None:
    """Some still mean something: then that is stored, and read again by the next start (see `host`)."""
    random = Random(11)
    good = in_columns([b"first", b"1", 1, None], [b"k", b"v", 4, SEEN])
    stored = refused_ones = 0
    with host.caller() as caller:
        for _ in range(3000):
            columns = list(map(bytearray, good))
            for _ in range(random.randrange(1, 4)):
                (column,) = random.choices(columns, map(len, columns))
                column[random.randrange(len(column))] ^= 1 << random.randrange(8)
            try:
                caller.call("execute", tuple(map(bytes, columns)))
                stored += 1
            except transport.RemoteError:
                refused_ones += 1
        caller.call("execute", packed(Operation(b"first", b"1", 1 << 60, None)))
    assert stored > 100 and refused_ones > 100


OPTIONS = server.Options(3, 1, "x", 0.0, "never", 5.0, False)._asdict()


@pytest.mark.parametrize(
    "options",
    [
        b"",
        b"\xc1",
        *map(
            msgpack.packb,
            (
                5,
                [],
                {},
                {**OPTIONS, "more": 1},
                {name: value for name, value in OPTIONS.items() if name != "kept"},
                *({**OPTIONS, name: junk} for name in OPTIONS for junk in mixed(None, [], -1, b"x")),
            ),
        ),
    ],
)
def test_a_watchdog_refuses_options_that_are_none(tmp_path: Path, options: bytes) -> None:
    with served(watchdog._Watchdog(3, str(tmp_path))) as caller:
        with pytest.raises(transport.RemoteError, match="message"):
            caller.call("start", transport.new_address(str(tmp_path), "server"), options)
        assert caller.call("kill") is None
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    "arguments",
    [
        (),
        ("master", 1, "x"),
        ("client", -1, "x"),
        ("client", 1, b"x"),
        (5, 1, "x"),
        ("client", 1),
    ],
)
def test_the_spawner_refuses_what_is_no_start(tmp_path: Path, arguments: tuple[Any, ...]) -> None:
    with served(spawner.SpawnerService(load_roles(), str(tmp_path))) as caller:
        with pytest.raises(transport.RemoteError, match="wrong arguments"):
            caller.call("start", *arguments)
        with pytest.raises(transport.RemoteError, match="no such method"):
            caller.call("kill")
        reason = caller.call("start", "client", 1, "nowhere/x")
        assert reason == "no process can be started: No such file or directory"


@pytest.mark.parametrize("address", ["", "unix:", "unix:/nowhere", "unix:" + "x" * 200, "\0", "tls:x", "unix:a\0b"])
def test_a_client_lives_with_odd_addresses(address: str) -> None:
    with served(client._Client(5, 0)) as caller:
        caller.call("connect", 0, address, 1.0)
        assert caller.call("execute", b"k", None, 5) == (("unusable",), ((0, "died"),))


@pytest.mark.parametrize(
    "arguments",
    [
        *((), (b"k",), (b"k", None), (b"k", None, -1), (b"k", None, None), ("k", None, 5), (b"k", 5, 5)),
        *((b"k", None, 5, 5), ((b"k", None, 5),), (msgpack.packb([[b"k", None, 5]]),)),
    ],
)
def test_a_client_refuses_what_is_no_put_or_get(arguments: tuple[Any, ...]) -> None:
    with served(client._Client(5, 0)) as caller:
        with pytest.raises(transport.RemoteError, match="wrong arguments"):
            caller.call("execute", *arguments)
        assert caller.call("execute", b"k", None, 5) == (("unusable",), ())


@pytest.mark.parametrize(
    "keys", [b"", b"\xc1", b"\x90\x90", *map(msgpack.packb, (5, None, [[]], [{}], [b"k", [b"l"]]))]
)
def test_a_client_refuses_keys_that_are_none(host: Host, keys: bytes) -> None:
    """Its server has not been asked then, and the client goes on."""
    with served(client._Client(5, 0)) as caller:
        caller.call("connect", 3, host.address, LIMIT_SECONDS)
        with pytest.raises(transport.RemoteError):
            caller.call("execute_batch", 1, 1, keys, PUT[1])
        gets, losses = caller.call("execute_batch", 1, 1, *PUT[:2])
        assert (msgpack.unpackb(gets), losses) == ([], ())
        assert caller.call("execute", b"new", None, 6) == (("value", b"value", 3, 5), ())
