"""Debugging and tracing."""
