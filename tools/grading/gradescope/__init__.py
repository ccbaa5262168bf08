"""The Gradescope autograder, and the code that packs it.

May import: base/, tools/grading/.
"""
