"""Alias of `checking.outcomes`, the import path that release 0.2.0 documented."""
