"""Follow where `stabilize` and `gossip` have copied each store, at a cost that doesn't depend on the number of keys."""

from collections.abc import Collection, Hashable


class Spread:
    """A vector clock for each store: the time up to which it has received the contents of each other store."""

    def __init__(self) -> None:
        self.now = 0
        """The number of copies so far."""
        self._clocks: dict[Hashable, dict[Hashable, int]] = {}  # never changed in place, so stores can share one

    def copy(self, sources: Collection[Hashable], targets: Collection[Hashable]) -> None:
        """Record that each target has received all that any source held. The targets must be among the sources."""
        if len(sources) < 2:
            return
        distinct = {id(clock): clock for clock in map(self._clocks.get, sources) if clock}
        merged: dict[Hashable, int] = {}
        for clock in distinct.values():
            merged |= {origin: time for origin, time in clock.items() if time > merged.get(origin, -1)}
        self._clocks |= dict.fromkeys(targets, merged | dict.fromkeys(sources, self.now))
        self.now += 1

    def received_until(self, store: Hashable, origin: Hashable) -> int:
        """Return the time up to which *store* has received the contents of *origin*, or -1 if it has received none."""
        return self.now if store == origin else self._clocks.get(store, {}).get(origin, -1)

    def has_reached(self, store: Hashable, origins: Collection[Hashable], time: int) -> bool:
        """Return whether *store* has received what any of the *origins* held at this time."""
        return any(self.received_until(store, origin) >= time for origin in origins)
