"""The configuration that the master sends to a watchdog for its server."""

from typing import NamedTuple

from base.formats import validation
from node.protocol.batches.messages import ANSWER_BYTES
from node.protocol.shaping import NO_SHAPE


class ServerOptions(NamedTuple):
    """The configuration of a server process."""

    server: int
    incarnation: int
    folder: str
    gossip_interval: float
    fsync: str
    timeout: float
    persistent: bool
    """Whether the folder outlives the run."""
    batch_limit: int = ANSWER_BYTES
    """A batch whose answers exceed this many bytes is aborted. Only tests lower it."""
    shape: tuple[float, float, float] = NO_SHAPE
    """The default delay, jitter and loss of links (`node.protocol.shaping.Shape`)."""
    seed: int = 0
    """The random seed for delays and losses."""
    discarded_batches: tuple[int, ...] = ()
    """The ids of batches that must not be recovered."""
    rewrite_store: bool = False
    """Whether the log must be replaced at the start, because an fsync of it has failed."""

    @classmethod
    def from_bytes(cls, packed: bytes) -> ServerOptions:
        """Decode a msgpack array of all fields. Raises ValueError for anything else."""
        return cls(*validation.unpack(packed, _are_options, "surrogateescape"))


_are_options = validation.checker(ServerOptions)
