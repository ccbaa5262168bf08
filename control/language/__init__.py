"""Reading scripts."""
