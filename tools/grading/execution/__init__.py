"""Runs the tests on submissions, and has each run marked.

grader  runs every submission on every test
reruns  runs failed tests again, to locate their faults
inputs  how a script is sent to a program

May import: base/, tools/grading/intake/, tools/grading/judging/, tools/grading/results/, tools/grading/running/.
"""
