"""What vector clocks cost: after a stabilize, the clock of a put has an entry for every server."""

from __future__ import annotations

from tools.dev.measure import Row, alternate, cluster, puts, run_script


def clocks() -> list[Row]:
    """Compare whole runs with full clocks and with trivial ones."""
    rows = []
    for servers, options in ((5, ()), (50, ()), (5, ("--no-pipeline",)), (50, ("--no-pipeline",))):
        count = 2000 if options else 20_000
        start, work = cluster(servers, servers) + puts(servers, servers, 16, servers), puts(count, 1000, 16, servers)
        after, before, ratio = _compare(start + "stabilize\n" + work, start + work, *options)
        name = f"{count:,} {'unbatched ' if options else ''}puts on {servers} servers after a stabilize, against none"
        rows.append(Row(name, f"{after:.2f} s", f"{before:.2f} s", ratio, "×"))
    return rows


def _compare(script: str, baseline: str, *options: str) -> tuple[float, float, float]:
    options += ("--gossip-interval=0",)
    return alternate(lambda: run_script(script, *options), lambda: run_script(baseline, *options))
