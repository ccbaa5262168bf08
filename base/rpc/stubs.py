"""Typed remote calls: `Call(SERVER.exposed_get, key, timestamp)`.

A service's `exposed_` method is the only declaration of a call. A *stub* stands for the service in the caller.
For mypy and editors it has the service's type, so they check the call's name, arguments and result, and jump to the
method. At run time its attributes are only names, and the caller doesn't load the service's code.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Self

if TYPE_CHECKING:
    from client import Client
    from server import Server
    from watchdog import Watchdog


class Call[R](tuple[Any, ...]):
    """A call that has not been sent: the method's name without `exposed_`, and then the arguments."""

    __slots__ = ()

    def __new__[*Args](cls, method: Callable[[*Args], R], /, *args: *Args) -> Self:
        """Describe a call of a stub's *method*. Only positional arguments can be sent."""
        items: tuple[Any, ...] = (method, *args)
        return tuple.__new__(cls, items)


class _Stub:
    def __getattr__(self, attribute: str) -> str:
        if not attribute.startswith("exposed_"):
            raise AttributeError(f"{attribute} can't be called from another process, only exposed_ methods can")
        name = vars(self)[attribute] = attribute.removeprefix("exposed_")
        return name


def stub() -> Any:
    """Return a stub. Annotate its variable with the class of the service."""
    return _Stub()


SERVER: Server = stub()
CLIENT: Client = stub()
WATCHDOG: Watchdog = stub()
