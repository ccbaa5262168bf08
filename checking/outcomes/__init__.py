"""List every output that a script can have, whatever gossip does. The entry point is `analysis.outcomes`."""
