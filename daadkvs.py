"""The Python API of Daadkvs: start a cluster and call its commands as methods.

    with Run(gossip_interval=0) as run:
        run.join_server(0)
        run.join_client(5, 0)
        run.put(5, "colour", "red")
        run.get(5, "colour").value      # 'red'

This module imports only the standard library. The rest of Daadkvs runs in child processes, so its module names (client,
server, model) can't clash with the caller's.
"""

from __future__ import annotations

import html
import importlib.util
import json
import operator
import os
import re
import select
import signal
import subprocess
import sys
import threading
import warnings
import weakref
from collections.abc import Iterable
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, NoReturn, SupportsIndex

if TYPE_CHECKING:
    from typing import Self

_HERE = os.path.dirname(os.path.realpath(__file__))
_INSTALLED_APP = os.path.join(_HERE, "daadkvs", "app")
_APP = _INSTALLED_APP if os.path.isdir(_INSTALLED_APP) else _HERE
"""The directory that contains master.py."""


@lru_cache
def _load_module(*path: str) -> Any:
    """Import one of our files that needs no others, without adding to `sys.path` or `sys.modules`."""
    spec = importlib.util.spec_from_file_location(f"daadkvs_{path[-1][:-3]}", os.path.join(_APP, *path))
    assert spec and spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def main() -> NoReturn:
    """Replace this process with the `daadkvs` command, which ignores PYTHONPATH and modules in the current folder.

    A host such as pdb or a profiler must not be replaced, so there the command runs in this process.
    """
    environment, program = _load_module("base", "environment.py"), os.path.join(_APP, "scripts", "subcommands.py")
    if __name__ != "__main__":
        os.environ["DAADKVS_COMMAND"] = "daadkvs"  # shown by --help
    if environment.is_hosted():
        import runpy

        runpy.run_path(program, run_name="__main__")  # raises SystemExit
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])  # until the command can handle Ctrl-C
    os.execv(sys.executable, [*environment.python_command(), program, *sys.argv[1:]])


# Everything up to here must work in Python 3.8. The command then finds a newer one, or says that it needs one.
if __name__ == "__main__":
    main()
if sys.version_info < (3, 14):
    raise ImportError("Daadkvs needs Python 3.14 or later")

__all__ = [
    "Answer",
    "Client",
    "DaadkvsError",
    "Diagram",
    "Event",
    "Outcomes",
    "Run",
    "Server",
    "Status",
    "Stores",
    "Text",
    "Uncertain",
    "Version",
    "outcomes",
]

Text = str | bytes
"""A key or value. Results are `str` if they are valid UTF-8, and `bytes` otherwise."""

END_SECONDS = 10.0
"""How long a master may take to shut down before it is killed."""

_READ_BYTES = 64 << 10

_RECORDING_GONE = "the recording is gone; a run's temporary files are deleted when its master exits"

_MAX_LISTED_ERRORS = 5


# -- results and errors ------------------------------------------------------------------------------------


class DaadkvsError(Exception):
    """A command failed and changed nothing, or the master is not running."""

    def __init__(self, text: str, answers: list[Answer] | None = None) -> None:
        super().__init__(text)
        self.answers = answers or []
        """The answer to the failed command, or the answers to all commands of a script."""


class Uncertain(DaadkvsError):
    """A put may or may not have been executed. Its value may still appear later."""


class Event(NamedTuple):
    """An asynchronous notification."""

    type: Literal["died", "warning"]
    text: str
    ids: tuple[int, ...] = ()


class Answer(NamedTuple):
    """The result of one command."""

    command: str
    """The line that was sent to the master."""
    type: str
    """One of "ok", "error" and "uncertain"."""
    value: Text | None
    """The value that a get read."""
    error: str | None
    """The master's message if `type` is not "ok"; "ERR_KEY" or "ERR_DEP" for a get without a value."""
    why: tuple[str, ...]
    """Sentences that explain an ERR_DEP."""
    server: int | None
    """The server that answered. None for ERR_DEP, because all of the client's servers were asked."""
    timestamp: int | None
    """The timestamp of the version that was read or written, in microseconds."""
    store: dict[Text, Text] | None
    """The result of a printStore."""
    seconds: float
    """How long the command took in the cluster."""
    events: tuple[Event, ...]
    """Deaths and warnings that were noticed during the command."""
    line: int
    """The line number within the run."""
    json: dict[str, Any]
    """The master's complete reply."""

    def __repr__(self) -> str:
        fields = [
            f"{name}={value!r}" for name, value in self._asdict().items() if name != "json" and value not in (None, ())
        ]
        return f"Answer({', '.join(fields)})"

    @property
    def raw(self) -> bytes | None:
        """The value as bytes."""
        return self.value.encode() if isinstance(self.value, str) else self.value


class Version(NamedTuple):
    """One of the values that a server holds for a key."""

    value: Text
    timestamp: int
    clock: list[list[int]]
    """The write's vector clock: [server, incarnation, counter] for each entry."""


class Stores(dict[int, dict[Text, Text]]):
    """The store of each running server, by server id. Notebooks display it as a table."""

    def to_pandas(self) -> Any:
        """Return a DataFrame with a row per key and a column per server. Raises ImportError without pandas."""
        from pandas import DataFrame

        rows = self._rows()
        return DataFrame(list(rows.values()), index=list(rows), columns=self._headings(), dtype=object)

    def _headings(self) -> list[str]:
        return [f"server {server_id}" for server_id in self]

    def _rows(self) -> dict[Text, list[Text | None]]:
        keys = sorted({key for store in self.values() for key in store}, key=_to_bytes)
        return {key: [store.get(key) for store in self.values()] for key in keys}

    def _repr_html_(self) -> str:
        header = _html_row("th", ["key", *self._headings()])
        body = "".join(_html_row("td", [key, *values]) for key, values in self._rows().items())
        return f"<table>{header}{body}</table>"


def _html_row(tag: str, values: list[Text | None]) -> str:
    cells = []
    for value in values:
        text = repr(value) if isinstance(value, bytes) else value or ""
        cells.append(f"<{tag}>{html.escape(text)}</{tag}>")
    return f"<tr>{''.join(cells)}</tr>"


class Server(NamedTuple):
    """A server's process id (None if it was killed), its neighbours, and how many writes it is missing.

    `lacks` counts the missing writes that are available in its own partition, and those that exist only elsewhere. It
    is None if the server is unresponsive.
    """

    pid: int | None
    links: tuple[int, ...] = ()
    lacks: tuple[int, int] | None = None


class Client(NamedTuple):
    """A client's process id (None if it died), and its servers in the order in which it tries them."""

    pid: int | None
    connections: tuple[int, ...]


class Status(NamedTuple):
    """The servers and clients by id. A partition is a list of running servers that can reach each other."""

    servers: dict[int, Server]
    partitions: list[list[int]]
    clients: dict[int, Client]


class Diagram(NamedTuple):
    """The space-time diagram of a run. Notebooks display it inline."""

    svg: str

    def __repr__(self) -> str:
        return "<Diagram: shown only in HTML output; .svg has its source>"

    # With a `_repr_svg_`, exporting a notebook to PDF would fail unless Inkscape is installed.
    def _repr_html_(self) -> str:
        return f'<div style="overflow: auto; max-height: 40em">{self.svg}</div>'


# -- running a cluster -------------------------------------------------------------------------------------


class Run:
    """A running cluster. Every method blocks until its command has finished.

    A command raises DaadkvsError if it fails, or Uncertain if its effect is unknown. `ERR_KEY` and `ERR_DEP` are
    answers, not exceptions. Ids are integers of any type; keys and values are `str` or `bytes`.
    """

    def __init__(
        self,
        *options: str,
        gossip_interval: float | None = None,
        data_dir: str | os.PathLike[str] | None = None,
        trace: bool = True,
    ) -> None:
        """Start an empty cluster. Raises DaadkvsError.

        *options* are passed to the master, for example "--timeout=2" or "--fsync=always". Script files are refused; use
        `script`. *trace* records the run, which `history`, `messages`, `report` and `diagram` require.
        """
        arguments = []
        if gossip_interval is not None:
            arguments.append(f"--gossip-interval={gossip_interval}")
        if data_dir is not None:
            arguments.append(f"--data-dir={_absolute_path(data_dir)}")
        if trace:
            arguments.append("--record")
        self._master = _MasterConnection([*arguments, *options])
        self._finalizer = weakref.finalize(self, self._master.close)
        # This first line keeps gossip from being held back, and settles the master's input encoding as UTF-8.
        header, *messages = self._master.request(b"resumeGossip\n", 2)
        self._trace = header.get("trace")
        self._history = header.get("history")
        self.version: str = header["version"]
        self.pid: int = self._master.process.pid
        """The master's process id."""
        self.events: list[Event] = []
        """All deaths and warnings so far."""
        self._startup_messages = messages  # warnings, which belong to the first answer

    def close(self) -> None:
        """Stop all processes and remove the temporary files. A command in flight is aborted.

        The master's last warnings are added to `events`.
        """
        self._collect(self._master.close())
        self._finalizer()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def join_server(self, server: SupportsIndex) -> Answer:
        """Start or restart a server, and link it to every running server."""
        return self._execute("joinServer", server)

    def kill_server(self, server: SupportsIndex) -> Answer:
        """Kill a server's process. The writes that it acknowledged stay on its disk."""
        return self._execute("killServer", server)

    def join_client(self, client: SupportsIndex, server: SupportsIndex) -> Answer:
        """Connect a client to a server, starting the client if necessary."""
        return self._execute("joinClient", client, server)

    def break_connection(self, one: SupportsIndex, other: SupportsIndex) -> Answer:
        """Disconnect two servers, or a client and a server."""
        return self._execute("breakConnection", one, other)

    def create_connection(self, one: SupportsIndex, other: SupportsIndex) -> Answer:
        """Connect two servers, or a client and a server."""
        return self._execute("createConnection", one, other)

    def shape_connection(
        self, one: SupportsIndex, other: SupportsIndex, delay: str, jitter: str = "0ms", loss: str = "0%"
    ) -> Answer:
        """Add delay, jitter and message loss to a connection, for example "200ms", "50ms" and "10%"."""
        return self._execute("shapeConnection", one, other, data=[_to_bytes(f"{delay} {jitter} {loss}")])

    def gossip(self, source: SupportsIndex, target: SupportsIndex) -> Answer:
        """Have the server *target* pull once from its neighbour *source*."""
        return self._execute("gossip", source, target)

    def stabilize(self) -> Answer:
        """Wait until all servers that can reach each other hold the same store."""
        return self._execute("stabilize")

    def print_store(self, server: SupportsIndex) -> Answer:
        """Read a server's whole store into the answer's `store`."""
        return self._execute("printStore", server)

    def put(self, client: SupportsIndex, key: Text, value: Text) -> Answer:
        """Write a value through a client. Key and value may be any bytes."""
        return self._execute_with_key("put", client, key=_to_bytes(key), value=_to_bytes(value))

    def get(self, client: SupportsIndex, key: Text) -> Answer:
        """Read a key through a client. The answer has either a `value` or an `error`."""
        return self._execute_with_key("get", client, key=_to_bytes(key))

    def _execute_with_key(self, name: str, node: SupportsIndex, **data: bytes) -> Answer:
        """Send a script line if that expresses the key and value exactly, and a JSON object otherwise."""
        if _fits_on_line(**data):
            return self._execute(name, node, data=data.values())
        return self.command(json.dumps(_to_object(name, node, **data)))

    def _query(self, name: str, *ids: SupportsIndex, **data: bytes) -> Answer:
        """Look at the cluster without shifting the line numbers that explanations cite."""
        return self.command(json.dumps({**_to_object(name, *ids, **data), "line": False}))

    def _execute(self, name: str, *ids: SupportsIndex, data: Iterable[bytes] = ()) -> Answer:
        return self.command(b" ".join([name.encode(), *(_to_id(name, node) for node in ids), *data]))

    def command(self, line: Text) -> Answer:
        """Execute one line of a script."""
        data = _to_bytes(line)
        answers = self._run_lines(data + b"\n", check=True) if data.splitlines() == [data] else []
        if not answers:
            raise DaadkvsError(f"this is not one command: {line!r:.80}")
        return answers[0]

    def script(self, text: Text, check: bool = True) -> list[Answer]:
        """Execute a script, with puts and gets in batches, and return one answer per command.

        *text* may have any encoding and line endings that a script file may have. All lines run even if some fail. With
        *check*, the first error is then raised, with all answers in `answers`.
        """
        if isinstance(check, Text | bytearray | memoryview):
            raise TypeError("script takes one script; its second argument, check, must be True or False")
        return self._run_lines(_clean(_to_bytes(text)), check)

    def _run_lines(self, lines: bytes, check: bool) -> list[Answer]:
        answers = self._collect(self._master.request(lines, lines.count(b"\n")))
        failed = next((answer for answer in answers if answer.type != "ok"), None)
        if check and failed is not None:
            name = failed.json.get("f")
            error_type = Uncertain if failed.type == "uncertain" else DaadkvsError
            raise error_type(f"{name}: {failed.error}" if name else f"{failed.error}", answers)
        return answers

    def _collect(self, messages: list[dict[str, Any]]) -> list[Answer]:
        """Return the answers among the master's messages, and add the events to `events`."""
        answers: list[Answer] = []
        events: list[Event] = []
        messages, self._startup_messages = [*self._startup_messages, *messages], []
        for message in messages:
            if _is_event(message):
                events.append(Event(message["type"], message["error"], tuple(message.get("ids", ()))))
            elif message["type"] not in ("skipped", "snapshot", "gossip"):
                answers.append(_to_answer(message, tuple(events)))
                self.events += events
                events = []
        self.events += events
        return answers

    def store(self, server: SupportsIndex) -> dict[Text, Text]:
        """Return a server's store, sorted by the bytes of the keys."""
        return self._query("printStore", server).store or {}

    def stores(self) -> Stores:
        """Return the stores of all running servers. They are read one by one, and gossip may run in between."""
        running = [server_id for server_id, server in self.status().servers.items() if server.pid is not None]
        return Stores({server_id: self.store(server_id) for server_id in running})

    def versions(self, server: SupportsIndex, key: Text) -> list[Version]:
        """Return a server's siblings of a key, the winner first. There are several only if writes were concurrent."""
        versions = self._query("versions", server, key=_to_bytes(key)).json["versions"]
        if any("value" not in version for version in versions):
            raise DaadkvsError(f"versions: {server} is a client, not a server")
        return [Version(_from_json(version["value"]), version["timestamp"], version["clock"]) for version in versions]

    def status(self) -> Status:
        """Return the servers, clients and partitions."""
        status = self._query("status").json["status"]
        servers = {}
        for server in status["servers"]:
            lacks = server.get("lacks")
            servers[server["id"]] = Server(
                pid=server.get("pid"),
                links=tuple(server.get("links", ())),
                lacks=(lacks["here"], lacks["elsewhere"]) if lacks else None,
            )
        clients = {
            client["id"]: Client(client.get("pid"), tuple(client["connections"])) for client in status["clients"]
        }
        return Status(servers, status["partitions"], clients)

    def hosts(self) -> dict[int, str]:
        """Return the host of each server and client by id. The result is empty for a run on one machine."""
        status = self._query("status").json["status"]
        return {node["id"]: node["host"] for node in (*status["servers"], *status["clients"]) if "host" in node}

    def snapshot(self, since: SupportsIndex = 0) -> dict[str, Any]:
        """Return the changes since the snapshot numbered *since*, or the whole state. New deaths go to `events`."""
        return self._request(b"snapshot %d" % operator.index(since), "snapshot")

    def pause_gossip(self) -> dict[str, Any]:
        """Stop gossip until `resume_gossip`, also on servers that join later. Return the JSON reply."""
        return self._request(b"pauseGossip", "gossip")

    def resume_gossip(self) -> dict[str, Any]:
        """End a pause of gossip, and return the JSON reply. With a gossip interval of 0, gossip stays off."""
        return self._request(b"resumeGossip", "gossip")

    def _request(self, command: bytes, reply_type: str) -> dict[str, Any]:
        """Send a command that does not count as a line, and return its reply."""
        messages = self._master.request(command + b"\n", 1)
        if errors := self._collect(messages):
            raise DaadkvsError(f"{errors[0].error}", errors)
        return next(message for message in messages if message["type"] == reply_type)

    def history(self) -> list[dict[str, Any]]:
        """Return the history so far: a header, then an entry for the start and the end of each command."""
        try:
            with open(self._recording(self._history), encoding="ascii") as file:
                *lines, _ = file.read().split("\n")  # another thread's command may have left half a line
        except FileNotFoundError:  # the master is cleaning up right now
            raise DaadkvsError(_RECORDING_GONE) from None
        return [json.loads(line) for line in lines]

    def messages(self) -> list[dict[str, Any]]:
        """Return the messages that the processes have sent so far, oldest first.

        Each has a `time` in seconds, a `sender`, a `receiver`, a `name`, a `kind` ("call" or "answer"), `lost`, and the
        `line` of the command that caused it, which is that of the command's `Answer`, or 0.
        """
        messages: list[dict[str, Any]] = json.loads(self._read_trace("messages"))
        return messages

    def report(self, path: str | os.PathLike[str], title: str | None = None) -> None:
        """Write an HTML report of the run so far, with the history checker's verdict."""
        options = ["-o", _absolute_path(path)]
        if title is not None:
            options.append(f"--title={title}")
        if self._history is not None:
            options.append(f"--history={self._history}")
        self._read_trace("report", *options)

    def diagram(self) -> Diagram:
        """Return the space-time diagram of the run so far."""
        return Diagram(self._read_trace("report", "--svg", "-"))

    def _read_trace(self, tool: str, *options: str) -> str:
        """Run one of our programs on the trace, and return what it prints. Raises DaadkvsError."""
        result = _run_tool(f"{tool}.py", self._recording(self._trace), *options)
        if result.returncode:
            raise DaadkvsError(_failure_reason(tool, result.returncode, result.stderr))
        return result.stdout.decode()

    def _recording(self, path: str | None) -> str:
        """Return the path of the trace or history. Raises DaadkvsError if it is not available."""
        if path is None:
            raise DaadkvsError("nothing is recorded: use Run(trace=True)")
        if not self._finalizer.alive:
            raise DaadkvsError("the run has ended, and its recording was deleted")
        if not os.path.exists(path):
            raise DaadkvsError(_RECORDING_GONE)
        return path


# -- the possible outputs of a script ----------------------------------------------------------------------


class Outcomes(NamedTuple):
    """The outputs that a script can produce, depending on the timing of gossip."""

    stdouts: set[bytes]
    is_always_the_same: bool
    is_complete: bool
    """Whether `stdouts` has every possible output. If not, there are `at_least` that many."""
    at_least: int
    is_exact: bool
    """Whether every listed output can occur. False if the data is so large that gossip sends it in chunks."""
    json: dict[str, Any]
    """The full result of `daadkvs outcomes --json`, including schedules and errors."""
    script: bytes
    deaths: int
    limit: int

    def allows(self, stdout: Text) -> bool | None:
        """Check whether the script can print this, even if the list is incomplete. Raises DaadkvsError.

        Return None if the search for this output runs out of steps.
        """
        output = _to_bytes(stdout)
        if self.is_complete or output in self.stdouts:
            return output in self.stdouts
        verdict: bool | None = _analyse(output + self.script, f"--search={len(output)}", f"--deaths={self.deaths}")
        return verdict

    def script_for(self, stdout: Text) -> bytes:
        """Return the script with the `gossip` and `killServer` lines that make it print one of `stdouts`.

        Raises DaadkvsError if that output is not listed, or no script can force it.
        """
        listed = [_to_bytes(output["stdout"]) for output in self.json["outputs"]]
        if (wanted := _to_bytes(stdout)) not in listed:
            raise DaadkvsError("this is not one of the listed outputs")
        options = f"--script={listed.index(wanted) + 1}", f"--limit={self.limit}", f"--deaths={self.deaths}"
        result = _run_tool("outcomes.py", *options, "-", stdin=self.script)
        if result.returncode:
            raise DaadkvsError(_failure_reason("outcomes", result.returncode, result.stderr))
        return result.stdout


def outcomes(script: Text, limit: int = 1000, deaths: int = 0) -> Outcomes:
    """List up to *limit* possible outputs of the text of a script, without running it. Raises DaadkvsError.

    With `deaths=1`, any one server may also crash between two commands. Lines that don't parse cause a warning, or an
    error if no line is a command.
    """
    script = _to_bytes(script)
    analysis = _analyse(script, f"--limit={limit}", f"--deaths={deaths}")
    if errors := analysis.pop("syntax_errors", []):
        more = len(errors) - _MAX_LISTED_ERRORS
        listed = "\n".join(errors[:_MAX_LISTED_ERRORS]) + f"\nand {more} more" * (more > 0)
        if not analysis.pop("has_commands"):
            raise DaadkvsError(f"no line is a command; pass the text of a script, not its file name\n{listed}")
        warnings.warn(f"these lines of the script have no effect:\n{listed}", stacklevel=2)
    return Outcomes(
        stdouts={_to_bytes(output["stdout"]) for output in analysis["outputs"]},
        is_always_the_same=analysis["same"],
        is_complete=analysis["complete"],
        at_least=analysis["at_least"],
        is_exact=analysis["exact"],
        json=analysis,
        script=script,
        deaths=deaths,
        limit=limit,
    )


def _analyse(stdin: bytes, *options: str) -> Any:
    """Run `daadkvs outcomes --json`, and return what it prints. Raises DaadkvsError."""
    result = _run_tool("outcomes.py", "--json", *options, "-", stdin=stdin)
    if result.returncode not in (0, 1) or not result.stdout:  # 1 means that there are several outputs
        raise DaadkvsError(_failure_reason("outcomes", result.returncode, result.stderr).removeprefix("-: "))
    return json.loads(result.stdout)


# -- conversions -------------------------------------------------------------------------------------------

_LINE_KEY = re.compile("(?![\v\f\x85\xa0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000])[^ \t\r\n]+")
"""A key that a script line can hold: one word. Unicode whitespace at its start would count as a separator."""


def _clean(script: bytes) -> bytes:
    """Return a script in clean form (base/system/text.py). Raises DaadkvsError.

    The master can't decode it, because it sees all scripts of a run as one input.
    """
    text_formats = _load_module("base", "system", "text.py")
    try:
        return bytes(text_formats.clean(script))
    except text_formats.NotTextError as error:
        raise DaadkvsError(str(error)) from None


def _fits_on_line(key: bytes, value: bytes | None = None) -> bool:
    """Check whether the master would read exactly this key and value from a script line."""
    if not _LINE_KEY.fullmatch(key.decode("utf-8", "surrogateescape")):
        return False
    last = key if value is None else value
    return last.splitlines() == [last] and last[0] not in b" \t" and last[-1] not in b" \t\x1a"


def _to_bytes(text: Text) -> bytes:
    if isinstance(text, str):
        return text.encode("utf-8", "surrogateescape")
    if isinstance(text, bytes | bytearray | memoryview):  # not any buffer: NumPy's numbers are buffers too
        return bytes(text)
    raise TypeError(f"expected str or bytes, not {type(text).__name__}")


def _to_id(command: str, node: SupportsIndex | Text) -> bytes:
    """Format an id for a script line. Raises DaadkvsError for text that would shift the other arguments."""
    if not isinstance(node, Text):
        return b"%d" % operator.index(node)
    word = _to_bytes(node)
    if len(word.decode("utf-8", "replace").split()) != 1:
        raise DaadkvsError(f"{command}: not an id: {node!r:.80}")
    return word


def _to_object(name: str, *ids: SupportsIndex, **data: bytes) -> dict[str, Any]:
    """Return a command as a JSON object. Raises DaadkvsError."""
    words = [_to_id(name, node).decode("utf-8", "replace") for node in ids]
    if wrong := [word for word in words if not word.strip().isdecimal()]:
        raise DaadkvsError(f"{name}: not an id: {wrong[0]:.80}")
    fields = {field: raw.decode("utf-8", "surrogateescape") for field, raw in data.items()}
    return {"f": name, "ids": [*map(int, words)], **fields}


def _from_json(text: str) -> Text:
    """Convert a key or value from JSON, where lone surrogates represent bytes that are not valid UTF-8."""
    raw = _to_bytes(text)
    try:
        return raw.decode()
    except UnicodeDecodeError:
        return raw


def _is_event(message: dict[str, Any]) -> bool:
    """Check whether a message is unsolicited: neither the header nor the reply to a line."""
    if message["type"] in ("run", "snapshot", "gossip"):
        return False
    return message["type"] in ("died", "warning") or "line" not in message


def _to_answer(message: dict[str, Any], events: tuple[Event, ...]) -> Answer:
    store = None
    if "store" in message:
        store = {_from_json(key): _from_json(value) for key, value in message["store"]}
    return Answer(
        command=message.get("text", ""),
        type=message["type"],
        value=_from_json(message["value"]) if "value" in message else None,
        error=message.get("error", message.get("answer")),
        why=tuple(message.get("why", ())),
        server=message.get("server"),
        timestamp=message.get("timestamp"),
        store=store,
        seconds=message["took"] / 1e9,
        events=events,
        line=message["line"],
        json=message,
    )


def _absolute_path(path: str | os.PathLike[str]) -> str:
    """Resolve a path as the command line does: expand `~`, unless a file with that literal name exists."""
    path = os.fsdecode(path)
    return os.path.abspath(path if os.path.lexists(path) else os.path.expanduser(path))


# -- child processes ---------------------------------------------------------------------------------------


def _program(*path: str) -> list[str]:
    """Build the command that starts one of our programs.

    In a checkout, prefer a .venv that make has set up, if it still has the packages. The program itself restarts into
    any other that it can use.
    """
    venv_python = os.path.join(_HERE, ".venv", "bin", "python")
    use_venv = _APP == _HERE and os.access(venv_python, os.X_OK) and os.path.exists(f"{_HERE}/.venv/ready")
    environment = _load_module("base", "environment.py")
    python = venv_python if use_venv and environment.venv_has(environment.PACKAGES) else sys.executable or "python3"
    return [*environment.python_command(python), os.path.join(_APP, *path)]


def _child_environment() -> dict[str, str]:
    """Return our variables, and one that tells a program that the API has started it (see command_line.py).

    Its stderr becomes the text of exceptions, so NO_COLOR overrides a FORCE_COLOR.
    """
    return {**os.environ, "DAADKVS_FOR_API": "1", "NO_COLOR": "1"}


def _run_tool(name: str, *arguments: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    try:
        command = [*_program("scripts", name), *arguments]
        return subprocess.run(command, input=stdin, capture_output=True, env=_child_environment(), check=False)
    except OSError as error:
        raise DaadkvsError(f"{name} could not be started: {error.strerror}") from error


def _failure_reason(program: str, status: int, stderr: bytes) -> str:
    """Describe why a child process exited, preferably with the last line of its stderr."""
    last_line = stderr.decode("utf-8", "replace").strip().rpartition("\n")[2]
    if last_line:
        return last_line.removeprefix("error: ")
    return f"{program} was killed by signal {-status}" if status < 0 else f"{program} has ended, with status {status}"


class _Request(NamedTuple):
    """The state of a request in flight. `writes` and `reads` log the I/O that the other fields don't reflect yet."""

    unsent: memoryview
    missing: int
    """The number of replies still expected, not counting events."""
    messages: list[dict[str, Any]]
    committed: int
    """How many `messages` are valid. An interrupted update may have left more."""
    writes: list[int]
    reads: list[bytes]
    """Chunks from stdout. Until the run is closed, only the last one can contain a newline."""

    def after_write(self) -> _Request:
        """Return the state with the logged write applied."""
        return self._replace(unsent=self.unsent[self.writes[0] :], writes=[])

    def after_read(self) -> _Request:
        """Return the state with all complete lines parsed. Safe to repeat if the result is lost."""
        *lines, rest = b"".join(self.reads).split(b"\n")
        received = [json.loads(line) for line in lines]
        self.messages[self.committed :] = received
        replies = sum(not _is_event(message) for message in received)
        return self._replace(missing=self.missing - replies, committed=len(self.messages), reads=[rest] if rest else [])

    def unclaimed_events(self) -> list[dict[str, Any]]:
        """Return the events that no caller has got. The master has exited, possibly in the middle of a line."""
        events = [*filter(_is_event, self.messages[: self.committed])] if self.missing else []
        for line in re.findall(rb'\{"type": "(?:died|warning)".*', b"".join(self.reads)):
            with suppress(ValueError):
                events.append(json.loads(line))
        return events


class _MasterConnection:
    """A `master.py --json` process and the pipes to it.

    A signal handler, such as the one for Ctrl-C, can raise between any two bytecode instructions. So that no byte is
    lost or sent twice, each system call is made and logged by a single instruction: `log.extend(map(os.read, ...))`.
    The state derived from the log is then stored with a single assignment. The next request resumes from there.
    """

    def __init__(self, options: list[str]) -> None:
        try:
            self.process = subprocess.Popen(
                [*_program("master.py"), "--json", *options],
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                env=_child_environment(),
                start_new_session=True,  # the caller's Ctrl-C must not reach the master
            )
        except OSError as error:
            raise DaadkvsError(f"no master could be started: {error.strerror}") from error
        assert self.process.stdin and self.process.stdout and self.process.stderr
        self._stdin = self.process.stdin
        self._stdout = self.process.stdout
        self._stderr = self.process.stderr
        self._owner_pid = os.getpid()
        self._exit_reason: str | None = None
        self._partial_line = self._last_error = b""  # of stderr
        self._closed = False
        self._lock = threading.Lock()  # held during a request, and while closing the pipes
        self._drain_lock = threading.RLock()  # reentrant, because a signal handler may call `close` too
        self._is_drained = False
        self._requesting_thread: int | None = None
        self._pending = _Request(memoryview(b""), missing=0, messages=[], committed=0, writes=[], reads=[])
        _connections.add(self)

    def request(self, data: bytes, replies: int) -> list[dict[str, Any]]:
        """Send lines and wait for this many replies. Return them in order, together with any events."""
        if self._owner_pid != os.getpid():
            raise DaadkvsError("this run belongs to the process that this one was forked from")
        if self._lock.locked() and self._requesting_thread == threading.get_ident():  # called from a signal handler
            raise DaadkvsError("this thread is already waiting for another command")
        if not self._closed:
            with self._lock:
                self._requesting_thread = threading.get_ident()
                try:
                    if not self._closed:
                        return self._exchange(data, replies)
                except json.JSONDecodeError:  # `close` can cut off a reply, and the last warnings then follow it
                    if not self._closed:
                        raise
                    self._pending.reads.append(self._stdout.read())  # a full pipe would keep the master from exiting
                finally:
                    self._requesting_thread = None
        raise DaadkvsError("the run has ended")

    def _exchange(self, data: bytes, replies: int) -> list[dict[str, Any]]:
        events = []
        if self._pending.missing:  # the previous request was interrupted: drop its replies, but keep its events
            events = [message for message in self._finish() if _is_event(message)]
        self._pending = _Request(
            memoryview(data),
            missing=replies,
            messages=events,
            committed=len(events),
            writes=[],
            reads=self._pending.reads,
        )
        return self._finish()

    def _finish(self) -> list[dict[str, Any]]:
        """Complete the pending request. Read while writing, because the master blocks when its stdout is full."""
        stdin, stdout = self._stdin.fileno(), self._stdout.fileno()
        while True:
            request = self._pending
            if request.writes:
                self._pending = request.after_write()
            elif request.reads and b"\n" in request.reads[-1]:
                self._pending = request.after_read()
            elif request.reads and not request.reads[-1]:  # end of file
                raise DaadkvsError(self._explain_exit())
            elif not request.unsent and not request.missing:
                return request.messages
            elif self._await_pipes(writing=bool(request.unsent)).get(stdin) == select.POLLOUT:
                with suppress(BrokenPipeError):  # the next read reports that the master has exited
                    request.writes.extend(map(os.write, [stdin], [request.unsent[: select.PIPE_BUF]]))
            else:
                request.reads.extend(map(os.read, [stdout], [_READ_BYTES]))

    def _await_pipes(self, writing: bool) -> dict[int, int]:
        """Relay stderr until stdout is readable or, if *writing*, stdin is writable. Return the events."""
        poller = select.poll()
        poller.register(self._stdout, select.POLLIN)
        poller.register(self._stderr, select.POLLIN)
        if writing:
            poller.register(self._stdin, select.POLLOUT)
        while self._stderr.fileno() in (events := dict(poller.poll())):
            if not self._relay_stderr():
                poller.unregister(self._stderr)
        return events

    def _relay_stderr(self) -> bool:
        """Read from stderr, and pass on what the run's processes have printed. Return False at its end."""
        data = os.read(self._stderr.fileno(), _READ_BYTES)
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        for line in lines:
            if not line.startswith(b"["):  # no tag such as `[server 0]`
                self._last_error = line
            elif sys.stderr is not None:
                print(line.decode("utf-8", "replace"), file=sys.stderr)
        return bool(data)

    def _drain(self, seconds: float, with_stdout: bool = False) -> bool:
        """Relay stderr until all processes of the run have closed it. Return False if it is silent for *seconds*.

        *with_stdout* also logs what arrives there, so that a full pipe can't keep the master from exiting.
        """
        poller = select.poll()
        poller.register(self._stderr, select.POLLIN)
        if with_stdout:
            poller.register(self._stdout, select.POLLIN)
        while ready := dict(poller.poll(seconds * 1000)):
            if self._stdout.fileno() in ready:
                self._pending.reads.append(chunk := os.read(self._stdout.fileno(), _READ_BYTES))
                if not chunk:
                    poller.unregister(self._stdout)
            elif not self._relay_stderr():
                return True
        return False

    def _explain_exit(self) -> str:
        if self._exit_reason is None:
            status = self.process.wait()
            self._drain(0)
            self._exit_reason = _failure_reason("the master", status, self._last_error)
        return self._exit_reason

    def close(self) -> list[dict[str, Any]]:
        """Stop the master, wait for it to exit, and return its last events. A request in flight is aborted."""
        if self._owner_pid != os.getpid():
            return []
        self._closed = True
        has_reader = self._lock.locked()
        if has_reader or self._pending.missing:
            self.process.terminate()
        else:
            self._stdin.close()
        # Only one thread drains. A second could read a descriptor that the first has closed, and a new run has reused.
        with self._drain_lock, suppress(ValueError, OSError):  # a signal handler may have closed the pipes
            if not self._is_drained and not self._drain(END_SECONDS, with_stdout=not has_reader):
                self.process.kill()  # its children exit on their own within 2 s
            self._is_drained = True
        self.process.wait()  # with a timeout, it would sleep
        if self._requesting_thread == threading.get_ident():  # a signal handler; the request still needs the pipes
            return []
        with self._lock:  # a waiting thread now reads end of file and releases the lock
            with suppress(ValueError, OSError):
                self._drain(0, with_stdout=True)  # that thread may have got its replies first, and stopped reading
            self.close_pipes()
            last, self._pending = self._pending, self._pending._replace(missing=0, reads=[])
        return last.unclaimed_events()

    def close_pipes(self) -> None:
        """Close this process's ends of the pipes."""
        for pipe in (self._stdin, self._stdout, self._stderr):
            pipe.close()


_connections: weakref.WeakSet[_MasterConnection] = weakref.WeakSet()


def _detach_after_fork() -> None:
    """Close the inherited pipes in a forked child. Otherwise the masters would never see the end of their input."""
    for connection in _connections:
        connection.close_pipes()
        connection.process.returncode = 0  # keeps Popen from waiting for a process that is not our child


os.register_at_fork(after_in_child=_detach_after_fork)


# -- the pytest plugin -------------------------------------------------------------------------------------


def pytest_configure(config: Any) -> None:
    """Register the `daadkvs_run` fixture. pytest calls this hook if Daadkvs is installed."""
    config.pluginmanager.register(_load_module("scripts", "fixtures.py"))
