"""Incorrect: prints binary data."""

import sys

if __name__ == "__main__":
    sys.stdout.buffer.write(bytes(range(256)) * 10)
