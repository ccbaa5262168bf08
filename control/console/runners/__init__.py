"""Running one command or a whole script, and recording and printing the results.

May import: base/, control/*.py, control/batches/, control/console/output/, control/language/, control/why/,
node/protocol/.
"""
