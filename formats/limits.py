"""The largest keys, values and lines, and how long a process may be silent until it counts as dead.

May live here: these sizes and times. May not: what follows when one is exceeded (control/grammar.py,
control/supervisor.py).
"""

# -- sizes, in bytes ---------------------------------------------------------------------------------------

MAX_KEY = 64 << 10
"""The largest key."""

MAX_VALUE = 64 << 20
"""The largest value."""

MAX_LINE = MAX_VALUE + MAX_KEY + (64 << 10)
"""The longest line of a script: the largest put and 64 KiB of blanks."""

# -- times, in seconds -------------------------------------------------------------------------------------

TIMEOUT_SECONDS = 10.0
"""How long a server or a client may be silent until it is killed, unless --timeout says otherwise."""

SHORTEST_TIMEOUT_SECONDS = 0.1
"""The smallest --timeout. An ordinary call may take nearly as long on a busy machine."""

STABILIZE_TIMEOUT_SECONDS = (2.0, 0.8, 0.5)
"""How long a server may be silent within stabilize, unless it answers a probe: before any server has been lost, after
one has been lost, and after several. With these limits stabilize ends within 5 s even if five servers freeze, one after
another."""

PROBE_SECONDS = 0.5
"""How long a probe may take at most. (It never takes more than half of the limit of silence.)"""

HOST_TIMEOUT_SECONDS = 5.0
"""After how long without a sign of it another machine counts as lost, unless --host-timeout says otherwise."""

SHORTEST_HOST_TIMEOUT_SECONDS = 1.0
"""The smallest --host-timeout: the system looks for signs of another machine once a second."""

END_TIMEOUT_SECONDS = 1.0
"""How long clients, servers and watchdogs may take to end at the end of a run, before they are killed."""

EXIT_TIMEOUT_SECONDS = 2.0
"""How long the process that sees to that may take itself."""


# -- times that follow from the time-out -------------------------------------------------------------------

RECOVERY_TIMEOUTS = 2
"""For how many time-outs a server that starts may make no progress in reading its store. It waits for up to one if
another process still holds its folder."""

BATCH_TIMEOUTS = 2
"""For how many time-outs a client may be silent while several puts and gets are under way at once."""

SLOWEST_BYTES_PER_SECOND = 8 << 20
"""How fast a client receives a large value and sends it on, at least, on a busy machine."""


def client_silent_seconds(timeout: float, servers: int, value_bytes: int) -> float:
    """How long a client may be silent in a put or get: a time-out for each of its servers, and one for itself."""
    return timeout * (servers + 1) + value_bytes / SLOWEST_BYTES_PER_SECOND


def grace_period(timeout: float, servers: int) -> float:
    """Return the extra seconds that a client gives each busy server: together, half of the client's own timeout."""
    return timeout / (2 * servers)
