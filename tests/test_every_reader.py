"""Every entry point that takes a script reads it as the master does, however it is spelled and saved."""

import json
import re
import sys
from functools import cache
from pathlib import Path
from zipfile import ZipFile

import pytest
from support import forking, tiers
from support.pages import data_of
from support.playing import played

from control.language import grammar
from daadkvs import Run
from scripts.dev.driver import LIMIT_SECONDS, ROOT, run
from scripts.subcommands import PROGRAMS

CLEAN = """\
# Two keys
joinServer 0
joinClient 5 0

# What does the client read?
put 5 colour dark  red
put 5 name Zoë
get 5 name
# Answer: what it wrote.
printStore 0
get 5 colour
"""
PRINTED = "name:Zoë\ncolour:dark  red\nname:Zoë\ncolour:dark  red\n"

RESPELLED = """\
\xa0# Two keys
JOINSERVER\u3000 00
  joinClient\t05\t0\t
\xa0\f
\t# What does the client read?
Put  5  colour  dark  red
\ufeffput\t5\tname\tZoë \t
\x85GET\u20025\xa0name
 \u2003# Answer: what it wrote.
\vprintstore 0\xa0
get 005 colour
"""

SAVED = {
    "CRLF without the last LF": ("\ufeff" + RESPELLED).replace("\n", "\r\n").removesuffix("\n").encode(),
    "CR alone and a last LF": RESPELLED.replace("\n", "\r").removesuffix("\r").encode() + b"\n",
    "UTF-16 with CR alone and Ctrl-Z": (RESPELLED.replace("\n", "\r") + "\x1a").encode("utf-16"),
}


# -- the entry points --------------------------------------------------------------------------------------
#
# Each takes the path of a script in a folder of its own, and returns a result that doesn't depend on the spelling.


class RefusalError(Exception):
    """A subcommand has failed, with this output."""


def daadkvs(subcommand, *arguments):
    """Run a subcommand, and return its stdout. Raises RefusalError."""
    command = [sys.executable, str(ROOT / "scripts" / "subcommands.py"), subcommand, *map(str, arguments)]
    done = forking.run(command, capture_output=True, timeout=LIMIT_SECONDS, check=False)
    if done.returncode:
        raise RefusalError((done.stdout + done.stderr).decode())
    return done.stdout.decode()


def meaning(shown):
    """Parse the lines that are shown as commands, and strip the others."""
    return [grammar.parse(line[2:].encode()) if line.startswith("> ") else line.strip() for line in shown]


def fields(objects, *names):
    return [[each.get(name) for name in names] for each in objects]


def script_in_report(page):
    data = json.loads(data_of(page))
    lines = data["tables"]["lines"]
    return lines["line"], lines["text"], lines["answer"], data["outcomes"]["heading"]


def master(script):
    assert run(script.read_bytes()) == run("", str(script)) == (PRINTED.encode(), "", 0)


def show(script):
    return meaning(daadkvs("run", "--show", script).split("\n"))


def json_lines(script):
    replies = map(json.loads, daadkvs("run", "--json", script).split("\n")[:-1])
    return fields(replies, "type", "line", "f", "ids", "key", "value", "answer")


def prompt(script):
    from support.terminal import Terminal

    with Terminal(script.parent) as terminal:
        shown = terminal.do(f"run {script}")
    return meaning(re.sub("^ *[0-9]+ ", "", line) for line in shown)


def many(script):
    daadkvs("many", "-o", script.parent, script)
    assert script.with_suffix(".out").read_text("utf-8") == PRINTED


def lesson(script):
    daadkvs("lesson", script, "-o", script.parent)
    assert script.with_name("printed").read_text("utf-8") == PRINTED
    return script_in_report(script.with_name("report.html"))


def report(script):
    run(CLEAN, f"--trace={script.parent}")
    daadkvs("report", script.parent, "--script", script, "-o", script.with_name("report.html"))
    return script_in_report(script.with_name("report.html"))


def outcomes(script):
    return daadkvs("outcomes", "--json", script)


def replay(script):
    script.with_suffix(".out").write_text(PRINTED, "utf-8")
    once = "--shrink-time=0"
    return daadkvs("test", script, "--master", f"{sys.executable} {ROOT / 'master.py'}", "--no-namespaces", once)


def grade(script):
    options = ("--master", f"{sys.executable} {ROOT / 'master.py'}", "--no-namespaces", "--fail-under=100", "--json=-")
    (submission,) = json.loads(daadkvs("grade", script.parent, *options))["submissions"]
    return fields(submission["tests"], "name", "score")


def autograder(script):
    daadkvs("autograder", script.parent, "-o", packed := script.with_name("autograder.zip"))
    with ZipFile(packed) as archive:
        return fields(json.loads(archive.read("prepared.json"))["cases"], "numbers", "commands", "allowed", "reasons")


def play(script):
    (temporary := script.with_name("t")).mkdir()
    with played(temporary, str(script)) as process:
        steps = [process.until_done()]
        while len(steps[-1]) < CLEAN.count("\n"):
            assert len(steps) < 3, "the lesson does not end"
            process.post("go-on")
            steps.append(process.until_done())
    return [fields(entries, "plain", "type", "key", "value", "answer", "store") for entries in steps]


def python_api(script):
    with Run(gossip_interval=0, trace=False) as cluster:
        return [(answer.line, answer.value, answer.store) for answer in cluster.script(script.read_bytes())]


READERS = {
    "run": [master, show, json_lines, prompt, python_api],
    "play": [play],
    "lesson": [lesson],
    "report": [report],
    "outcomes": [outcomes],
    "many": [many],
    "test": [replay],
    "grade": [grade],
    "autograder": [autograder],
    "check": [],
    "generate": [],
    "assignment": [],
    "cleanup": [],
}
"""The ways in which each subcommand takes a script."""


# -- the rule ----------------------------------------------------------------------------------------------


def test_every_subcommand_is_listed():
    assert READERS.keys() == PROGRAMS.keys()


@pytest.fixture(scope="module")
def result_of(tmp_path_factory):
    @cache
    def result(reader, data):
        script = Path(tmp_path_factory.mktemp("s"), "script.txt")
        script.write_bytes(data)
        return reader(script)

    return result


@pytest.mark.long
@tiers.parametrize("saved", ci=["UTF-16 with CR alone and Ctrl-Z"], search=SAVED)
@pytest.mark.parametrize("reader", [reader for readers in READERS.values() for reader in readers])
def test_result_is_that_of_the_clean_script(reader, saved, result_of):
    assert result_of(reader, SAVED[saved]) == result_of(reader, CLEAN.encode())


# -- versions, which is in the language but not among the store's commands ----------------------------------

WITH_VERSIONS = "joinServer 0\njoinClient 5 0\nput 5 k v\nVERSIONS\u2002 00  k\n# After it.\nget 5 k\n"
CLOCKS = "server 0 has the clock {S0: 1}\nk: v  {S0: 1}"


@pytest.fixture
def with_versions(tmp_path):
    (script := tmp_path / "script.txt").write_text(WITH_VERSIONS, "utf-8")
    return script


@pytest.mark.long
def test_versions_prints_the_same_wherever_it_runs(with_versions):
    from support.terminal import Terminal

    folder, printed = with_versions.parent, f"{CLOCKS}\nk:v\n"
    assert f"k\n{CLOCKS}\n# After it." in daadkvs("run", "--show", with_versions)
    daadkvs("many", "-o", folder, with_versions)
    with Terminal(folder, stdout=folder / "typed") as terminal:
        terminal.do(f"run {with_versions}")
    assert (folder / "script.out").read_text() == (folder / "typed").read_text() == printed


@pytest.mark.long
@pytest.mark.parametrize("options", [(), ("--json",)], ids=str)
def test_report_lists_versions_with_its_output(options, with_versions):
    folder = with_versions.parent
    if options:
        daadkvs("run", *options, f"--trace={folder}", f"--history={folder}/history", with_versions)
        daadkvs(
            "report", folder, "--script", with_versions, f"--history={folder}/history", "-o", folder / "report.html"
        )
    else:
        daadkvs("lesson", with_versions, "-o", folder)  # this checks the history too
    _, texts, answers, heading = script_in_report(folder / "report.html")
    assert [*zip(texts, answers, strict=True)][2:] == [
        ("put 5 k v", ""),
        ("versions 0 k", CLOCKS),
        ("# After it.", ""),
        ("get 5 k", "k:v"),
    ]
    assert "not listed: line 4: versions" in heading


@pytest.mark.long
@pytest.mark.parametrize(
    ("reader", "reason"),
    [
        (outcomes, "the analysis predicts only"),
        *((reader, "not one of the nine") for reader in (replay, grade, autograder)),
    ],
)
def test_versions_is_refused_where_output_is_predicted(reader, reason, with_versions):
    with pytest.raises(RefusalError, match=f"line 4: versions: {reason}"):
        reader(with_versions)


@pytest.mark.long
def test_play_runs_versions(with_versions):
    (temporary := with_versions.with_name("t")).mkdir()
    with played(temporary, str(with_versions)) as process:
        for _ in range(2):
            process.until_done()
            process.post("go-on")
        entries = process.until_done()
    assert entries[3]["store"] == [["k", "v"]]
    assert entries[5]["answer"] == "v"


def test_pasted_lines_are_read_like_a_script(tmp_path):
    from support.terminal import Terminal, paste

    with Terminal(tmp_path, stdout=tmp_path / "out", stderr=tmp_path / "err") as terminal:
        terminal.until_prompt()
        status = terminal.end(paste(RESPELLED + "\xa0exit\x1a\n") + "\r")
    assert (status, (tmp_path / "err").read_text(), (tmp_path / "out").read_text("utf-8")) == (0, "", PRINTED)
