"""What background gossip does in a cluster of `play`, or while one line runs in it."""

from enum import StrEnum


class GossipMode(StrEnum):
    """The page's switch is on exactly if the cluster's mode is ON. Otherwise the script decides the mode."""

    OFF = "off"
    """There is no gossip."""
    STEP = "step"
    """Gossip is paused, except while it does the work of a lesson's `stabilize`."""
    REPLAY = "replay"
    """Gossip is paused, and the pulls that it made in an earlier cluster are repeated."""
    ON = "on"
    """Gossip runs, and its pulls are remembered."""

    @property
    def has_pulls(self) -> bool:
        """Whether background pulls may follow any command, so that they are logged, and `why` allows for them."""
        return self in (GossipMode.REPLAY, GossipMode.ON)
