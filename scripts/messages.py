"""Print the messages of a live run's trace folder as JSON. `Run.messages` runs this; it is not a subcommand."""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__, ("msgpack",))

import json
import time
from pathlib import Path

from base.diagnostics.tracing import TraceError, stream_run
from tools.report.messages import list_messages

if __name__ == "__main__":
    now = time.monotonic_ns()  # before the folder is listed, so that every process that has started is found
    try:
        print(json.dumps(list_messages(stream_run(Path(sys.argv[1])), until=now)))
    except TraceError as error:
        sys.exit(f"error: {error}")
