"""docs/json.md, "Commands as objects"; docs/python.md: arguments, and outcomes()."""

import json
import os
import subprocess
import sys
from pathlib import Path

from daadkvs import DaadkvsError, Run, outcomes

COMMANDS = [
    {"f": "joinServer", "ids": [0]},
    {"f": "joinServer", "ids": [1]},
    {"f": "joinClient", "ids": [5, 0]},
    {"f": "shapeConnection", "ids": [0, 1], "shape": "2ms 1ms 0%"},
    {"f": "put", "ids": [5], "key": "two words", "value": " first\nsecond \udcff"},
    {"f": "put", "ids": [5], "key": "", "value": ""},
    {"f": "get", "ids": [5], "key": "two words"},
    {"f": "get", "ids": [5], "key": "none"},
    {"f": "stabilize"},
    {"f": "breakConnection", "ids": [0, 1]},
    {"f": "createConnection", "ids": [0, 1]},
    {"f": "killServer", "ids": [0]},
    {"f": "put", "ids": [5], "key": "no value"},
    {"f": "stabilize", "unknown": 1},
    {"f": "snapshot", "ids": [0]},
    {"f": "status"},
]
FIELDS = ("type", "line", "key", "value", "answer", "shape", "store")

master = [sys.executable, f"{os.environ['DAADKVS']}/master.py", "--json", "--gossip-interval=0"]
script = "".join(f"{json.dumps(command)}\n" for command in COMMANDS) + "printStore 1\n"
done = subprocess.run(master, input=script, text=True, capture_output=True, check=False)
for reply in map(json.loads, done.stdout.splitlines()[1:]):
    print(
        json.dumps({name: reply[name] for name in (FIELDS if reply["type"] == "ok" else FIELDS[:2]) if name in reply})
    )
print("status", done.returncode)


class Id:
    """An integer of another type, like NumPy's."""

    def __index__(self) -> int:
        return 0


with Run(gossip_interval=0, data_dir="~/data") as run:
    run.join_server(Id())
    run.join_client(5, 0)
    for key, value in (("", ""), (" a\nb ", "\tc\r\n"), (b"\xff \x00", b"\xfe\n")):
        sent = run.put(5, key, value).command
        print(repr(run.get(5, key).value), json.loads(sent)["f"])
    print(run.store(0), Path("data/server-0").is_dir())
    try:
        run.put(5, "number", 1)  # type: ignore[arg-type]
    except TypeError:
        print("TypeError")

SCRIPT = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 colour red\nget 6 colour\n"
result = outcomes(SCRIPT)
print(sorted(result.stdouts), result.is_always_the_same, result.is_complete, result.at_least, result.is_exact)
print(result.allows("colour:blue\n"), result.allows(b"colour:red\n"), type(result.json).__name__)
result = outcomes(SCRIPT.encode(), limit=1)
print(len(result.stdouts), result.is_complete, result.allows("colour:blue\n"))
print(sorted(outcomes(SCRIPT, deaths=1).stdouts))
try:
    outcomes(SCRIPT, limit=-1)
except DaadkvsError:
    print("DaadkvsError")
