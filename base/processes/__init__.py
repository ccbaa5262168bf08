"""Starting processes: the fork server, and the directory that a run's processes share.

May import: base/.
"""
