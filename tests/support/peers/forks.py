"""Incorrect: forks many processes that never exit. Their number is bounded, in case the grader doesn't stop it."""

import os
import signal

MAX_FORKS = 200

if __name__ == "__main__":
    for _ in range(MAX_FORKS):
        if os.fork() == 0:
            break
    while True:
        signal.pause()
