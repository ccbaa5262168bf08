"""docs/python.md, line by line."""

import os
import signal
import subprocess
import threading
from pathlib import Path

import daadkvs
from daadkvs import Answer, DaadkvsError, Run, Uncertain

with Run(gossip_interval=0) as run:
    run.join_server(0)
    run.join_server(1)
    run.join_client(5, 0)
    run.put(5, "colour", "red")
    print(run.get(5, "colour").value)
    run.break_connection(0, 1)
    run.script("""
        put 5 colour blue
        createConnection 5 1
        breakConnection 5 0
    """)
    answer = run.get(5, "colour")
    print(answer.value, answer.error)
    print(answer.why[0])
    print(run.status().partitions)
    print(run.stores())

    # A run: its methods
    run.create_connection(0, 1)
    run.stabilize()
    run.shape_connection(0, 1, "2ms", loss="10%")
    run.shape_connection(0, 1, "2ms", "1ms", "0%")
    run.shape_connection(0, 1, delay="0ms", jitter="0ms", loss="0%")
    print(run.print_store(1).store, run.store(1), run.stores()[0])
    print(run.command("get 5 colour").value, run.command(b"get 5 shape").error)
    run.kill_server(1)
    print(run.status().servers[1].pid, run.status().partitions)
    run.join_server(1)
    status = run.status()
    print(status.servers[0].links, status.servers[0].lacks, status.clients[5].connections)
    print([type(one.pid).__name__ for one in status.servers.values()], type(status.clients[5].pid).__name__)
    print(run.version[0].isdigit(), type(run.pid), run.events)
    print(run.history()[0]["history"], [line["f"] for line in run.history()[1:5]])
    picture = run.diagram()
    print(picture.svg[:4], picture.svg in picture._repr_html_())
    run.report("report.html")
    run.report(Path("again.html"))
    print(Path("report.html").stat().st_size > 100_000, Path("again.html").exists())

    # Bytes, and answers
    run.put(5, b"\xff", b"\xfe")
    run.put(5, "größe", "größer")
    for key in (b"\xff", "größe", "none"):
        answer = run.get(5, key)
        print(repr(answer.value), answer.raw, answer.error, answer.why, answer.server, answer.store, answer.events)
        print(answer.timestamp is not None, answer.seconds > 0, answer.json["f"], isinstance(answer, Answer))
    print(run.store(1))

    # Errors
    try:
        run.kill_server(7)
    except DaadkvsError as error:
        print(error)
    try:
        run.script("put 5 a 1\nkillServer 7\nget 5 a\n")
    except DaadkvsError as error:
        print([(answer.type, answer.value) for answer in error.answers])
    answers = run.script("killServer 7\n\n# a comment\nget 5 a\n", check=False)
    print([(answer.type, answer.error, answer.value) for answer in answers])

    # Threads
    threads = [threading.Thread(target=run.put, args=(5, f"thread-{number}", "here")) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    print(sum(str(key).startswith("thread") for key in run.store(1)))

    # Failures from outside
    pid = run.status().servers[1].pid
    assert pid is not None
    os.kill(pid, signal.SIGKILL)
    run.create_connection(5, 0)
    print(run.get(5, "colour").value, run.events)
    print(run.events == [daadkvs.Event(type="died", text="server 1 died (SIGKILL)", ids=(1,))])

try:
    run.get(5, "colour")
except DaadkvsError as error:
    print(error)

# Other options, kept stores, no record
run = Run("--timeout=2", "--fsync=always", gossip_interval=0.05, data_dir="data", trace=False)
run.script("joinServer 0\njoinClient 5 0\nput 5 colour red")
try:
    run.history()
except DaadkvsError as error:
    print("no history:", isinstance(error, DaadkvsError))
server = run.status().servers[0].pid
assert server is not None
os.kill(server, signal.SIGSTOP)
for _ in range(1000):  # a signal takes effect a little later
    if b"T" in subprocess.check_output(["ps", "-o", "stat=", "-p", str(server)]):
        break
try:
    run.put(5, "colour", "blue")
except Uncertain:
    print("uncertain:", issubclass(Uncertain, DaadkvsError), [event.ids for event in run.events])
run.close()
run.close()
with Run(data_dir=Path("data")) as run:
    run.join_server(0)
    print(run.store(0)["colour"] in ("red", "blue"))
    os.kill(run.pid, signal.SIGKILL)
    try:
        run.stabilize()
    except DaadkvsError:
        print("the master is gone")
