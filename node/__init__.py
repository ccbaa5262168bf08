"""The rest of server.py and client.py: their threads, waits and remote calls.

May import: base/, model.py, router.py, vector_clock.py.
"""
