"""The RPC side of the master's batches; protocol/batch.py has the logic."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import msgpack

from control.membership import Membership
from control.settings import Settings
from control.supervisor import (
    Supervisor,
)
from formats.limits import BATCH_TIMEOUTS
from formats.wal import StorageError
from protocol.batch import MemberAnswer
from rpc import transport
from rpc.deadline import Deadline


class BatchCalls:
    """The master's calls for one batch. `protocol.batch` documents each method."""

    def __init__(
        self, settings: Settings, members: Membership, supervisor: Supervisor, warn: Callable[[str], None]
    ) -> None:
        """Prepare for one batch. *warn* is called if the batch can't be removed from a dead server's log."""
        self._settings = settings
        self._members = members
        self._supervisor = supervisor
        self._warn = warn
        self._pending: dict[int, transport.Pending] = {}
        self._deadline = Deadline(BATCH_TIMEOUTS * settings.timeout)

    def send(self, client_id: int, batch_id: int, members: int, keys: bytes, payload: bytes) -> None:
        remote = self._members.clients[client_id].remote
        assert remote is not None
        try:
            self._pending[client_id] = remote.send("execute_group", batch_id, members, keys, payload)
        except transport.CallError:
            pass  # the client has died, and `wait` will return None

    def wait(self, client_id: int) -> MemberAnswer | None:
        client = self._members.clients[client_id]
        try:
            answers, losses = self._pending[client_id].wait(self._deadline)
        except (KeyError, transport.CallError) as failure:
            client.loss = failure if isinstance(failure, transport.CallError) else None
            return None
        _, latest_loss = losses[-1] if losses else (None, None)
        return MemberAnswer(None if answers is None else msgpack.unpackb(answers), latest_loss)

    def kill_client(self, client_id: int) -> None:
        self._supervisor.kill_client(self._members.clients[client_id])

    def answers_of(self, server_id: int, batch_id: int, client_id: int) -> list[Any] | None:
        answers = self._supervisor.ask_servers({server_id: ("group_answers", batch_id, client_id)}).get(server_id)
        return None if answers is None else msgpack.unpackb(answers[0])

    def is_running(self, server_id: int) -> bool:
        return self._members.servers[server_id].running

    def roll_back(self, server_id: int, loss: str, batch_id: int) -> None:
        server = self._members.servers[server_id]
        if server.running:
            failure = self._supervisor.diagnose(server_id, loss)
            server.loss = None if type(failure) is transport.CallError else failure
            self._supervisor.kill([server])
        try:
            assert server.host is not None
            server.host.cut_batch(server_id, batch_id, self._settings.data_directory is not None)
        except transport.CallError:
            server.pending_rollback = batch_id  # its host is lost too, so roll back when the server is restarted
        except StorageError as error:
            self._warn(f"{error}; server {server_id} may keep the last puts of its clients")

    def undo(self, client_id: int) -> None:
        self._supervisor.ask_client(self._members.clients[client_id], "undo_group")
