"""Breaks ties between concurrent puts by server id, which is correct only if any winner is allowed."""

from right import Peer, Version, main


class ById(Peer):
    def version(self, client: int, server: int, key: bytes, value: bytes) -> Version:
        """Derive a Lamport timestamp from what the server and the client's session have seen."""
        newest = max(self.stores[server].get(key, (0, b"")), self.seen.get((client, key), (0, b"")))
        return 1000 * (newest[0] // 1000 + 1) + server, value


if __name__ == "__main__":
    main(ById())
