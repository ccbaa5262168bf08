"""Correct stores of different designs, from which `variants` derives wrong ones.

Each module has a class `Store` with a method for each of the nine commands. The stores share no code, so that each has
its own ways to go wrong. NAME.toml lists the design slips of NAME.py: a description, and then pairs of a piece of the
source and its replacement.

May import: anything.
"""
