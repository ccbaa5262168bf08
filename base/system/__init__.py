"""Clocks, descriptors, processes and files."""
