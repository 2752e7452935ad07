"""Finds definitions and docstrings as an editor does: in the source or its .pyi stub."""

import ast
import inspect
from functools import cache
from pathlib import Path
from typing import NamedTuple

from support.manual import ROOT


class Definition(NamedTuple):
    node: ast.stmt
    docstring: str | None
    file: Path | None = None


def definitions(body: list[ast.stmt]) -> dict[str, Definition]:
    """Return the classes, functions and assignments of a module or a class, by name."""
    found: dict[str, Definition] = {}
    for node, following in zip(body, [*body[1:], None]):
        if isinstance(node, (ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)):
            if node.name not in found or not found[node.name].docstring:  # overloads and setters
                found[node.name] = Definition(node, ast.get_docstring(node))
        elif isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name):
            text = getattr(following.value, "value", 0) if isinstance(following, ast.Expr) else 0
            found[node.targets[0].id] = Definition(node, text if isinstance(text, str) else None)
        elif isinstance(node, ast.AnnAssign) and node.target.id.isupper():
            found[node.target.id] = Definition(node, None)
    return found


def file_of(module: str) -> Path:
    path = ROOT / module.replace(".", "/")
    candidates = path.with_suffix(".pyi"), path.with_suffix(".py"), path / "__init__.py"
    return next(each for each in candidates if each.exists())


@cache
def source_of(module: str) -> ast.Module:
    return ast.parse(file_of(module).read_text(encoding="utf-8"))


def resolve(module: str, name: str) -> Definition | None:
    """Follow imports to the definition of a name, as an editor does."""
    source = source_of(module)
    if found := definitions(source.body).get(name):
        return found._replace(file=file_of(module))
    for node in ast.walk(source):
        if isinstance(node, ast.ImportFrom) and node.module.startswith("velocity"):
            for alias in node.names:
                if alias.name == "*" or (alias.asname or alias.name) == name:
                    return resolve(node.module, name if alias.name == "*" else alias.name)
    return None


def members(cls: type) -> dict[str, Definition]:
    """Return the public methods and properties. An undocumented override inherits a docstring."""
    found: dict[str, Definition] = {}
    for base in cls.__mro__:
        is_ours = base.__module__.startswith("velocity.")
        declared = resolve(base.__module__, base.__name__) if is_ours else None
        for name, member in definitions(declared.node.body if declared else []).items():
            if name.startswith("_"):
                continue
            if isinstance(member.node, ast.Assign):
                if not inspect.isroutine(getattr(base, name, None)):
                    continue  # a constant or an enum member
                if isinstance(member.node.value, ast.Name) and member.docstring:  # check its Args
                    member = resolve(base.__module__, member.node.value.id) or member
            if name not in found or not found[name].docstring:
                found[name] = member._replace(file=member.file or declared.file)
    return found
