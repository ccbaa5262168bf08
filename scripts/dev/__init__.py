"""What only developers use: benchmarks, chaos tests, fuzzing, virtual hosts and the lesson pages. Not installed.

May import: anything.
"""
