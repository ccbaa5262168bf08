"""A run from start to end: its options and signals, what a user types, and what is printed.

May import: base/, control/*.py, control/batches/, control/language/, control/why/, node/protocol/, vector_clock.py.
"""
