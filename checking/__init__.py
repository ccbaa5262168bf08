"""Verification: the history checker, the analysis of possible outputs, and the deterministic simulator.

May import: base/formats/, base/system/, control/, model.py, node/protocol/, router.py, storage.py, vector_clock.py.
"""
