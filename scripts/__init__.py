"""Entry points, which parse options, call the other packages and print the results.

May import: anything.
"""
