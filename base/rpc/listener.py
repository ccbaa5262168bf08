"""What the listening sockets of addresses.py and tls.py have in common."""

import errno
import socket
import time
from abc import abstractmethod

_RETRY_ACCEPT = (errno.ECONNABORTED, errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
ACCEPT_RETRY_SECONDS = 0.1
"""The delay before retrying accept when out of descriptors. No event says that one is free again."""


class Listener(socket.socket):
    """A listening socket that knows its address, and who may connect to it."""

    address = ""

    @abstractmethod
    def admit(self) -> socket.socket:
        """Accept the next connection from a process of this run. Raises OSError, including on timeout."""

    def withdraw(self) -> None:
        """Stop listening, and remove the address if it is a file."""
        self.close()

    def accept_any(self) -> socket.socket:
        """Accept the next connection from anyone, waiting for a free descriptor if necessary. Raises OSError."""
        while True:
            try:
                return self.accept()[0]
            except OSError as error:
                if error.errno not in _RETRY_ACCEPT:
                    raise
                time.sleep(ACCEPT_RETRY_SECONDS)
