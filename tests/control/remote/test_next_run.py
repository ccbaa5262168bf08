"""After a fault on several hosts, the next run finds exactly the puts that the last one reported.

A fault hits just after a log has grown, when a batch is most likely to be undecided. The seed fixes the script and the
fault, but not the timing. `--search --seeds N` sets the number of runs per backend.
"""

import json
import os
import signal
import subprocess
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path
from random import Random

import pytest
from support import tiers
from support.hosts import WORKERS, both_backends

from scripts.dev.driver import LIMIT_SECONDS, command, wait_until
from scripts.dev.lab import only_child
from scripts.dev.lab_cluster import LabCluster, run_on

pytestmark = pytest.mark.long

FAULTS = ("lost host", "job end", "lost host and killed master")
PUTS = 6000
SERVERS, CLIENTS = range(3), range(10, 16)
JOINS = "".join(f"joinServer {server}\n" for server in SERVERS)


class Scenario:
    """A long script with one fault. The value of each put is its position among the puts."""

    def __init__(self, cluster: LabCluster, seed: int, output: Path) -> None:
        self.cluster, self.output = cluster, output
        self.rng = Random(seed)
        self.fault = FAULTS[seed % len(FAULTS)]
        self.victim = self.rng.choice(SERVERS)
        self.keys = [f"k{self.rng.randrange(PUTS)}" for _ in range(PUTS)]
        self.data = f"/tmp/{self.rng.choice(['home', 'shared'])}/data-{seed}"

    def script(self) -> str:
        lines = [f"createConnection {self.rng.choice(CLIENTS)} {self.rng.choice(SERVERS)}"]  # one may fail over
        for number, key in enumerate(self.keys):
            lines.append(f"put {self.rng.choice(CLIENTS)} {key} {number}")
            if self.rng.random() < 0.002:
                lines.append("status")  # ends a batch
        return "\n".join(lines)

    def first_run(self) -> dict[int, str]:
        """Run the script with its fault, and return the type of the reply to each put that got one."""
        hosts = dict(enumerate(WORKERS)) | dict(zip(CLIENTS, self.rng.sample(2 * WORKERS, len(CLIENTS)), strict=True))
        self.cluster.driver.path("/tmp/places").write_text("".join(f"{node}: {host}\n" for node, host in hosts.items()))
        self.cluster.driver.path("/tmp/script").write_text(self.script())
        setup = JOINS + "".join(f"joinClient {client} {client % len(SERVERS)}\n" for client in CLIENTS)
        options = ["--json", "--place=/tmp/places", f"--data-dir={self.data}", "-", "/tmp/script"]
        argv = [*self.cluster.prefix, *command(*self.cluster.options, *options)]
        with self.output.open("wb") as stdout:
            master = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=stdout, bufsize=0)
        self.cluster.lab.reap_on_close(master)
        with master.stdin:  # closing it starts the script
            master.stdin.write(setup.encode())
            wait_until(lambda: len(self.messages()) > setup.count("\n") or master.poll() is not None, "the joins")
            assert {message["type"] for message in self.messages()} == {"run", "ok"}
            pid, targets = only_child(master.pid), self.targets()
        self.await_growth(self.rng.randrange(PUTS, 4 * PUTS))  # the log gets a third of the puts, of over 20 bytes
        send(signal.SIGTERM if self.fault == "job end" else signal.SIGKILL, *targets)
        if self.fault == "lost host and killed master":
            wait_until(lambda: b'"type": "error"' in self.output.read_bytes() or master.poll() is not None, "an error")
            send(signal.SIGKILL, pid)
        master.wait(LIMIT_SECONDS)
        wait_until(lambda: not self.cluster.run_processes(), "the end of the run")
        replies = [message for message in self.messages() if message.get("text", "").startswith("put")]
        return {int(reply["text"].split()[-1]): reply["type"] for reply in replies}

    def messages(self) -> list[dict]:
        *lines, _unfinished = self.output.read_bytes().split(b"\n")
        return [json.loads(line) for line in lines]

    def targets(self) -> list[int]:
        """Return the run's processes on the victim's host, or on all hosts if the job ends."""
        hosts = self.cluster.hosts if self.fault == "job end" else [self.cluster.workers[self.victim]]
        pids = [process.pid for host in hosts for process in host.processes() if not self.cluster.is_own(process)]
        return self.rng.sample(pids, len(pids))

    def await_growth(self, size: int) -> None:
        """Wait until the victim's log has this size. `wait_until` would back off, and miss the batch."""
        log = self.cluster.workers[self.victim].path(f"{self.data}/server-{self.victim}/log.0")
        deadline = time.monotonic() + LIMIT_SECONDS
        while log.stat().st_size < size:
            assert time.monotonic() < deadline, "the log doesn't grow"
            time.sleep(0.0001)

    def next_run(self) -> dict[str, int]:
        """Return the latest put of each key in any store."""
        script = JOINS + "".join(f"printStore {server}\n" for server in SERVERS)
        result = run_on(self.cluster, script, f"--data-dir={self.data}", timeout=LIMIT_SECONDS)
        assert (result.stderr, result.status) == ("", 0)
        entries = (line.split(":") for line in result.stdout.decode().splitlines())
        return dict(sorted((key, int(value)) for key, value in entries))

    def violations(self, reported: dict[int, str], stored: dict[str, int]) -> Counter[str]:
        found = Counter("failed, but stored" for number in stored.values() if reported.get(number) == "error")
        last = max(stored.values(), default=-1)
        for number, key in enumerate(self.keys):
            if stored.get(key, -1) >= number:
                continue
            if reported.get(number) == "ok":
                found["acknowledged, but missing"] += 1
            elif self.fault == "job end" and number not in reported and number < last:
                found["missing from the prefix"] += 1
        return found


def send(signum: int, *pids: int) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, signum)


@both_backends("fresh_cluster", ci=["ssh"])
def test_next_run_finds_what_was_reported(
    fresh_cluster: LabCluster, tmp_path: Path, pytestconfig: pytest.Config
) -> None:
    wrong, replies = {}, Counter()
    for seed in tiers.seeds(pytestconfig):
        scenario = Scenario(fresh_cluster, seed, tmp_path / f"output-{seed}")
        reported = scenario.first_run()
        replies.update(reported.values())
        if violations := scenario.violations(reported, scenario.next_run()):
            wrong[seed, scenario.fault] = violations
    assert not wrong, f"{len(wrong)} runs: {wrong}"
    assert {"ok", "error"} <= replies.keys()
