"""Verification: the history checker, the analysis of possible outputs, and the deterministic simulator."""
