"""Size limits and timeouts."""

# -- sizes, in bytes ---------------------------------------------------------------------------------------

MAX_KEY = 64 << 10
"""The largest key."""

MAX_VALUE = 64 << 20
"""The largest value."""

MAX_LINE = MAX_VALUE + MAX_KEY + (64 << 10)
"""The longest line of a script: the largest put plus 64 KiB of whitespace."""

# -- times, in seconds -------------------------------------------------------------------------------------

TIMEOUT_SECONDS = 10.0
"""The default --timeout: how long a server or client may be unresponsive before it is killed."""

SHORTEST_TIMEOUT_SECONDS = 0.1
"""The smallest --timeout. An ordinary call may take nearly as long on a busy machine."""

STABILIZE_TIMEOUT_SECONDS = (2.0, 0.8, 0.5)
"""The server timeout during stabilize, after no, one, and several servers have been lost.

These values keep a stabilize of five servers within 5 s for any faults that exist when it starts. Servers that freeze
one after another during it take longer. If a server that a neighbour could not reach passes its probe, all get the full
timeout. Shorter timeouts would kill healthy servers.
"""

CRASH_REPORT_TIMEOUT_SECONDS = 0.8
"""The timeout while stabilize or a query reports earlier crashes. Watchdogs get half of it, plus `DYING_SECONDS`."""

PROBE_SECONDS = 0.5
"""The timeout of a probe. It is also limited to half the current server timeout."""

DYING_SECONDS = 0.1
"""How long a parent waits for the exit of a child whose connection has closed, to learn which signal killed it."""

HOST_TIMEOUT_SECONDS = 5.0
"""The default --host-timeout: how long another machine may be unreachable before it is considered lost."""

SHORTEST_HOST_TIMEOUT_SECONDS = 1.0
"""The smallest --host-timeout that is accepted."""

SAFE_HOST_TIMEOUT_SECONDS = 3.0
"""A shorter --host-timeout is raised to this, so that one lost packet can't cost a host.

TCP sends a keepalive probe after one idle second and repeats it after another, and the answer gets a third. Even on a
perfect network, Linux may drop a probe that an acknowledgement has overtaken.
"""

END_TIMEOUT_SECONDS = 1.0
"""How long clients, servers and watchdogs get to exit at the end of a run before they are killed."""

EXIT_TIMEOUT_SECONDS = 2.0
"""How long the master waits for the fork server, an agent or a killed process to exit."""


# -- multiples of --timeout --------------------------------------------------------------------------------

RECOVERY_TIMEOUTS = 2
"""How long recovery may make no progress. Up to one timeout may be spent waiting for the folder's lock."""

BATCH_TIMEOUTS = 2
"""How long a client may take to answer its part of a batch."""

LAST_SUB_BATCH_TIMEOUTS = 0.25
"""A client that has spent this long on a batch aborts it rather than send another sub-batch.

A sub-batch may take 1.5 timeouts if its server is frozen, and the client must still answer within `BATCH_TIMEOUTS`.
"""

AGENT_KILL_TIMEOUTS = 1.5
"""How long an agent may stall, beyond the time for the kill itself, before its whole host is given up.

That is as long as an ordinary command waits for a server and its watchdog. Stabilize and queries shorten those two
waits, which must not cost a stalled host its healthy servers.
"""

SLOWEST_BYTES_PER_SECOND = 8 << 20
"""The lowest expected rate at which a client forwards a large value on a busy machine."""


def client_timeout(timeout: float, servers: int, value_bytes: int) -> float:
    """Return the seconds that a client may take for a put or get: one timeout per server, plus its own."""
    return timeout * (servers + 1) + value_bytes / SLOWEST_BYTES_PER_SECOND


def grace_period(timeout: float, servers: int) -> float:
    """Return the extra seconds that a client waits for a busy server. Its servers share half a timeout equally."""
    return timeout / (2 * servers)
