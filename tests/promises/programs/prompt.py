"""README.md, "A first session", and docs/prompt.md, at a terminal where lines are read without editing (TERM=dumb)."""

import os
import pty
import re
import sys

with open("script", "w") as script:
    script.write("put 5 shape round\nget 5 shape\n")

master = [sys.executable, os.path.join(os.environ["DAADKVS"], "master.py"), "--gossip-interval=0", "--trace=trace"]
pid, terminal = pty.fork()
if pid == 0:
    os.environ["TERM"] = "dumb"
    os.execv(master[0], master)


def answer(*ends: bytes) -> str:
    """What is shown until the next prompt, or until the end."""
    shown = b""
    while not shown.endswith(ends or (b"daadkvs> ",)):
        try:
            shown += os.read(terminal, 1 << 16)
        except OSError:  # the master has closed the terminal
            break
    return shown.decode().replace("\r\n", "\n").removesuffix("daadkvs> ")


def ask(line: str) -> str:
    """The answer to a line, without the line itself, which the terminal repeats."""
    os.write(terminal, line.encode() + b"\n")
    return answer().removeprefix(f"{line}\n")


print(re.sub(r"\d+", "N", answer().splitlines()[0]))
for line in (
    "joinServer 0",
    "joinServer 1",
    "joinClient 5 0",
    "put 5 colour red",
    "joinClient 5 1",
    "breakConnection 5 0",
    "get 5 colour",
    "joinServer 2",
    "breakConnection 0 2",
    "breakConnection 1 2",
    "statsu",
):
    print(f"> {line}\n{ask(line)}", end="")
for line in ("why", "why 7"):
    reasons = " ".join(ask(line).split())
    print(line, "|", reasons.split(" - ")[0], "|", "(Read Your Writes)" in reasons)
status = ask("status")
status = re.sub(r" +", " ", re.sub(r"(up +)\d+", r"\1PID", status))
status = status.replace("\n partitions", " partitions")  # a long row is wrapped
# What a server believes that it reaches may be outdated at any moment, as the page says.
print(re.sub(r" [-, \d]+( \(outdated\))?(?= up to date| missing)", " BELIEF", status))
words = {word for line in ask("help").splitlines() if line[0] != " " for word in line.split("  ")[0].split()}
listed = ("help", "why", "run", "step", "report", "status", "exit", "quit", "joinServer", "put", "get", "stabilize")
print("help leaves out:", *(word for word in listed if word not in words))
for word in ("put", "guarantees"):
    print(f"help {word}:", ask(f"help {word}").split()[0].strip(":"))
print(ask("run script"))
os.write(terminal, b"step script\n")
answer(b"Enter runs it, Esc pauses ")
os.write(terminal, b"\n")
answer(b"Enter runs it, Esc pauses ")
os.write(terminal, b"\x1b")
answer()
ask("report page.html")
print("a page:", os.path.exists("page.html"))
print(ask("get 5 shape"))
os.write(terminal, b"exit\n")
answer()
print("status", os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
