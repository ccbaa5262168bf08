"""Runs servers and clients on other machines, through one agent per host that ssh or Dask starts."""
