"""The replication protocol. It does no I/O, so servers, unit tests and the simulator all run the same code.

May import: base/formats/, base/system/, model.py, router.py, vector_clock.py.
"""
