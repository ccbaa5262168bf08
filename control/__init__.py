"""The rest of master.py: who is in the cluster, the calls to them, their supervision, and a run's files.

May import: base/, client.py, node/, router.py, vector_clock.py, watchdog.py.
"""
