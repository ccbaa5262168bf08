"""The prompt: line editing, completion, and stepping through a script.

May import: base/, control/*.py, control/console/output/, control/console/runners/, control/language/, control/why/.
"""
