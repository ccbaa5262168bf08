"""A live cluster in a page of the browser: `daadkvs play` (docs/play.md)."""
