"""Incorrect: sessions forget their own writes, which violates Read Your Writes."""

from right import Peer, Version, main


class Rereads(Peer):
    def remember(self, client: int, key: bytes, version: Version) -> None:
        pass


if __name__ == "__main__":
    main(Rereads())
