"""The deterministic simulator, which runs a whole cluster in one process. Start with simulation.py.

May import: base/, control/, model.py, node/protocol/, router.py, storage.py, vector_clock.py.
"""
