"""Grading: runs other implementations of the nine commands on test scripts and scores their output.

intake/ prepares a submission, running/ runs it, judging/ marks what it printed, and results/ reports the marks.
bug_search/ (`daadkvs test`) and gradescope/ combine them, as scripts/grade.py does. assignment/ holds the ready-made
assignment. short_scripts generates random tests, and hidden_tests chooses among them by the bugs in wrong_stores.

May import: base/, checking/, control/, router.py, tools/report/.
"""
