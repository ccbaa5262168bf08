"""The script language: reading lines, parsing commands, and hints for those that don't parse.

May import: base/, node/protocol/.
"""
