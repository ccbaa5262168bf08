"""The checker of histories: a second opinion on every run, which imports nothing of the store."""
