"""Running servers and clients on other machines, through one agent per host that ssh or Dask starts.

May import: base/, client.py, control/*.py, control/language/, watchdog.py.
"""
