"""`daadkvs play`: a live cluster in the browser."""
