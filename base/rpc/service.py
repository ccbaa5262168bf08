"""The base class of everything that answers calls: it checks their arguments, traces them and reports bugs."""

import inspect
from typing import TYPE_CHECKING, Any

import rpyc

from base.diagnostics import debugging, module_output, tracing
from base.formats import validation
from base.rpc.errors import MAX_ERROR_TEXT

_is_stamp = validation.checker(tracing.Stamp)

if TYPE_CHECKING:
    _Base = object  # RPyC has no types, so mypy would accept any attribute of a subclass
else:
    _Base = rpyc.Service


class Service(_Base):
    """The base class of RPC services. Peers can call the methods whose names start with `exposed_`.

    Arguments are checked against the method's annotations, if it has any, which `validation.checker` must understand.
    """

    _parameters: dict[str, validation.Check] = {}  # noqa: RUF012 - each class makes its own
    """The argument check of each method, by name."""

    def __init_subclass__(cls) -> None:
        cls._parameters = dict(cls._parameters)
        for name, method in vars(cls).items():
            if name.startswith("exposed_"):
                bound = method.__get__(cls, cls)  # its signature has no `self`
                cls._parameters[name.removeprefix("exposed_")] = validation.arguments_checker(bound)

    def called(self, name: str, args: tuple[Any, ...]) -> Any:
        """Run the exposed method *name* and return its result. Raises TypeError for an invalid call.

        In a traced run, the first argument is the caller's trace stamp, and the result is paired with ours.
        """
        if not tracing.on:
            return self._invoke(name, args)
        if not args or not _is_stamp(args[0]):
            raise TypeError("a call without a stamp")
        tracing.called("called", name, args[0])
        answer = self._invoke(name, args[1:])
        return tracing.stamp("answer", name), answer

    def locate(self, name: str) -> str:
        """Return the file and line of the exposed method *name*."""
        code = inspect.unwrap(getattr(self, f"exposed_{name}")).__code__
        return f'"{code.co_filename}", line {code.co_firstlineno}'

    def _invoke(self, name: str, args: tuple[Any, ...]) -> Any:
        try:
            if name not in self._parameters or not self._parameters[name](args):
                raise self._invalid_call(name)
            return getattr(self, f"exposed_{name}")(*args)
        except Exception as error:  # the caller gets only its type and text, and may retry without a word
            debugging.report_bug(error)
            raise
        finally:
            module_output.flush()

    def _invalid_call(self, name: str) -> Exception:
        """Return the error for a call that fits no method. Its traceback ends here, so a note says where to look."""
        if name in self._parameters:
            error = TypeError(f"{name}: wrong arguments")
            error.add_note(f"They must match the parameters and the annotations in {self.locate(name)}.")
        else:
            error = TypeError("there is no such method")
            error.add_note(f"{type(self).__name__} has no exposed_{name[:MAX_ERROR_TEXT]}.")
        return validation.rejection(error)
