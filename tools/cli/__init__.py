"""What the subcommands in scripts/ share: options, exit statuses, signals, and forked masters.

May import: base/, control/, master.py, tools/grading/running/.
"""
