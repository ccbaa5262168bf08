"""Data formats: messages, the write-ahead log, printed output, text files, and their limits."""
