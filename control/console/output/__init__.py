"""What a run prints: answers, errors, help, status and progress, as text or as JSON.

May import: base/, control/*.py, control/language/, control/why/, vector_clock.py.
"""
