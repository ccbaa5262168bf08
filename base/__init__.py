"""What every process needs, whatever its role.

May import: vector_clock.py.
"""
