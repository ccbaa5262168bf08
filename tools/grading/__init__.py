"""Grading: runs other implementations of the nine commands on test scripts and scores their output."""
