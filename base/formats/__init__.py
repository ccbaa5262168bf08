"""Data formats and their limits: commands, messages, printed output, and a store's files.

May import: base/system/, vector_clock.py.
"""
