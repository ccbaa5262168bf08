"""docs/json.md, line by line: a program that speaks with ./master --json, as one in any language may."""

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

MASTER = [sys.executable, os.path.join(os.environ["DAADKVS"], "master.py"), "--json"]

NUMBERS = ("time", "took", "timestamp", "pid")
FIELDS = (
    *("type", "json", "line", "file", "text", "f", "ids", "key", "shape", "value", "answer", "why"),
    *("server", "store", "status", "error", "servers", "clients", "partitions", "id", "state", "links", "lacks"),
    *("here", "elsewhere", "connections", "shapes"),
)
"""All fields of the page but numbers, trace, history and version, which differ. More may be added."""


def known(found: Any) -> Any:
    """What the page says of an object."""
    if isinstance(found, list):
        return [known(one) for one in found]
    if not isinstance(found, dict):
        return found
    assert all(type(found[name]) is int for name in NUMBERS if name in found)
    assert all(type(one) is int for one in found.get("timestamps", ()))
    fields = {name: known(found[name]) for name in FIELDS if name in found}
    if "why" in fields:
        fields["why"] = [type(reason).__name__ for reason in found["why"][:1]]
    return fields | {"numbers": [name for name in (*NUMBERS, "timestamps") if name in found]}


def show(found: dict[str, Any], error: bool = True) -> None:
    """Print an object, but not the text of an *error* that the page doesn't quote."""
    fields = known(found)
    if not error:
        assert fields.pop("error")
    print(json.dumps(fields, sort_keys=True))


# All at once: the page's example, and every other kind of line
SCRIPT = rb"""joinServer 0
joinClient 5 0
put 5 colour red
get 5 colour
killServer 3

# a comment
get 5 shape
printStore 0
  joinServer   1
stabilize
breakConnection 0 1
put 5 colour blue
createConnection 5 1
breakConnection 5 0
get 5 colour
put 5 %s %s
get 5 %s
shapeConnection 0 1 200ms 50ms 10%%
stablize
put 5 colour
""" % (b"\xff", b"\xfe", b"\xff")
done = subprocess.run([*MASTER, "--gossip-interval=0"], input=SCRIPT, capture_output=True)
assert done.stdout.isascii()
for text in done.stdout.splitlines():
    found = json.loads(text)
    show(found, error=found.get("line", 0) < 20)
print(done.stderr, done.returncode)

# Line by line, with a record, a death, an uncertain put
options = ["--record", "--timeout=2", "--delay=1ms"]
run = subprocess.Popen([*MASTER, *options], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
assert run.stdin and run.stdout
lines, objects = run.stdin, run.stdout
begun = json.loads(objects.readline())
print(begun["version"][0].isdigit(), os.path.isdir(begun["trace"]), os.path.isfile(begun["history"]))
number = 0


def ask(line: str) -> dict[str, Any]:
    """What answers a line; events before it are shown."""
    global number
    number += 1
    lines.write(line.encode() + b"\n")
    lines.flush()
    while True:
        found: dict[str, Any] = json.loads(objects.readline())
        if found.get("line") == number and found["type"] not in ("died", "warning"):
            return found
        show(found, error=False)


for line in ("joinServer 0", "joinServer 1", "joinClient 5 0", "joinClient 5 1", "shapeConnection 0 1 1ms"):
    ask(line)
status = ask("status")
pids = {server["id"]: server["pid"] for server in status["status"]["servers"]}
show(status)
os.kill(pids[0], signal.SIGKILL)
show(ask("get 5 colour"))
show(ask("status"))
os.kill(pids[1], signal.SIGSTOP)
for _ in range(30_000):  # on a busy machine, its threads stop some time after the signal
    if all(") T " in stat.read_text() for stat in Path(f"/proc/{pids[1]}/task").glob("*/stat")):
        break
    time.sleep(0.01)
show(ask("put 5 colour red"), error=False)
lines.close()
print(run.wait(), os.path.exists(begun["trace"]))

# Files, a warning, and a run that can't begin
with open("script", "w") as file:
    file.write("joinServer 0\nkillServer 1\n")
os.mkdir("data")
with open("data/clock", "w") as file:
    file.write("no clock")
done = subprocess.run([*MASTER, "--data-dir=data", "script"], capture_output=True)
for text in done.stdout.splitlines():
    found = json.loads(text)
    show(found, error=found["type"] != "warning")
done = subprocess.run([*MASTER, "--show"], capture_output=True, stdin=subprocess.DEVNULL)
print(done.stdout, bool(done.stderr), done.returncode)
