"""Developer tools: benchmarks, chaos tests, fuzzing, a lab of virtual hosts and the lesson pages. Not installed."""
