"""A Dask scheduler and its workers in one process on loopback, which starts much faster than a lab.

It prints the scheduler's address. Each input line is a method of `Cluster` with its arguments, and is echoed when done.
"""

import asyncio
import sys
from typing import Any

from distributed import Scheduler, Worker
from distributed.core import Status

LOOPBACK: dict[str, Any] = {"host": "127.0.0.1", "dashboard": False, "dashboard_address": "127.0.0.1:0"}


class Cluster:
    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._workers: dict[str, Worker] = {}

    async def start(self, name: str) -> None:
        # With a memory limit, a paused worker would resume by itself.
        self._workers[name] = await Worker(self._scheduler.address, name=name, memory_limit=0, **LOOPBACK)
        await self._await_status(name, Status.running)

    async def pause(self, name: str) -> None:
        self._workers[name].status = Status.paused
        await self._await_status(name, Status.paused)

    async def _await_status(self, name: str, status: Status) -> None:
        while self._scheduler.workers[self._workers[name].address].status != status:
            await asyncio.sleep(0.01)

    async def await_client(self) -> None:
        """Give a client time to reconnect. Under load it may have given up, which is not an error."""
        for _ in range(1000):
            if self._scheduler.client_comms:
                return
            await asyncio.sleep(0.01)

    async def imitate_old_version(self) -> None:
        """Accept no arguments for `identity`, like Dask 2025.1."""
        self._scheduler.handlers["identity"] = lambda: self._scheduler.identity(-1)


async def main(port: int) -> None:
    async with Scheduler(port=port, **LOOPBACK) as scheduler:
        cluster = Cluster(scheduler)
        print(scheduler.address, flush=True)
        while words := (await asyncio.to_thread(sys.stdin.readline)).split():
            await asyncio.wait_for(getattr(cluster, words[0])(*words[1:]), 120)
            print(*words, flush=True)


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[1])))
