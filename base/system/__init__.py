"""Deadlines, descriptors, processes, files and text, without anything that is particular to Daadkvs.

May import: only the standard library.
"""
