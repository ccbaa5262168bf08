"""The texts of the `help` command."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from base.system.display import listed
from control.console.output.status import wrapped
from control.language import grammar

SUMMARIES = {
    "joinServer": "start or restart server ID, linked to all others",
    "killServer": "kill server ID at once; its data is kept",
    "joinClient": "start client CLIENTID, connected to SERVERID",
    "breakConnection": "disconnect two servers, or a client and a server",
    "createConnection": "connect two servers, or a client and a server",
    "stabilize": "wait until all connected servers have converged",
    "printStore": "print server ID's store, sorted by key",
    "put": "write VALUE, the rest of the line, via the client",
    "get": "print key:value, key:ERR_KEY or key:ERR_DEP",
    "shapeConnection": "add delay and loss to a link (an extension)",
    "gossip": "have server TO pull once from FROM (an extension)",
    "versions": "show a server's or client's clock and versions",
    "help": "explain a command or a topic",
    "status": "show servers, links, clients and missing writes",
    "why": "explain the last get, or the get in line LINE",
    "run": "run a script, showing each line",
    "step": "step through a script: Enter runs, Esc pauses",
    "pauseGossip": "stop gossip, so that only commands replicate",
    "resumeGossip": "start gossip that is paused or held",
    "report": "open an HTML report of the session so far",
    "reset": "stop all servers and clients, and start over",
    "exit": "stop the cluster and leave, like quit or Ctrl-D",
    "quit": "stop the cluster and leave, like exit or Ctrl-D",
}
"""A one-line summary of each command, for `help`, `--help` and the completion menu."""


class CommandHelp(NamedTuple):
    """The help page of a command, apart from its usage and summary."""

    example: tuple[str, ...]
    """Lines to type. Indented lines are output."""
    errors: tuple[str, ...] = ()
    see_also: tuple[str, ...] = ()
    details: str = ""


PAGES = {
    "joinServer": CommandHelp(
        example=("joinServer 0", "joinServer 1"),
        errors=("server 0 is already running", "id 5 is taken by a client"),
        see_also=("killServer", "links"),
        details="A killed server recovers every write that it had acknowledged.",
    ),
    "killServer": CommandHelp(
        example=("joinServer 0", "killServer 0"),
        errors=("server 0 is not running",),
        see_also=("joinServer", "status"),
        details="The process gets SIGKILL, and its links are removed. Its clients skip it until it restarts.",
    ),
    "joinClient": CommandHelp(
        example=("joinServer 0", "joinClient 5 0"),
        errors=("server 1 is not running", "id 0 is taken by a server"),
        see_also=("createConnection", "guarantees"),
        details="If the client is already running, it keeps its session and gains a connection.",
    ),
    "breakConnection": CommandHelp(
        example=("joinServer 0", "joinServer 1", "breakConnection 0 1"),
        errors=(
            "id 7 is unknown: neither a server nor a client of this run",
            "client 5 and client 6 are both clients; one end must be a server",
            "server 0 has no connection to itself",
        ),
        see_also=("createConnection", "links", "status"),
        details="Once it returns, no more messages cross the link. The ids may be in either order.",
    ),
    "createConnection": CommandHelp(
        example=("joinServer 0", "joinServer 1", "breakConnection 0 1", "createConnection 0 1"),
        errors=(
            "server 1 is not running",
            "client 5 and client 6 are both clients; one end must be a server",
        ),
        see_also=("breakConnection", "links"),
    ),
    "shapeConnection": CommandHelp(
        example=("joinServer 0", "joinServer 1", "shapeConnection 0 1 200ms 50ms 10%", "shapeConnection 0 1 0ms"),
        errors=("server 0 has no connection to itself",),
        see_also=("links", "status"),
        details="Each message takes DELAY, plus or minus up to JITTER. LOSS is the percentage that is dropped and "
        "resent. It works for two servers, or a client and a server; 0ms restores a normal link. All "
        "guarantees still hold.",
    ),
    "gossip": CommandHelp(
        example=(
            "joinServer 0",
            "joinServer 1",
            "joinClient 5 0",
            "put 5 colour red",
            "gossip 0 1",
            "printStore 1",
            "  colour:red",
        ),
        errors=("server 1 is not running", "server 0 and server 1 are not connected"),
        see_also=("stabilize", "pauseGossip", "links"),
        details="It returns when TO has everything that its neighbour FROM holds. It works whether or not gossip runs "
        "by itself, and neither starts nor stops that.",
    ),
    "stabilize": CommandHelp(
        example=(
            "joinServer 0",
            "joinServer 1",
            "joinClient 5 0",
            "put 5 colour red",
            "stabilize",
            "printStore 1",
            "  colour:red",
        ),
        see_also=("printStore", "guarantees", "links"),
        details="It returns when all servers that can reach each other, over any number of hops, hold the same store.",
    ),
    "printStore": CommandHelp(
        example=("joinServer 0", "joinClient 5 0", "put 5 colour red", "printStore 0", "  colour:red"),
        errors=("server 1 is not running",),
        see_also=("get", "stabilize"),
        details="Each line is key:value. An empty store prints nothing.",
    ),
    "put": CommandHelp(
        example=("joinServer 0", "joinClient 5 0", "put 5 colour dark red", "get 5 colour", "  colour:dark red"),
        errors=(
            "client 5 is not running",
            "client 5 has no connection",
            "client 5 has only server 0, which is not running",
            "uncertain: the server was lost before it answered; the value may still appear later",
        ),
        see_also=("get", "guarantees"),
        details="The key is one word; the value may contain spaces. It prints nothing.",
    ),
    "get": CommandHelp(
        example=("joinServer 0", "joinClient 5 0", "get 5 colour", "  colour:ERR_KEY"),
        errors=("client 5 is not running", "client 5 has only server 0, which is not running"),
        see_also=("why", "put", "guarantees"),
        details="ERR_KEY: the server has no value. ERR_DEP: all of the client's servers are behind its session.",
    ),
    "status": CommandHelp(
        example=("joinServer 0", "status"),
        see_also=("links", "printStore"),
        details="It is read-only. + marks a working link, and * a change since the last status. The reaches column is "
        "the server's own view. The store of an unresponsive server is unknown.",
    ),
    "versions": CommandHelp(
        example=("versions 0", "versions 0 colour", "versions 5"),
        see_also=("clocks", "status", "printStore"),
        details="It is read-only. For a server, it shows the siblings of each key, the winner first. For a client, it "
        "shows the version that it last wrote or read of each key. In a clock such as {S0: 2, S1′: 1}, S0 is server 0, "
        "and S1′ is server 1 after its first restart. Long values are cut, unless a KEY is given. In a script, it "
        "prints to stdout, without the timestamps.",
    ),
    "why": CommandHelp(
        example=("why", "why 9"),
        see_also=("get", "guarantees"),
        details="It explains values, ERR_KEY and ERR_DEP. Typed lines are numbered from 1; script lines keep their "
        "numbers.",
    ),
    "run": CommandHelp(
        example=("run 2-sessions", "why 21"),
        see_also=("step", "why", "reset"),
        details="Only answers go to stdout. As for a piped file, gossip is held until the script ends. "
        "Ctrl-C pauses after the current line; run without FILE continues. "
        "Ctrl-C gives up on that line only once it has run for a second, or if you press it twice. The line is not "
        "repeated: the script continues with the next line.",
    ),
    "step": CommandHelp(
        example=("step 2-sessions",),
        see_also=("run", "why", "reset"),
        details="Between lines, s shows the status and w explains the last get. After Esc you can type any command; "
        "step without FILE continues. Gossip is held until the script ends.",
    ),
    "pauseGossip": CommandHelp(
        example=("pauseGossip",),
        see_also=("resumeGossip", "stabilize", "links"),
        details="It lasts until resumeGossip, and also applies to servers that join later.",
    ),
    "resumeGossip": CommandHelp(
        example=("resumeGossip",),
        see_also=("pauseGossip", "run", "links"),
        details="It ends pauseGossip, and the hold of a paused script. With --gossip-interval 0, gossip stays off.",
    ),
    "report": CommandHelp(
        example=("report", "report page.html"),
        see_also=("why", "status"),
        details="Without FILE, it writes report.html to the --trace directory, or else to the current directory.",
    ),
    "reset": CommandHelp(
        example=("reset",),
        see_also=("run", "exit"),
        details="This is like restarting Daadkvs with the same options. The trace and the history start over, and "
        "what --trace and --history have recorded is kept under names with before-reset-N. With --data-dir, the stores "
        "are kept, and joinServer brings them back.",
    ),
}

SHARED_ROWS = {
    "run [FILE] | step [FILE]": "run a script, or step through it with Enter",
    "pauseGossip | resumeGossip": "stop and restart gossip",
    "exit | quit": "stop the cluster and leave, like Ctrl-D",
}
"""The commands that share a row of the index, so that it fits a terminal of 24 lines."""

USAGE_COLUMNS = 30
"""In the index, a longer usage gets a line of its own."""


class Topic(NamedTuple):
    """A help page about a concept."""

    summary: str
    paragraphs: tuple[str, ...]
    see_also: tuple[str, ...]


TOPICS = {
    "guarantees": Topic(
        "session guarantees, and which write wins",
        (
            "Read Your Writes: a client that has written a key never reads an older value of it.",
            "Monotonic Reads: a client that has read a key never reads an older value of it.",
            "Both guarantees apply per client and per key. The client rejects an answer that would violate one, and "
            "tries its next server. If none is left, it prints ERR_DEP. ERR_KEY only means that the server has no "
            "value.",
            "If one write to a key happened before another, the later one wins. If they are concurrent, the larger "
            "timestamp wins on every server (last-writer-wins). So after stabilize, the last put wins.",
            "The store is eventually consistent: other clients may not see a put until gossip or stabilize has "
            "replicated it.",
        ),
        ("clocks", "links", "get", "stabilize"),
    ),
    "clocks": Topic(
        "vector clocks, concurrent writes and timestamps",
        (
            "Every server and client has one vector clock, across all keys. Each entry counts the puts that one server "
            "has accepted since one of its starts. A start without puts has no entry.",
            "On a put, the server merges the client's clock into its own (the larger value of each entry), adds 1 to "
            "its own entry, and stamps the write with the result. Only puts tick a clock.",
            "Every reply to a client, and every answer in gossip or stabilize, carries the server's clock, which the "
            "receiver merges. A get does not change the server's clock.",
            "Write A happened before B if A's clock is at most B's in every entry. If neither happened before the "
            "other, they are concurrent: [1,0] is before [1,1], but concurrent with [0,1].",
            "The clocks decide what is obsolete: a server drops a write if another write to the key happened after it. "
            "Concurrent writes are all kept, as siblings, until a put replaces them.",
            "Timestamps, which the master issues in script order, pick the winner: get and printStore show the sibling "
            "with the latest one. versions shows them all.",
        ),
        ("versions", "guarantees", "links"),
    ),
    "links": Topic(
        "how writes get from one server to another",
        (
            "joinServer links a server to every running server. breakConnection and createConnection change single "
            "links. Servers that can reach each other, over any number of hops, form a partition; status lists them.",
            "A server with new writes gossips with its neighbours after one second without further updates "
            "(--gossip-interval; 0 turns gossip off). By default, a script sees no gossip until its input pauses, "
            "which a file never does. stabilize replicates immediately, within each partition.",
            "Nothing crosses a broken link, and clients never relay writes between servers. shapeConnection makes a "
            "link slow and lossy.",
            "A client tries its servers in the order in which it was connected to them. It fails over to the next if a "
            "server is down or can't answer without violating a guarantee.",
        ),
        ("breakConnection", "createConnection", "shapeConnection", "gossip", "stabilize", "guarantees"),
    ),
}

TOPIC_ALIASES = {
    "ERR_DEP": "guarantees",
    "ERR_KEY": "guarantees",
    "partition": "links",
    "clock": "clocks",
    "vector": "clocks",
    "concurrent": "clocks",
    "conflict": "clocks",
    "sibling": "clocks",
    "siblings": "clocks",
    "timestamp": "clocks",
}
"""Other words that users look up, and the topics that explain them."""


def help_index(width: int) -> Iterator[str]:
    """Yield the list of commands and topics. On a narrow terminal, each summary goes below its usage."""
    shared = {usage for row in SHARED_ROWS for usage in row.split(" | ")}
    texts = {usage: SUMMARIES[name] for name in grammar.ALL_COMMANDS if (usage := grammar.usage(name)) not in shared}
    texts |= SHARED_ROWS | {"help TOPIC": f"the topics are {listed(TOPICS)}"}
    column = max(len(usage) for usage in texts if len(usage) <= USAGE_COLUMNS) + 2
    if column > width // 2:
        column = 2
    for usage, summary in texts.items():
        if len(usage) + 2 > column:
            yield from wrapped("", usage, width)
            usage = ""
        yield from wrapped(f"{usage:{column}}", summary, width)


def help_page(word: str, width: int) -> Iterator[str]:
    """Yield the help page of a command or topic, wrapped to *width* columns."""
    word = TOPIC_ALIASES.get(word, word)
    if word in TOPICS:
        summary, texts, see_also = TOPICS[word]
        yield from wrapped("", f"{word}: {summary}", width)
        for text in texts:
            yield from wrapped("  ", text, width)
        yield from _see_also(see_also, width)
        return
    yield from wrapped("", grammar.usage(word), width)
    yield from wrapped("  ", SUMMARIES[word], width)
    page = PAGES.get(word)
    if page is None:
        return
    if page.details:
        yield from wrapped("  ", page.details, width)
    yield "example:"
    for line in page.example:
        yield f"  {line}"
    if page.errors:
        yield "typical errors:"
        for error in page.errors:
            yield from wrapped("  ", f"{word}: {error}", width)
    yield from _see_also(page.see_also, width)


def _see_also(words: Iterable[str], width: int) -> list[str]:
    return wrapped("see also: ", ", ".join(words), width) if words else []
