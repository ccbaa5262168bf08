"""The waits and calls of a server and a client in a batch. node/protocol/batches/ has the logic, and explains it.

May import: base/, node/protocol/, node/store_events.py, vector_clock.py.
"""
