"""The errors of failed processes, by cause, for tests whose subject is not their wording. The transcripts test that."""

from __future__ import annotations


def died(node: str, signal: str = "SIGKILL") -> str:
    return f"{node} died ({signal})"


def timed_out(node: str, seconds: float) -> str:
    return f"{node} made no progress for {seconds} s, and was killed"


def not_running(node: str) -> str:
    return f"{node} is not running"
