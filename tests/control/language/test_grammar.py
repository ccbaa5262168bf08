"""Parsing script lines and JSON commands."""

import re

import pytest
from hypothesis import assume, example, given
from hypothesis import strategies as st

from base.formats.commands import COMMAND_NAMES, Command
from base.formats.limits import MAX_KEY, MAX_VALUE
from base.system.text import first_invisible, is_blank_or_comment
from control.language import grammar
from control.language.grammar import COMMANDS, CommandError, parse

ID_WORDS = ("id", "id1", "id2", "clientId", "serverId")


def error_of(line: bytes) -> str:
    with pytest.raises(CommandError) as caught:
        parse(line)
    return str(caught.value)


@pytest.mark.parametrize(
    ("line", "command"),
    [
        (b"joinServer 3", Command("joinServer", (3,))),
        (b"killServer 3", Command("killServer", (3,))),
        (b"joinClient 5 3", Command("joinClient", (5, 3))),
        (b"breakConnection 1 2", Command("breakConnection", (1, 2))),
        (b"createConnection 2 1", Command("createConnection", (2, 1))),
        (b"stabilize", Command("stabilize")),
        (b"printStore 0", Command("printStore", (0,))),
        (b"put 5 colour red", Command("put", (5,), b"colour", b"red")),
        (b"get 5 colour", Command("get", (5,), b"colour")),
    ],
)
def test_each_command(line: bytes, command: Command) -> None:
    assert parse(line) == command


@pytest.mark.parametrize(
    "word", ["help", "status", "exit", "quit", "nonsense", "set", "é", ":", "x" * 50, "zzputzz" * 4]
)
def test_unknown_commands(word: str) -> None:
    assert error_of(word.encode()) == f"unknown command: {word}"
    assert error_of(word.encode() + b" 1 2") == f"unknown command: {word}"


@pytest.mark.parametrize(
    ("word", "meant"),
    [
        ("stablize", "stabilize"),
        ("stabilise", "stabilize"),
        ("joinservr", "joinServer"),
        ("putx", "put"),
        ("get:", "get"),
        ("jionServer", "joinServer"),
        ("joinServer0", "joinServer"),
        ("print", "printStore"),
        ("join", "joinServer or joinClient"),
        ("connection", "breakConnection or createConnection or shapeConnection"),
    ],
)
def test_typo_suggestions(word: str, meant: str) -> None:
    assert error_of(word.encode() + b" 1 2") == f"unknown command: {word}; did you mean {meant}?"
    assert error_of(word.encode()) == error_of(word.encode() + b" 1 2")


@pytest.mark.parametrize("word", ["killClient", "stopServer", "deleteConnection", "makeConnection", "healConnection"])
def test_another_verb_is_not_a_typo(word: str) -> None:
    assert grammar.unknown(word.encode(), COMMAND_NAMES) == f"unknown command: {word}"


def test_set_suggests_put_and_not_reset() -> None:
    assert grammar.unknown(b"SET", grammar.ALL_COMMANDS) == "unknown command: SET; did you mean put?"


@pytest.mark.parametrize("line", [b"sleep 1", b"WAIT", b"sleep(0.5)", b"time.sleep(2)"])
def test_waiting_points_to_replication(line: bytes) -> None:
    assert "use stabilize, or gossip" in error_of(line)
    assert "stabilize" not in error_of(b"waiter 1")


def test_interactive_commands_not_suggested() -> None:
    assert grammar.unknown(b"statsu", grammar.ALL_COMMANDS) == "unknown command: statsu; did you mean status?"
    assert error_of(b"statsu") == "unknown command: statsu"


@pytest.mark.parametrize(
    ("line", "usage"),
    [
        (b"joinServer", "joinServer id"),
        (b"joinServer 1 2", "joinServer id"),
        (b"killServer", "killServer id"),
        (b"joinClient 1", "joinClient clientId serverId"),
        (b"joinClient 1 2 3", "joinClient clientId serverId"),
        (b"breakConnection 1", "breakConnection id1 id2"),
        (b"createConnection 1 2 3", "createConnection id1 id2"),
        (b"stabilize 1", "stabilize"),
        (b"printStore", "printStore id"),
        (b"put", "put clientId key value"),
        (b"put 1", "put clientId key value"),
        (b"put 1 key", "put clientId key value"),
        (b"put 1 key   \t ", "put clientId key value"),
        (b"get 1", "get clientId key"),
        (b"get 1 two words", "get clientId key"),
    ],
)
def test_wrong_argument_count(line: bytes, usage: str) -> None:
    name = usage.split()[0]
    assert error_of(line) == f"{name}: wrong number of arguments; usage: {usage}"


@pytest.mark.parametrize("line", [b"", b" ", b"\t", b" \t \t", b"#", b"# put 1 a b", b"  #x", b"\t#", b"#\xff\x00"])
def test_blank_lines_and_comments(line: bytes) -> None:
    assert parse(line) is None


def test_no_inline_comments() -> None:
    assert parse(b"put 1 # #") == Command("put", (1,), b"#", b"#")
    assert parse(b"put 1 k v # w") == Command("put", (1,), b"k", b"v # w")
    assert "wrong number of arguments" in error_of(b"stabilize # now")


@given(st.lists(st.sampled_from([b" ", b"\t", b"  ", b" \t\t "]), min_size=3, max_size=3))
def test_whitespace(separators: list[bytes]) -> None:
    a, b, c = separators
    assert parse(a + b"joinClient" + b + b"5" + c + b"3" + a) == Command("joinClient", (5, 3))
    assert parse(b + b"get" + c + b"5" + a + b"k" + b) == Command("get", (5,), b"k")


@pytest.mark.parametrize("blank", [b"\x0b", b"\x0c", b"\xa0", "\u2003".encode(), b"\x00", b"\r"])
def test_only_space_and_tab_end_a_key(blank: bytes) -> None:
    key = b"a" + blank + b"b"
    assert parse(b"get 1 " + key) == Command("get", (1,), key)
    assert parse(b"put 1 k " + blank) == Command("put", (1,), b"k", blank)


@pytest.mark.parametrize("blank", [b"\x0b", b"\x0c", "\xa0".encode(), "\u2003".encode(), "\u3000".encode()])
def test_unicode_whitespace_around_ids(blank: bytes) -> None:
    assert parse(b"get" + blank + b"1" + blank + b"k") == Command("get", (1,), b"k")
    assert parse(b"joinClient 1" + blank + b"2" + blank) == Command("joinClient", (1, 2))


@pytest.mark.parametrize("other", [b"\xa0", b"\x00", b"\r"])
def test_other_bytes_do_not_separate(other: bytes) -> None:
    assert error_of(b"get" + other + b"1 k").startswith("unknown command: get")


@pytest.mark.parametrize(
    ("word", "number"),
    [(b"0", 0), (b"7", 7), (b"007", 7), (b"000", 0), (b"9" * 18, 10**18 - 1), (b"0" * 17 + b"5", 5)],
)
def test_valid_ids(word: bytes, number: int) -> None:
    assert parse(b"joinServer " + word) == Command("joinServer", (number,))
    assert parse(b"createConnection 1 " + word) == Command("createConnection", (1, number))


@pytest.mark.parametrize(
    "word",
    [b"-1", b"+1", b"1.0", b"0x1", b"1e3", b"1_000", b"x", b"1x", b"9" * 19, b"1" + b"0" * 18, b"\x00", b"\xff"],
)
def test_invalid_ids(word: bytes) -> None:
    text = error_of(b"joinServer " + word)
    assert text.startswith("joinServer: not an id: ")
    assert text.endswith("(an id is a number of 1 to 18 digits)")


@pytest.mark.parametrize("digits", ["٣", "３", "²", "Ⅷ", "1٣", "१२"])
def test_non_ascii_digits(digits: str) -> None:
    assert error_of(f"get {digits} k".encode()) == f"get: not an id: {digits} (an id is a number of 1 to 18 digits)"


@pytest.mark.parametrize(
    "line", [b"get x k", b"put x k v", b"joinClient x 1", b"joinClient 1 x", b"breakConnection 1 x"]
)
def test_every_id_is_checked(line: bytes) -> None:
    assert ": not an id: x " in error_of(line)


@given(st.integers(0, 10**18 - 1), st.integers(0, 10**18 - 1))
def test_id_order(one: int, other: int) -> None:
    assert parse(b"breakConnection %d %d" % (one, other)) == Command("breakConnection", (one, other))


def test_value_is_rest_of_line() -> None:
    assert parse(b"put 1 k \t a  b\t\tc \t") == Command("put", (1,), b"k", b"a  b\t\tc")


@given(st.binary(min_size=1, max_size=30), st.binary(min_size=1, max_size=40))
def test_binary_keys_and_values(key: bytes, value: bytes) -> None:
    key = b"k" + re.sub(rb"[ \t\n]", b"_", key)  # a key can't start with Unicode whitespace
    value = value.replace(b"\n", b"_").strip(b" \t") or b"_"
    assert parse(b"put 1 " + key + b" " + value) == Command("put", (1,), key, value)
    assert parse(b"get 1 " + key) == Command("get", (1,), key)


@pytest.mark.parametrize("value", [b"\xff\xfe", "größe".encode(), b"ERR_KEY", b"a:b", b"\x1b[31m", b"#"])
def test_bytes_are_unchanged(value: bytes) -> None:
    assert parse(b"put 1 " + value + b" " + value) == Command("put", (1,), value, value)


def test_key_limit() -> None:
    assert MAX_KEY == 64 * 1024
    key = b"k" * MAX_KEY
    assert parse(b"get 1 " + key) == Command("get", (1,), key)
    assert parse(b"put 1 " + key + b" v") == Command("put", (1,), key, b"v")
    for line in (b"get 1 k" + key, b"put 1 k" + key + b" v"):
        assert error_of(line).endswith(f": the key has {MAX_KEY + 1} bytes; at most {MAX_KEY} are allowed")


def test_value_limit() -> None:
    assert MAX_VALUE == 64 * 1024 * 1024
    value = b"v" * MAX_VALUE
    command = parse(b"put 1 k " + value)
    assert command is not None
    assert command.value == value
    text = error_of(b"put 1 k v" + value)
    assert text == f"put: the value has {MAX_VALUE + 1} bytes; at most {MAX_VALUE} are allowed"


def test_line_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(grammar, "MAX_LINE", 20)
    assert parse(b"put 1 k " + b"v" * 12) == Command("put", (1,), b"k", b"v" * 12)
    assert error_of(b"put 1 k " + b"v" * 13) == "the line is longer than 20 bytes"


NAMES = [name.encode() for name in COMMANDS]
FRAGMENTS = st.one_of(
    st.sampled_from([*NAMES, b" ", b"\t", b"#", b"0", b"17", b"9" * 19, b"k", b"\xff", b"\r", b":"]),
    st.binary(max_size=6),
)


@given(st.lists(FRAGMENTS, max_size=12).map(b"".join))
@example(b"put 1 k \xff\xff")
@example(b"\xf0\x9f\x92\xa9 1")
@example(b"joinServer 1\n2")
def test_arbitrary_lines(line: bytes) -> None:
    try:
        command = parse(line)
    except CommandError as error:
        text = str(error)
        assert text.isprintable(), "an error is one line without control characters"
        assert len(text) < 200
        return
    if command is None:
        assert line.strip(b" \t") == b"" or line.lstrip(b" \t").startswith(b"#")
        return
    words = COMMANDS[command.name].words
    assert len(command.ids) == sum(word in ID_WORDS for word in words)
    assert bool(command.key) == ("key" in words or "delay" in words)
    assert bool(command.value) == ("value" in words)
    # The canonical spelling parses to the same command.
    plain = [command.name.encode(), *(b"%d" % number for number in command.ids), command.key, command.value]
    assert parse(b" ".join(word for word in plain if word)) == command


@given(st.binary(min_size=1, max_size=200).map(lambda word: re.sub(rb"[ \t]", b"x", word)))
def test_errors_are_short_and_printable(word: bytes) -> None:
    text = error_of(b"joinServer " + b"z" + word)
    assert text.isprintable()
    assert len(text) <= len("joinServer: not an id:  (an id is a number of 1 to 18 digits)") + 60


TOKENS = st.sampled_from(
    [b"put", b"get", b"Put", b"#", b" ", b"  ", b"\t", b"\r", b"\x00", b"\xff", b"0", b"00", b"5", b"-1", b"1" * 17]
)
OPERATION_LINES = st.one_of(
    st.lists(TOKENS, max_size=12).map(b"".join),
    st.builds(
        lambda name, words, blank: blank.join([name, *words]),
        st.sampled_from([b"put", b"get"]),
        st.lists(TOKENS | st.binary(max_size=3), max_size=5),
        st.sampled_from([b" ", b"\t", b" \t "]),
    ),
).map(lambda line: line.replace(b"\n", b""))


def operation_of(line: bytes) -> Command | None:
    """Parse a put or get with the pattern that batching uses."""
    match = grammar.OPERATION.fullmatch(line.strip(grammar.SPACE_OR_TAB))
    if match is None:
        return None
    client, key, value, reader, read = match.groups()
    return Command("get", (int(reader),), read) if client is None else Command("put", (int(client),), key, value)


@given(OPERATION_LINES)
@example(b"put 000 k v")
@example(b"get " + b"0" * 30 + b"1" * 18 + b" k")
@example(b"get " + b"1" * 19 + b" k")
@example(b"\tput 5 k  a  b\t ")
@example(b"get 5 k v")
def test_batch_pattern_agrees_with_parser(line: bytes) -> None:
    try:
        command = parse(line)
    except CommandError:
        command = None
    assume(not first_invisible(line))
    assert operation_of(line) == (command if command and command.name in ("put", "get") else None)


@given(OPERATION_LINES)
def test_blank_check_agrees_with_parser(line: bytes) -> None:
    try:
        assert is_blank_or_comment(line) == (parse(line) is None)
    except CommandError:
        assert not is_blank_or_comment(line)


@given(st.lists(FRAGMENTS | st.sampled_from([b"\n", b"\f", "\xa0".encode()]), max_size=4).map(b"".join), st.binary())
@example(b"", b"")
def test_format_round_trip(first: bytes, second: bytes) -> None:
    for command in (
        Command("put", (5,), first, second),
        Command("put", (5,), second, first),
        Command("get", (5,), first),
    ):
        line = grammar.format_command(command)
        assert b"\n" not in line and not line.endswith(b"\r")
        assert grammar.parse_for_programs(line) == command


@pytest.mark.parametrize(
    ("as_json", "as_line"),
    [
        (b'{"f": "stabilize"}', b"stabilize"),
        (b' {"ids": [5, 0], "f": "joinclient"} ', b"joinClient 5 0"),
        (b'{"f": "shapeConnection", "ids": [0, 1], "shape": "20ms 0ms 5%"}', b"shapeConnection 0 1 20ms 5%"),
        (b'{"f": "put", "ids": [5], "key": "\\u00e9", "value": "\\udcff"}', b"put 5 \xc3\xa9 \xff"),
    ],
)
def test_json_commands(as_json: bytes, as_line: bytes) -> None:
    assert grammar.parse_for_programs(as_json) == parse(as_line)
    assert error_of(as_json).startswith("unknown command: {"), "plain scripts don't accept objects"


INVALID_OBJECTS = {
    "invalid JSON": b'{"f": "get"',
    "nested more than 100 levels deep": b'{"f": ' + b"[" * 100,
    "too large": b'{"f": ' + b"1" * 5000 + b"}",
    'the name of the command in "f"': b"{}",
    "did you mean stabilize": b'{"f": "stablize"}',
    'unknown field "value"': b'{"f": "get", "ids": [5], "key": "k", "value": "v"}',
    "a list of 1 integer$": b'{"f": "joinServer", "ids": [true]}',
    "a list of 2 integers": b'{"f": "joinClient", "ids": [5]}',
    "not an id: -1": b'{"f": "joinServer", "ids": [-1]}',
    '"value" must be a string': b'{"f": "put", "ids": [5], "key": "k"}',
    "lone surrogate": b'{"f": "get", "ids": [5], "key": "\\ud800"}',
    "the key has 65537 bytes": b'{"f": "get", "ids": [5], "key": "%s"}' % (b"k" * (MAX_KEY + 1)),
    "^shapeConnection: ": b'{"f": "shapeConnection", "ids": [0, 1], "shape": ""}',
}


@pytest.mark.parametrize("message", INVALID_OBJECTS)
def test_invalid_json_commands(message: str) -> None:
    with pytest.raises(CommandError, match=message):
        grammar.parse_for_programs(INVALID_OBJECTS[message])
