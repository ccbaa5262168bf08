"""Variants of the correct stores in stores/: mechanical mutants, which differ in one node, and design slips.

Not every variant is wrong. Only a script on which it violates a guarantee shows that it is.
"""

import ast
import tomllib
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property, partial
from itertools import repeat
from pathlib import Path
from typing import Any

from base.formats.commands import Command

STORES = Path(__file__).with_name("stores")

Call = tuple[str, tuple[int | str, ...]]
"""The name and the arguments of a store's method."""

Answer = str | tuple[tuple[str, str], ...]
"""The value of a get, or the sorted keys and values of a printStore."""

Answers = tuple[Answer, ...]

_MAX_ITERATIONS = 100_000
"""Of all loops in one run. Some mutants never stop, and others double a list in each round of gossip."""

_COMPARISONS: tuple[tuple[type[ast.cmpop], ...], ...] = (
    (ast.Lt, ast.LtE, ast.Gt, ast.GtE, ast.Eq, ast.NotEq),
    (ast.In, ast.NotIn),
    (ast.Is, ast.IsNot),
)
_FUNCTIONS = {
    "max": ("min",),
    "min": ("max",),
    "sum": ("max", "any"),
    "any": ("all",),
    "all": ("any",),
    "reversed": ("list",),
}


class Variant:
    """The source of a store, which runs in this process."""

    def __init__(self, design: str, change: str, source: str, is_slip: bool = False) -> None:
        self.design = design
        self.name = f"{design}: {change}"
        self.source = source
        self.is_slip = is_slip

    @cached_property
    def _module(self) -> dict[str, Any]:
        tree = ast.parse(self.source)
        for node in ast.walk(tree):
            if isinstance(node, ast.For | ast.While):
                node.body[:0] = ast.parse("_iterate()").body
            elif isinstance(node, ast.comprehension):
                node.ifs.insert(0, ast.parse("_iterate()", mode="eval").body)
        module: dict[str, Any] = {"__name__": self.design}
        exec(compile(tree, self.name, "exec"), module)
        return module

    def run(self, calls: Sequence[Call]) -> Answers | None:
        """Return the store's answers, or None if it crashes or hangs."""
        try:
            self._module["_iterate"] = repeat(True, _MAX_ITERATIONS).__next__
            store = self._module["Store"]()
            answers: list[Any] = []
            for name, arguments in calls:
                answer = getattr(store, name)(*arguments)
                if name == "get":
                    answers.append(str(answer))
                elif name == "printStore":
                    answers.append(tuple(sorted((key, str(value)) for key, value in answer.items())))
        except Exception:
            return None
        return tuple(answers)


def as_call(command: Command) -> Call:
    return command.name, (*command.ids, *(text.decode() for text in (command.key, command.value) if text))


def correct_store(design: str) -> Variant:
    return Variant(design, "correct", (STORES / f"{design}.py").read_text())


def slips(design: str) -> Iterator[Variant]:
    """Yield the design slips. Raises ValueError if one no longer fits the source."""
    for change, edits in tomllib.loads((STORES / f"{design}.toml").read_text()).items():
        source = correct_store(design).source
        for old, new in zip(edits[::2], edits[1::2], strict=True):
            if source.count(old) != 1:
                raise ValueError(f"{design}: {change}: {old!r} occurs {source.count(old)} times")
            source = source.replace(old, new)
        ast.parse(source)  # or a typo would count as a crash
        yield Variant(design, change, source, is_slip=True)


def mutants(design: str) -> Iterator[Variant]:
    """Yield each variant that differs in one expression or statement."""
    tree = ast.parse(correct_store(design).source)
    sources = {ast.unparse(tree)}
    for node, replace in [*_places(tree)]:
        for text in _alternatives(node):
            replace(ast.parse(text).body[0] if isinstance(node, ast.stmt) else ast.parse(text, mode="eval").body)
            source = ast.unparse(tree)
            replace(node)
            if source not in sources:
                sources.add(source)
                old, new = (code.partition("\n")[0] for code in (ast.unparse(node), text))
                yield Variant(design, f"{node.lineno}:{node.col_offset} {old} -> {new}", source)


def _places(parent: ast.AST, in_function: bool = False) -> Iterator[tuple[ast.expr | ast.stmt, Callable[[Any], None]]]:
    """Yield each expression and statement in a function, with a function that replaces it. Skip annotations."""
    in_function |= isinstance(parent, ast.FunctionDef)
    for field, value in ast.iter_fields(parent):
        holder: Any = value if isinstance(value, list) else vars(parent)
        for place in range(len(value)) if isinstance(value, list) else [field]:
            node = holder[place]
            if isinstance(node, ast.AST) and field not in ("annotation", "returns"):
                if in_function and isinstance(node, ast.expr | ast.stmt):
                    yield node, partial(holder.__setitem__, place)
                yield from _places(node, in_function)


def _alternatives(node: ast.expr | ast.stmt) -> Sequence[str]:
    """Return the source texts that may replace a node."""
    return _other_statements(node) if isinstance(node, ast.stmt) else _other_expressions(node)


def _other_statements(node: ast.stmt) -> Sequence[str]:
    match node:
        case ast.If(test):
            return [ast.unparse(node).replace(ast.unparse(test), constant, 1) for constant in ("True", "False")]
        case ast.While():
            return [ast.unparse(node).replace("while", "if", 1)]
        case ast.For(_, items):
            head, parts = f" in {ast.unparse(items)}:", ("1:", ":-1", ":1")
            return [ast.unparse(node).replace(head, f" in [*{ast.unparse(items)}][{part}]:", 1) for part in parts]
        case ast.Continue():
            return ["break", "pass"]
        case ast.AugAssign(target, _, value):
            return ["pass", f"{ast.unparse(target)} = {ast.unparse(value)}"]
        case ast.Assign() | ast.Delete() | ast.Expr(ast.Call()):
            return ["pass"]
    return []


def _other_expressions(node: ast.expr) -> Sequence[str]:
    others: Sequence[ast.expr] = []
    match node:
        case ast.Compare(left, [operator], right):
            (family,) = (family for family in _COMPARISONS if type(operator) in family)
            others = [ast.Compare(left, [other()], right) for other in family]
        case ast.BoolOp(operator, values):
            others = [ast.BoolOp(ast.Or() if isinstance(operator, ast.And) else ast.And(), values), *values]
        case ast.UnaryOp(_, operand):
            others = [operand]
        case ast.BinOp(left, _, right) | ast.IfExp(_, left, right):
            others = [left, right]
        case ast.Call(ast.Name(name), arguments, keywords) if name in _FUNCTIONS:
            others = [ast.Call(ast.Name(other), arguments, keywords) for other in _FUNCTIONS[name]]
            others = [*others, *(arguments if len(arguments) == 2 else ())]
        case ast.Constant(bool(value)):
            others = [ast.Constant(not value)]
        case ast.Constant(int(value)):
            others = [ast.Constant(value - 1), ast.Constant(value + 1)]
        case ast.ListComp() | ast.SetComp() | ast.DictComp() | ast.GeneratorExp():
            tests = [ast.unparse(test) for loop in node.generators for test in loop.ifs]
            return [ast.unparse(node).replace(f" if {test}", "", 1) for test in tests]
    return [*map(ast.unparse, others)]
