"""Deadlines count waiting time, but not pauses."""

import threading
import time

from base.system.deadline import Deadline


def test_expires() -> None:
    deadline = Deadline(0.05)
    assert not deadline.wait(threading.Event().wait)
    assert deadline.remaining == 0


def test_expired_deadline_still_tries_once() -> None:
    assert Deadline(0).wait(lambda seconds: [seconds]) == [0]


def test_pause_does_not_count() -> None:
    def oversleep(_: float) -> bool:
        time.sleep(0.3)
        return True

    deadline = Deadline(0.2)
    assert deadline.wait(oversleep)
    assert deadline.remaining > 0.15
