"""Grading: runs other implementations of the nine commands on test scripts and scores their output.

intake/ prepares a submission, running/ runs it, judging/ marks what it printed, and results/ reports the marks.
execution/ takes each submission through all tests, and record/ keeps a class's marks between runs.
grade (`daadkvs grade`, with grade_options and protected_paths), bug_search/ (`daadkvs test`) and gradescope/ combine
them. assignment/ holds the ready-made assignment. random_scripts and dense_scripts generate tests, and hidden_tests
makes a private suite of dense ones.

May import: base/, checking/, control/, router.py, tools/report/.
"""
