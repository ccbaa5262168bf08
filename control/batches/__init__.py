"""The master's part in batches. node/protocol/batches/ has the logic, and explains it.

May import: base/, control/*.py, control/language/, node/protocol/batches/.
"""
