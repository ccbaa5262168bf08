"""The master's logic: executing commands, supervising processes and managing a run's files."""
