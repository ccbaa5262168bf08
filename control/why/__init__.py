"""The explanations of gets, for `why`, `--json`, play and the report. The store works without them.

May import: base/, control/*.py, vector_clock.py.
"""
