"""docs/play.md, and the HTTP requests that its page makes."""

import json
import os
import re
import signal
import subprocess
import sys
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

WAITING, DONE = 0, 3


def request(path: str, body: bytes | None = None, **headers: str) -> tuple[int, bytes]:
    """Send a GET, or a POST if there is a body."""
    with closing(HTTPConnection("127.0.0.1", int(port), timeout=60)) as connection:
        connection.request("GET" if body is None else "POST", path, body, headers)
        response = connection.getresponse()
        return response.status, response.read()


def post(path: str, **fields: Any) -> Any:
    """Post JSON with the secret, and return the reply."""
    status, body = request(path, json.dumps(fields).encode(), **authorized)
    assert status == 200, (path, status, body)
    return json.loads(body)


def executed() -> list[dict[str, Any]]:
    """Wait until no line is in progress, and return the entries of the commands that have run."""
    while True:
        news = post("/news", seen=0)
        assert not news["trouble"], news["trouble"]
        entries = [news["entries"][str(index)] for index in range(news["count"])]
        if all(entry["state"] in (WAITING, DONE) for entry in entries):
            return [entry for entry in entries if entry["state"] == DONE and entry["type"] != "skipped"]
        post("/news", seen=news["revision"], wait=True)


def show(entry: dict[str, Any], fields: str = "", changes: str = "") -> None:
    """Print the named fields of an entry and of its first change."""
    print(entry["text"], {name: entry[name] for name in f"type f ids {fields}".split()})
    for name in changes.split():
        print(" ", name, json.dumps(entry["changes"][0][name], sort_keys=True))


def do(line: str, fields: str = "", changes: str = "") -> dict[str, Any]:
    """Run a command, and print and return its entry."""
    post("/do", lines=[line])
    show(entry := executed()[-1], fields, changes)
    return entry


Path("mine.txt").write_text("joinServer 7\n")
signal.signal(signal.SIGINT, signal.default_int_handler)  # play must not inherit an ignored SIGINT
options = ["mine.txt", "--port=0", "--no-browser", "--gossip-interval=0"]
play = subprocess.Popen(
    [sys.executable, f"{os.environ['DAADKVS']}/scripts/play.py", *options],
    stdout=subprocess.PIPE,
    stderr=subprocess.DEVNULL,
    text=True,
)
try:
    assert play.stdout
    port, secret = next(found for line in play.stdout for found in re.findall(r"http://127.0.0.1:(\d+)/#(\S+)", line))
    authorized = {"Daadkvs-Secret": secret}
    show(executed()[0])
    print("page", request("/")[0], "unknown", request("/missing")[0])
    print("no secret", request("/hello", b"{}")[0], "wrong ticket", request("/ticket", b'{"ticket": "wrong"}')[0])
    print("other origin", request("/hello", b"{}", Origin="http://other.invalid", **authorized)[0])
    print("no lines", request("/do", b"{}", **authorized)[0], "no command", "refused" in post("/do", lines=["xyzzy"]))

    post("/write", text="joinServer 0\n")
    do("joinServer 1", changes="servers whole")
    do("joinClient 5 0", changes="clients")
    do("put 5 colour red", "key value server version", "stores")
    do("get 5 colour", "key answer server version")
    post("/do", lines=["createConnection 5 1", "breakConnection 5 0"])
    print(len(do("get 5 colour", "key answer")["why"]) > 0)
    do("stabilize", changes="stores told")
    do("printStore 1", "store server")
    do("shapeConnection 0 1 2ms 1ms 1%", changes="shapes")
    do("killServer 0", changes="servers")
    print(type(do("killServer 9")["error"]).__name__)

    hello = post("/hello")
    print([(name, bool(title), count > 0) for name, title, count in hello["lessons"] if name == "2-sessions"])
    code, page = request(hello["report"])
    print("report", code, page.lower().startswith(b"<!doctype html>"))

    before = post("/news", seen=0)
    post("/do", lines=["get 5 colour"], after=3)
    show(last := executed()[-1], "answer")
    after = post("/news", seen=before["revision"])
    print(after["count"], after["kept"], after["age"] > before["age"], last["revision"] > before["revision"])

    print("open", request("/open", b"joinServer 8\r\n", **authorized)[0], [entry["text"] for entry in executed()])
    post("/lesson", name="2-sessions")
    count = len(executed())
    post("/go-on")
    print("lesson", len(executed()) > count)
    post("/exercise", name="2-sessions", number=0)
    count = len(executed())
    post("/solution")
    print("solution", len(executed()) > count)
    post("/new")
    print("new", executed()[0]["f"], "refused" in post("/solution"))

    lesson = "joinServer 0\n# Empty?\nprintStore 0\n# Answer: yes.\n"
    for query in ("a.txt", "a.txt&gossip=auto"):
        post("/gossip", on=True)
        request(f"/open?{query}", lesson.encode(), **authorized)
        print(query, post("/news", seen=0)["gossip"], len(executed()))
    post("/write", text=f"joinServer 1\n{lesson}", place=2)
    print("place", len(executed()))
    post("/do", lines=["stabilize"], after=1)
    print("branch", post("/news", seen=0)["branch"])
    post("/undo")
    print("undo", post("/news", seen=0)["branch"], [entry["text"] for entry in executed()])
    post("/write", text=lesson)
    print("no place", len(executed()))
    post("/do", lines=["stabilize"], back_to=1)
    print("back to", [entry["text"] for entry in executed()], post("/news", seen=0)["count"])
finally:
    play.send_signal(signal.SIGINT)
    print("status", play.wait())
