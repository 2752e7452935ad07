"""Reads the parameters of a function, from its stub if it is compiled without a signature."""

import ast
import dataclasses
import enum
import functools
import inspect
import sys
from pathlib import Path
from typing import Any

# For each parameter: its name, its kind and, if it has one, its default. None if unavailable.
Signature = list[list[str]] | None

POSITIONAL_ONLY, ORDINARY, KEYWORD_ONLY, VAR_POSITIONAL, VAR_KEYWORD = "/", "", "kw", "*", "**"
KINDS = {
    inspect.Parameter.POSITIONAL_ONLY: POSITIONAL_ONLY,
    inspect.Parameter.POSITIONAL_OR_KEYWORD: ORDINARY,
    inspect.Parameter.KEYWORD_ONLY: KEYWORD_ONLY,
    inspect.Parameter.VAR_POSITIONAL: VAR_POSITIONAL,
    inspect.Parameter.VAR_KEYWORD: VAR_KEYWORD,
}


def stable_repr(value: object) -> str:
    """Return a representation that is the same in every run."""
    if value is dataclasses.MISSING or type(value).__name__ == "_HAS_DEFAULT_FACTORY_CLASS":
        return "<factory>"
    if isinstance(value, enum.Enum):
        return f"{type(value).__name__}.{value.name}"
    text = repr(value)
    return type(value).__name__ if " at 0x" in text else text


def signature(function: Any) -> Signature:
    try:
        parameters = inspect.signature(function).parameters.values()
    except ValueError, TypeError:
        return None
    rows = []
    for each in parameters:
        default = [] if each.default is each.empty else [stable_repr(each.default)]
        rows.append([each.name, KINDS[each.kind], *default])
    return rows


def method_signature(method: Any, owner: type, name: str) -> Signature:
    """Return the signature of a method or constructor, without `self`."""
    rows = signature(method)
    for base in owner.__mro__:
        if rows is None:
            rows = _stub_signatures(base.__module__).get((base.__name__, name))
    return rows[1:] if rows and rows[0][0] in ("self", "cls") else rows


@functools.cache
def _stub_signatures(module: str) -> dict[tuple[str, str], Signature]:
    """Return the signatures in a module's stub, by class and method."""
    file = getattr(sys.modules.get(module), "__file__", None)
    if file is None:
        return {}
    path = Path(file).with_name(module.rpartition(".")[2] + ".pyi")
    if not path.exists():
        return {}
    found = {}
    for node in ast.parse(path.read_text(encoding="utf-8")).body:
        if isinstance(node, ast.ClassDef):
            for member in node.body:
                if isinstance(member, ast.FunctionDef):
                    found.setdefault((node.name, member.name), _parsed_signature(member.args))
    return found


def _parsed_signature(arguments: ast.arguments) -> Signature:
    rows = [[each.arg, POSITIONAL_ONLY] for each in arguments.posonlyargs]
    rows += [[each.arg, ORDINARY] for each in arguments.args]
    for row, default in zip(reversed(rows), reversed(arguments.defaults)):
        row.append(ast.unparse(default))
    if arguments.vararg:
        rows.append([arguments.vararg.arg, VAR_POSITIONAL])
    for each, default in zip(arguments.kwonlyargs, arguments.kw_defaults):
        rows.append([each.arg, KEYWORD_ONLY] + ([ast.unparse(default)] if default else []))
    if arguments.kwarg:
        rows.append([arguments.kwarg.arg, VAR_KEYWORD])
    return rows
