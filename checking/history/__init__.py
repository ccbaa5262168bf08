"""The history checker. It shares no logic with the store, so that a bug in the store can't hide itself.

May import: base/formats/, base/system/.
"""
