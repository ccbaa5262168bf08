"""The search behind `daadkvs test`: run scripts on a program, shrink those that fail, and report them.

May import: base/, control/, tools/grading/.
"""
