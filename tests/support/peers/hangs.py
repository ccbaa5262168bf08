"""Incorrect: hangs in the first stabilize and ignores SIGTERM."""

import signal

from right import Peer, main


class Hangs(Peer):
    def stabilize(self) -> None:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        while True:
            signal.pause()


if __name__ == "__main__":
    main(Hangs())
