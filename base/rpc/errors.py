"""The ways in which a call can fail."""

import errno

MAX_ERROR_TEXT = 1000
"""How much of an error's text is sent, and accepted, in characters."""


class CallError(Exception):
    """A call got no answer. Unless a subclass says otherwise, the connection broke and the call may have run."""


class UnreachableError(CallError):
    """No connection could be made, so the call didn't run."""


class UnresponsiveError(CallError):
    """Sending the call or waiting for its answer timed out. It may still run."""

    def __init__(self, seconds: float) -> None:
        super().__init__("no answer in time")
        self.seconds = seconds
        """How long the peer had to answer."""


class ResourceLimitError(UnreachableError):
    """The call didn't run for lack of a thread, process or descriptor. It may succeed later."""

    errno = errno.EAGAIN  # so that it counts as a shortage, and not as a bug (base/diagnostics/debugging.py)


class RemoteError(CallError):
    """The peer raised an unexpected exception or sent a malformed answer."""


def describe_error(error: BaseException) -> str:
    """Describe an error in one line, without its type."""
    if isinstance(error, MemoryError):
        return "out of memory"
    text = error.strerror if isinstance(error, OSError) and error.strerror else str(error)
    return text.partition("\n")[0]
