"""The Python API: commands, answers, errors and recordings."""

import ctypes
import json
import os
import re
import signal
import subprocess
import sys
from itertools import product
from pathlib import Path

import pytest
from support.errors import died, not_running
from support.pages import data_of

import daadkvs
from daadkvs import DaadkvsError, Run, Uncertain
from scripts.dev.driver import ROOT, run, send_signal, wait_until

pytest_plugins = ["scripts.fixtures"]


def populate(run: Run) -> Run:
    """Start servers 0 and 1, and client 5, which writes colour = red to server 0."""
    run.script("joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 colour red")
    return run


@pytest.mark.long
@pytest.mark.parametrize("number", range(4), ids=["Run", "conflict", "messages", "outcomes"])
def test_documented_examples(number: int) -> None:
    """Run an example of docs/python.md, comparing each commented expression with its comment."""
    page = (ROOT / "docs" / "python.md").read_text()
    example = re.findall(r"```python\n(from daadkvs import .*?)```", page, re.S)[number]

    def check(value: object, comment: str) -> None:
        start, ellipsis, _ = comment.partition("…")
        assert repr(value).startswith(start) if ellipsis else repr(value) == comment

    code, checks = re.subn(r"(?m)(\S.*?) +# (.*)$", lambda match: f"check(({match[1]}), {match[2]!r})", example)
    assert checks >= 3
    exec(code, {"check": check})


@pytest.mark.long
def test_each_command(daadkvs_run: Run) -> None:
    run = daadkvs_run
    for server in (0, 1):
        assert run.join_server(server).command == f"joinServer {server}"
    run.join_client(5, 0)
    put = run.put(5, "colour", "red")
    assert (put.type, put.server, put.value, put.error) == ("ok", 0, None, None)
    get = run.get(5, "colour")
    assert (get.value, get.raw, get.error, get.server, get.timestamp) == ("red", b"red", None, 0, put.timestamp)
    assert get.seconds > 0 and get.line == 5 and get.json["f"] == "get"
    run.break_connection(1, 0)
    run.create_connection(5, 1)
    run.break_connection(5, 0)
    stale = run.get(5, "colour")
    assert (stale.value, stale.raw, stale.error, stale.server) == (None, None, "ERR_DEP", None)
    assert "A network partition separated" in stale.why[-1]
    assert run.get(5, "shape").error == "ERR_KEY"
    run.create_connection(0, 1)
    shaped = run.shape_connection(0, 1, "3ms", loss="10%")
    assert (shaped.command, shaped.json["shape"]) == ("shapeConnection 0 1 3ms 0ms 10%", "3ms 10%")
    run.stabilize()
    assert run.print_store(1).store == run.store(1) == {"colour": "red"}
    run.kill_server(0)
    assert run.status().partitions == [[1]]
    assert run.status().servers[0] == daadkvs.Server(None)
    assert run.status().clients[5].connections == (1,)
    assert run.stores() == {1: {"colour": "red"}}
    assert repr(stale).startswith("Answer(command='get 5 colour', type='ok', error='ERR_DEP', why=(")


@pytest.mark.long
def test_text_and_binary_results(daadkvs_run: Run) -> None:
    populate(daadkvs_run)
    for key, value in (("grün", "Straße 1"), (b"\xff", b"\xfe \x00"), ("k", b"\xc3"), ("#", "#"), ("a:b", "c:d\te")):
        daadkvs_run.put(5, key, value)
        answer = daadkvs_run.get(5, key)
        assert answer.value == value
        assert answer.raw == (value if isinstance(value, bytes) else value.encode())
    assert daadkvs_run.put(5, b"ascii", b"bytes").type == "ok"
    assert list(daadkvs_run.store(0)) == ["#", "a:b", "ascii", "colour", "grün", "k", b"\xff"]


@pytest.mark.long
def test_value_limit(daadkvs_run: Run) -> None:
    populate(daadkvs_run)
    with pytest.raises(DaadkvsError, match="at most 67108864 are allowed"):
        daadkvs_run.put(5, "large", "x" * ((64 << 20) + 1))
    assert daadkvs_run.get(5, "colour").value == "red"


@pytest.mark.long
def test_large_binary_value() -> None:
    value = b"\n\xff\0" * (5 << 20)  # escaped, this is longer than any script line
    with Run(trace=False) as run:
        populate(run).put(5, "large", value)
        assert run.get(5, "large").raw == value


@pytest.mark.long
def test_ordinary_commands_stay_lines(daadkvs_run: Run) -> None:
    populate(daadkvs_run)
    for key, value in (("k", "two  words"), ("\x1ck\xa0", "\xa0v\f"), ("\x1ak", "a\x1ab"), ("{", "#")):
        assert daadkvs_run.put(5, key, value).command == f"put 5 {key} {value}"
        assert daadkvs_run.get(5, key).command == f"get 5 {key}"


@pytest.mark.long
def test_wrong_types(daadkvs_run: Run) -> None:
    populate(daadkvs_run)
    for number in (7, 7.5, None, ctypes.c_int64(7)):
        for key, value in (("k", number), (number, "v")):
            with pytest.raises(TypeError, match="expected str or bytes"):
                daadkvs_run.put(5, key, value)
    with pytest.raises(TypeError):
        daadkvs_run.join_server(2.0)
    assert daadkvs_run.store(0) == {"colour": "red"}


@pytest.mark.long
def test_id_as_text_must_be_one_word(daadkvs_run: Run) -> None:
    """Otherwise the other arguments would shift."""
    run = populate(daadkvs_run)
    for call in (
        lambda: run.put("5 a", "b", "c"),
        lambda: run.put("5\xa0a", "b", "c"),
        lambda: run.put(b"", "5", "b c"),
        lambda: run.put("5 a", "", ""),
        lambda: run.versions("", "0"),
        lambda: run.shape_connection("0 1", "9ms", "1ms", ""),
    ):
        with pytest.raises(DaadkvsError, match="not an id"):
            call()
    for client in ("5", b"05", " 5\t", "5\xa0"):
        run.put(client, "colour", "blue")
    run.put("5", "", "")
    assert run.store("0") == {"": "", "colour": "blue"}


@pytest.mark.long
def test_second_script_is_refused(daadkvs_run: Run) -> None:
    for second in ("joinServer 1", b"joinServer 1"):
        with pytest.raises(TypeError, match="takes one script"):
            daadkvs_run.script("joinServer 0", second)
    assert daadkvs_run.status().servers == {}
    for check in (False, 0, None):
        assert daadkvs_run.script("nonsense", check)[0].type == "error"


@pytest.mark.long
def test_paths_as_bytes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with Run(data_dir=b"data") as run:
        populate(run).report(b"report.html")
    assert {path.name for path in tmp_path.glob("[!.]*")} == {"data", "report.html"}


@pytest.mark.long
def test_numpy_integers(daadkvs_run: Run) -> None:
    numpy = pytest.importorskip("numpy")
    server, client = numpy.int64(0), numpy.uint8(5)
    daadkvs_run.join_server(server)
    daadkvs_run.join_client(client, server)
    daadkvs_run.put(client, "k", "v")
    daadkvs_run.put(client, "", "")
    with pytest.raises(TypeError, match="expected str or bytes"):
        daadkvs_run.put(client, "k", numpy.int64(7))
    assert daadkvs_run.store(server) == {"": "", "k": "v"}


@pytest.mark.long
def test_paths_expand_tilde(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    with Run("--history=~/history", "--trace=~/trace", data_dir=Path("~/data")) as run:
        populate(run).report("~/report.html")
    assert {path.name for path in tmp_path.glob("[!.]*")} == {"data", "history", "report.html", "trace"}


@pytest.mark.long
def test_outcomes() -> None:
    script = b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 k \xff\nget 6 k\n"
    assert daadkvs.outcomes(script).stdouts == {b"k:\xff\n", b"k:ERR_KEY\n"}
    assert daadkvs.outcomes(script, deaths=1).allows(b"")
    assert daadkvs.outcomes(script).script_for(b"k:\xff\n") == script.replace(b"get", b"gossip 0 1\nget")
    with pytest.raises(DaadkvsError, match="needs an exchange that is delayed"):
        daadkvs.outcomes(script.replace(b"get", b"put 5 k w\nget 6 k\nget")).script_for(b"k:ERR_KEY\nk:\xff\n")
    partial = daadkvs.outcomes(script, limit=1)
    assert not partial.is_complete
    assert [partial.allows(b"k:%s\n" % value) for value in (b"\xff", b"ERR_KEY", b"other")] == [True, True, False]
    assert not partial.allows("") and daadkvs.outcomes(script, limit=1, deaths=1).allows("")
    with pytest.raises(DaadkvsError, match=r"^this is an HTML page"):
        daadkvs.outcomes("<html>")


@pytest.mark.long
def test_outcomes_refuses_text_without_commands() -> None:
    with pytest.raises(DaadkvsError, match=r"not its file name\nline 1: unknown command: script\.txt"):
        daadkvs.outcomes("script.txt")


@pytest.mark.long
def test_outcomes_warns_of_lines_that_do_not_parse() -> None:
    script = "killServer 0\njoinclent 6 1\n" + "get 6\n" * 6
    with pytest.warns(
        UserWarning, match="(?s):.line 2: unknown command: joinclent.*line 3: get: .*and 2 more"
    ) as warned:
        result = daadkvs.outcomes(script)
    assert [warning.filename for warning in warned] == [__file__]
    command = [sys.executable, str(ROOT / "scripts" / "outcomes.py"), "--json", "-"]
    assert result.json == json.loads(subprocess.check_output(command, input=script.encode()))


@pytest.mark.long
@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("script", ["", "# a comment\n", "killServer 0\nget 5 k\n"])
def test_outcomes_of_empty_or_failing_script(script: str) -> None:
    assert daadkvs.outcomes(script).stdouts == {b""}


@pytest.mark.long
def test_errors_raise(daadkvs_run: Run) -> None:
    with pytest.raises(DaadkvsError) as refused:
        daadkvs_run.kill_server(3)
    assert str(refused.value) == "killServer: " + not_running("server 3")
    assert [answer.type for answer in refused.value.answers] == ["error"]
    assert not isinstance(refused.value, Uncertain)
    for line, why in (("nonsense", "unknown command: nonsense"), ("", "not one command"), ("a\nb", "not one command")):
        with pytest.raises(DaadkvsError, match=why):
            daadkvs_run.command(line)
    assert daadkvs_run.join_server(0).type == "ok"


@pytest.mark.long
def test_script_continues_after_error(daadkvs_run: Run) -> None:
    script = "joinServer 0\n\nnonsense\n# a comment\njoinClient 5 0\nkillServer 9\nput 5 k v\nget 5 k\n"
    with pytest.raises(DaadkvsError, match=r"^unknown command: nonsense$") as raised:
        daadkvs_run.script(script)
    assert [answer.type for answer in raised.value.answers] == ["ok", "error", "ok", "error", "ok", "ok"]
    assert raised.value.answers[-1].value == "v"
    answers = daadkvs_run.script(b"killServer 9\nget 5 k", check=False)
    assert [(answer.type, answer.error, answer.value) for answer in answers] == [
        ("error", not_running("server 9"), None),
        ("ok", None, "v"),
    ]
    assert daadkvs_run.script("# nothing\n\n") == []


@pytest.mark.long
def test_script_however_it_was_saved() -> None:
    text = "# title\njoinClient 5 0\nput 5 k grün\nget 5 k\n"
    with Run(trace=False) as run:
        with pytest.raises(DaadkvsError, match=r"^this is an HTML page"):
            run.script("<html>\njoinServer 0\n")
        with pytest.raises(DaadkvsError, match=r"^unknown command"):
            run.command("status".encode("utf-16"))
        run.join_server(0)
        for encoding, line_ending, end in product(("utf-8-sig", "utf-16", "utf-32"), ("\r", "\r\n"), ("", "\x1a")):
            answers = run.script((text.replace("\n", line_ending) + end).encode(encoding))
            assert [answer.value for answer in answers] == [None, None, "grün"]
        with pytest.raises(DaadkvsError, match=r"^line 2 is not valid UTF-16"):
            run.script("put 5 k cut\nget 5 k".encode("utf-16")[:-1])
        with pytest.raises(DaadkvsError, match=r"^this is not one command"):
            run.command("put 5 k a\rget 5 k")
        assert run.script("") == []
        run.put(5, "l\rm", "a\rget 5 k")
        run.put(5, "z", "a\x1a")
        assert run.store(0) == {"k": "grün", "l\rm": "a\rget 5 k", "z": "a\x1a"}


@pytest.mark.long
def test_versions_fetches_one_key(daadkvs_run: Run) -> None:
    populate(daadkvs_run).put(5, "my cart", "milk")
    assert [version.value for version in daadkvs_run.versions(0, "my cart")] == ["milk"]
    with pytest.raises(DaadkvsError) as raised:
        daadkvs_run.versions(9, "my cart")
    assert raised.value.answers[0].json["key"] == "my cart"


@pytest.mark.long
def test_history_omits_an_unfinished_line(tmp_path: Path) -> None:
    with Run(f"--history={tmp_path}/history") as run:
        complete = populate(run).history()
        with open(tmp_path / "history", "a") as file:
            file.write('{"type": "inv')
        assert run.history() == complete


@pytest.mark.long
def test_script_larger_than_pipes(daadkvs_run: Run) -> None:
    populate(daadkvs_run)
    value = "v" * 1000
    lines = [line for number in range(2000) for line in (f"put 5 k{number} {value}{number}", f"get 5 k{number}")]
    answers = daadkvs_run.script("\n".join(lines))
    assert [answer.value for answer in answers[1::2]] == [f"{value}{number}" for number in range(2000)]


@pytest.mark.long
def test_deaths_and_uncertain_put() -> None:
    with Run("--timeout=1", gossip_interval=0) as run:
        populate(run)
        pids = {server_id: server.pid for server_id, server in run.status().servers.items()}
        assert pids[0] and pids[1]
        send_signal(pids[1], signal.SIGKILL, "server 1")
        answer = run.get(5, "colour")
        assert answer.value == "red"
        assert answer.events == (daadkvs.Event("died", died("server 1"), (1,)),)
        send_signal(pids[0], signal.SIGSTOP, "server 0")
        with pytest.raises(Uncertain, match="uncertain: the server was lost"):
            run.put(5, "colour", "blue")
        assert [event.ids for event in run.events] == [(1,), (0,)]


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "why"),
    [
        (("--show",), "argument --show: not allowed with argument --json"),
        (("--data-dir=/proc/none",), "/proc/none: "),
        (("--timeout=soon",), "not a number of seconds"),
        (("--help",), "--help would only print"),
        (("--vers",), "--version would only print"),
        (("tour",), "tour.txt' is not an option; to run a script, pass its text to Run.script"),
        (("-", "--timeout", "5", "--", __file__), "is not an option"),
    ],
)
def test_startup_errors(options: tuple[str, ...], why: str) -> None:
    with pytest.raises(DaadkvsError, match=re.escape(why)):
        Run(*options)


@pytest.mark.long
def test_errors_have_no_colour_codes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("NO_COLOR", raising=False)
    monkeypatch.setenv("FORCE_COLOR", "1")
    with pytest.raises(DaadkvsError, match="--timeout") as refused:
        Run("--timeout=soon")
    assert "\x1b" not in str(refused.value)


@pytest.mark.long
@pytest.mark.parametrize("options", [["-"], ["/dev/stdin"], ["/dev/fd/0"], ["--timeout", "5"]], ids=" ".join)
def test_arguments_that_are_not_script_files(options: list[str]) -> None:
    with Run(*options, trace=False) as run:
        assert run.join_server(0).command == "joinServer 0"


@pytest.mark.long
def test_snapshots(daadkvs_run: Run) -> None:
    run = daadkvs_run
    run.join_server(0)
    before = run.snapshot()
    assert [server["id"] for server in before["status"]["servers"]] == [0]
    assert run.join_client(5, 0).line == 2
    put = run.put(5, "colour", "red")
    assert run.snapshot(before["number"])["stores"] == [{"id": 0, "entries": [["colour", "red", put.timestamp, 3]]}]
    os.kill(run.status().servers[0].pid or 0, signal.SIGKILL)
    wait_until(lambda: bool(run.snapshot() and run.events), "the death")
    assert run.events == [daadkvs.Event("died", died("server 0"), (0,))]
    with pytest.raises(DaadkvsError, match="not one command"):
        run.command("snapshot 0")


@pytest.mark.long
def test_history_report_and_diagram(daadkvs_run: Run, tmp_path: Path) -> None:
    populate(daadkvs_run).script("breakConnection 0 1\ncreateConnection 5 1\nbreakConnection 5 0\nget 5 colour")
    history = daadkvs_run.history()
    assert [line["f"] for line in history if line.get("type") == "ok"][3] == "put"
    (tmp_path / "history").write_text("".join(json.dumps(line) + "\n" for line in history))
    check = [sys.executable, str(ROOT / "scripts" / "check.py"), str(tmp_path / "history")]
    assert subprocess.run(check, capture_output=True, text=True, check=False).stdout.startswith("valid: 8 operations")
    daadkvs_run.report(tmp_path / "report.html")
    assert "A network partition separated" in data_of(tmp_path / "report.html")
    diagram = daadkvs_run.diagram()
    assert diagram.svg.startswith("<svg ") and diagram.svg.rstrip().endswith("</svg>")
    for text in ("client 5", "server 1", "put 5 colour red", "get colour → ERR_DEP", "partition 1", "Read Your Writes"):
        assert text in diagram.svg
    assert diagram.svg in diagram._repr_html_()
    assert re.fullmatch(r"<.{0,80}\.svg.{0,80}>", repr(diagram))
    assert not hasattr(diagram, "_repr_svg_")  # a notebook's export to PDF would need Inkscape
    with pytest.raises(DaadkvsError, match="No such file or directory"):
        daadkvs_run.report(tmp_path / "nowhere" / "report.html")


@pytest.mark.long
def test_messages_as_a_data_frame(daadkvs_run: Run) -> None:
    pandas = pytest.importorskip("pandas")
    frame = pandas.DataFrame(populate(daadkvs_run).messages())
    assert [*frame.columns] == ["time", "sender", "receiver", "name", "kind", "lost", "line"]
    assert [*frame.query("line == 4 and not lost").sender] == ["master", "client 5", "server 0", "client 5"]


@pytest.mark.long
def test_recording_unavailable() -> None:
    with Run(trace=False) as run:
        populate(run)
        for ask in (run.history, run.messages, run.diagram, lambda: run.report("report.html")):
            with pytest.raises(DaadkvsError, match="nothing is recorded"):
                ask()
    with Run() as run:
        populate(run)
    for ask in (run.history, run.diagram):
        with pytest.raises(DaadkvsError, match="the run has ended"):
            ask()


@pytest.mark.long
def test_stores_table(daadkvs_run: Run) -> None:
    populate(daadkvs_run).put(5, b"\xff<", "<b>")
    stores = daadkvs_run.stores()
    assert stores == {0: {"colour": "red", b"\xff<": "<b>"}, 1: {}}
    html = stores._repr_html_()
    assert "<th>server 1</th>" in html and "<td>red</td><td></td>" in html and "&lt;b&gt;" in html
    pytest.importorskip("pandas")
    table = stores.to_pandas()
    assert list(table.columns) == ["server 0", "server 1"]
    assert table.loc["colour", "server 0"] == "red" and table.loc["colour", "server 1"] is None


@pytest.mark.long
def test_data_dir_persists(tmp_path: Path) -> None:
    with Run(data_dir=tmp_path) as run:
        populate(run)
    with Run(data_dir=tmp_path) as run:
        run.join_server(0)
        assert run.store(0) == {"colour": "red"}


def test_imports_only_stdlib() -> None:
    code = "before = set(sys.modules); import daadkvs; print(*sorted(set(sys.modules) - before))"
    done = subprocess.run(
        [sys.executable, "-I", "-S", "-c", f"import sys; sys.path.insert(0, {str(ROOT)!r}); {code}"],
        capture_output=True,
        text=True,
        check=True,
    )
    loaded = {name.partition(".")[0] for name in done.stdout.split()} - {"daadkvs"}
    assert loaded <= sys.stdlib_module_names


AS_OLD = """
import runpy, sys
sys.version_info = (3, 9, 6)
__name__ = "runpy"  # this stands in for `python -m`, and must not look like a host such as pdb
runpy.run_module("daadkvs", run_name=sys.argv.pop(1))
"""


@pytest.mark.long
def test_old_python_can_run_the_module_but_not_import_it() -> None:
    """The command has its own check of the version, like every program."""
    ran, imported = (
        subprocess.run([sys.executable, "-c", AS_OLD, name, "--version"], cwd=ROOT, capture_output=True, text=True)
        for name in ("__main__", "daadkvs")
    )
    assert (ran.stdout.split()[:1], ran.stderr) == (["Daadkvs"], "")
    assert imported.stderr.endswith("ImportError: Daadkvs needs Python 3.14 or later\n")


@pytest.mark.long
def test_matches_plain_output(daadkvs_run: Run) -> None:
    script = (ROOT / "examples" / "5-chain.txt").read_text()
    plain = run(script, "--gossip-interval", "0").stdout.decode()
    printed = ""
    for answer in daadkvs_run.script(script):
        if answer.json["f"] == "get":
            printed += f"{answer.json['key']}:{answer.value or answer.error!s}\n"
        for key, value in (answer.store or {}).items():
            printed += f"{key!s}:{value!s}\n"
    assert printed == plain


def test_startup_warning_comes_with_the_first_answer(tmp_path: Path) -> None:
    (tmp_path / "clock").write_text("corrupt")
    with daadkvs.Run(data_dir=tmp_path) as run:
        events = run.join_server(0).events
        assert ([event.type for event in events], run.events) == (["warning"], [*events])


@pytest.mark.long
def test_queries_are_not_lines(tmp_path: Path) -> None:
    with Run(gossip_interval=0) as run:
        run.script("joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1")
        assert (run.stores(), run.store(0), run.hosts(), run.versions(0, "x y")) == ({0: {}, 1: {}}, {}, {}, [])
        with pytest.raises(DaadkvsError, match="printStore: server 9 is not running"):
            run.store(9)
        assert run.put(5, "x", "a").json["line"] == 5
        run.get(6, "x")
        assert run.stores() == {0: {"x": "a"}, 1: {}}
        assert "(by client 5 in line 5)" in " ".join(run.snapshot()["why"])
        assert "printStore" not in [entry.get("f") for entry in run.history()]
        run.report(tmp_path / "report.html")
