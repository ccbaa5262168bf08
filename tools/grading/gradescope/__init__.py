"""The Gradescope autograder, and the code that packs it."""
