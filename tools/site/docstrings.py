"""A Griffe extension that prepares the signatures shown in the API reference."""

import re
from typing import Any

import griffe

# The wrappers in velocity/py/aio that change the return type of the wrapped function.
RETURNS = {
    "lists": "list",
    "scans": "AsyncIterator",
    "watches": "AsyncWatch",
    "_opens": "Awaitable[AsyncVelocityDB]",
}
SENTINELS = {"_BY_DIRECTORY", "REQUIRED"}
SEE = re.compile(r"(?<=See )`((?:Collection|Transaction|VelocityDB)\.\w+)`")


def has_public_constructor(cls: griffe.Class) -> bool:
    """Whether users create instances. Otherwise they get them from a method."""
    if "dataclass" in cls.labels:
        return True
    return cls.docstring is not None and "Args:" in cls.docstring.value


def hide_sentinels(function: griffe.Function) -> None:
    """Show `...` for a default that only marks the argument as omitted."""
    for parameter in function.parameters:
        if str(parameter.default) in SENTINELS:
            parameter.default = "..."


def wrapped_function(attribute: griffe.Attribute) -> griffe.Function | None:
    """Return a function for `name = wrapper(function)` or `name = function`, otherwise None."""
    value, wrapper = attribute.value, None
    if isinstance(value, griffe.ExprCall) and value.arguments:
        wrapper, value = str(value.function), value.arguments[0]
    if not isinstance(value, (griffe.ExprName, griffe.ExprAttribute)):
        return None
    try:
        source = attribute.module[str(value).replace("[T]", "")]
        source = source.final_target if source.is_alias else source
    except KeyError, griffe.AliasResolutionError:  # defined outside the package
        return None
    if isinstance(source, griffe.Attribute) and source is not attribute:
        source = wrapped_function(source)
    if not isinstance(source, griffe.Function):
        return None
    parameters = list(source.parameters)
    if wrapper == "_by_name":
        kind = griffe.ParameterKind.positional_or_keyword
        parameters.insert(1, griffe.Parameter("collection", annotation="str", kind=kind))
    return griffe.Function(
        attribute.name,
        parameters=griffe.Parameters(*parameters),
        returns=RETURNS.get(wrapper or "", source.returns),
        docstring=attribute.docstring if wrapper else source.docstring,
        lineno=attribute.lineno,
        endlineno=attribute.endlineno,
        parent=attribute.parent,
    )


class Signatures(griffe.Extension):
    """Shows wrapped methods as functions, and hides constructors that users do not call."""

    def on_class_instance(self, *, cls: griffe.Class, **_: Any) -> None:
        """Let the `dataclasses` extension generate the constructor of a `frozen_dataclass`."""
        for decorator in cls.decorators:
            if str(decorator.value) == "frozen_dataclass":
                decorator.value = griffe.ExprName("dataclass", "dataclasses")
                cls.labels.add("dataclass")

    def on_package(self, *, pkg: griffe.Module, **_: Any) -> None:
        self.visit(pkg)

    def visit(self, scope: griffe.Module | griffe.Class) -> None:
        if isinstance(scope, griffe.Class) and not has_public_constructor(scope):
            scope.members.pop("__init__", None)
        for name, member in list(scope.members.items()):
            if member.is_alias:
                continue
            if member.docstring:
                member.docstring.value = SEE.sub(r"[`\1`][velocity.\1]", member.docstring.value)
            if isinstance(member, (griffe.Module, griffe.Class)):
                self.visit(member)
            elif isinstance(member, griffe.Function):
                hide_sentinels(member)
            elif isinstance(member, griffe.Attribute) and (function := wrapped_function(member)):
                scope.set_member(name, function)
