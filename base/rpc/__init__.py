"""Communication between processes: addresses, connections, timeouts, forking and tracing."""
