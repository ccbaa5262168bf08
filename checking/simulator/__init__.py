"""The deterministic simulator, which runs a whole cluster in one process. Start with simulation.py."""
