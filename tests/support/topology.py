"""A model of the servers and links that a script leaves. It shares no code with the store."""

from collections.abc import Sequence


def topology(lines: Sequence[str]) -> tuple[set[str], set[frozenset[str]]]:
    """Return the running servers and all links after some commands."""
    running, clients, links = set(), set(), set()
    for line in lines:
        match line.split():
            case ["joinServer", server] if server not in running:
                links |= {frozenset((server, other)) for other in running}
                running.add(server)
            case ["killServer", server]:
                running.discard(server)
                links = {link for link in links if server not in link or link & clients}
            case ["joinClient", client, server] if server in running:
                clients.add(client)
                links.add(frozenset((client, server)))
            case ["createConnection", *ends] if {*ends} <= running | clients:
                links.add(frozenset(ends))
            case ["breakConnection", *ends]:
                links.discard(frozenset(ends))
    return running, links
