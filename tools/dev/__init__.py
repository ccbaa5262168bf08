"""What who works on Daadkvs needs: benchmarks, chaos, a lab of hosts, the lessons. It is in no wheel."""
