#!/usr/bin/env python3
"""Lists the vector clock and the siblings of each stored server, as a checkout recovers them.

    list_siblings.py CHECKOUT    prints one JSON line per server

siblings.jsonl is the output of release 0.5.0 (11997ae).
"""

import json
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

HERE = Path(__file__).resolve().parent


def recovered(checkout: Path, data: Path) -> list[dict]:
    """Start the servers of a copy of *data*, and return what `versions` says about each."""
    servers = sorted(int(folder.name.removeprefix("server-")) for folder in data.glob("server-*"))
    script = "".join(f"joinServer {server}\nversions {server}\n" for server in servers)
    with TemporaryDirectory() as temporary:
        copy = shutil.copytree(data, Path(temporary, "data"))
        master = [sys.executable, str(checkout / "master.py"), "--json", "--gossip-interval=0", f"--data-dir={copy}"]
        replies = map(json.loads, subprocess.check_output(master, input=script, text=True).splitlines())
    return [
        {"data": str(data.relative_to(HERE)), **{field: reply[field] for field in ("ids", "clock", "versions")}}
        for reply in replies
        if reply.get("f") == "versions"
    ]


if __name__ == "__main__":
    for data in sorted({folder.parent for folder in HERE.glob("**/server-*/")}):
        for server in recovered(Path(sys.argv[1]), data):
            print(json.dumps(server))
