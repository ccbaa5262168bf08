"""README.md: tests/commands/. docs/reference.md: `first-steps`. docs/prompt.md: `help clocks`. docs/play.md."""

import os
import pty
import re
import signal
import subprocess
import sys
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

ROOT = Path(os.environ["DAADKVS"])
MASTER = [sys.executable, str(ROOT / "master.py")]

for name in ("example", "all-nine-commands"):
    script = ROOT / "tests" / "commands" / f"{name}.txt"
    piped = subprocess.run(MASTER, input=script.read_bytes(), capture_output=True, check=False)
    print(name, piped.returncode, piped.stdout == script.with_suffix(".out").read_bytes())

lesson = subprocess.run([*MASTER, "first-steps"], capture_output=True, check=False)
print("first-steps", lesson.returncode, bool(lesson.stdout), lesson.stderr)

terminal, its_side = pty.openpty()
os.write(terminal, b"help clocks\nexit\n")
prompt = subprocess.Popen(MASTER, stdin=its_side, stdout=its_side, stderr=its_side, env={**os.environ, "TERM": "dumb"})
os.close(its_side)
shown = b""
try:
    while chunk := os.read(terminal, 1 << 16):
        shown += chunk
except OSError:  # the master has closed the terminal
    pass
print("help clocks", prompt.wait(), b"concurrent" in shown)

signal.signal(signal.SIGINT, signal.default_int_handler)  # play must not inherit an ignored SIGINT
command = [sys.executable, str(ROOT / "scripts" / "play.py"), "first-steps", "--port=0", "--no-browser"]
play = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
try:
    assert play.stdout
    address = next(found for line in play.stdout for found in re.findall(r"(http://127.0.0.1:\d+/)#\S+", line))
    with build_opener(ProxyHandler({})).open(address, timeout=60) as page:
        print("play", page.status == 200)
finally:
    play.send_signal(signal.SIGINT)
    print("status", play.wait())
