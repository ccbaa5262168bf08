"""List every output that a script can have, whatever gossip does. The entry point is `analysis.outcomes`.

May import: base/, checking/simulator/, control/, model.py, node/protocol/, router.py, vector_clock.py.
"""
