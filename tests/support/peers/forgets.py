"""Incorrect: its gossip overwrites newer values with older ones."""

from right import Peer, Version, main


class Forgets(Peer):
    def exchange(self, one: dict[bytes, Version], other: dict[bytes, Version]) -> None:
        other.update(one)


if __name__ == "__main__":
    main(Forgets())
