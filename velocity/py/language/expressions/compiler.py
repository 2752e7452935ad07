"""Compiles expressions into functions from a document to a value.

"$a.b" is a path, "$$name" a variable, and an object with one $ key an operator. Other objects and
lists contain expressions. Everything else is a literal.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any, NoReturn

from velocity._core.errors import SchemaError
from velocity.py.language.expressions.registry import OPERATORS, Expression, Scope, load_operator
from velocity.py.language.expressions.values import (
    MISSING,
    Fields,
    Parameter,
    checked_mapping,
    checked_name,
    checked_path,
    fail,
    value_at,
)
from velocity.py.language.unknown_names import unknown_name
from velocity.py.values import clock
from velocity.py.values.equality import copied
from velocity.py.values.native import is_decimal
from velocity.py.values.ordering import is_number, order_key

_DOCUMENT = ("ROOT", "CURRENT")
_VARIABLE = re.compile(r"(?:[a-z]|[^\x00-\x7f])(?:\w|[^\x00-\x7f])*")


class Compiler:
    """Compiles expressions. Tracks the location for error messages and the variables in scope."""

    __slots__ = ("location", "now", "variables")

    def __init__(
        self,
        location: str,
        variables: Iterable[str] = (),
        now: datetime | None = None,
    ) -> None:
        self.location = location
        self.variables = frozenset(variables)
        self.now = clock.now() if now is None else now

    def at(self, name: str) -> Compiler:
        """Return a compiler for a nested location."""
        location = f"{self.location}: {name}" if self.location else name
        return Compiler(location, self.variables, self.now)

    def with_variables(self, *names: str) -> Compiler:
        """Return a compiler with additional variables in scope."""
        variables = self.variables.union(names)
        return Compiler(self.location, variables, self.now)

    def fail(self, reason: str | Exception) -> NoReturn:
        fail(self.location, reason)

    def expression(self, spec: Any) -> Expression:
        """Compile an expression. Raises QueryError if it is invalid."""
        if isinstance(spec, str):
            return self._text(spec)
        if isinstance(spec, Mapping):
            checked_mapping(self.location, spec, "an expression")
            if any(name.startswith("$") for name in spec):
                return self._operator(spec)
            return self._object(spec)
        if isinstance(spec, (list, tuple)):
            elements = [self.expression(item) for item in spec]
            return lambda document, scope: [
                _or_null(element(document, scope)) for element in elements
            ]
        if type(spec) is Parameter:
            return lambda _document, _scope: spec.value
        return self.constant(spec)

    def constant(self, value: Any) -> Expression:
        """Compile a literal."""
        if not isinstance(value, re.Pattern):
            try:
                order_key(value)
            except SchemaError as error:
                self.fail(error)
        own = copied(value)
        return lambda _document, _scope: own

    def is_number(self, operand: Any) -> bool:
        """Whether an option is a number."""
        if is_decimal(operand):
            self.constant(operand)  # validates it
            return True
        return is_number(operand)

    def arguments(self, argument: Any, least: int = 0, most: int | None = None) -> list[Expression]:
        """Compile an operator's positional arguments, given as a list or as a single value."""
        items = list(argument) if isinstance(argument, (list, tuple)) else [argument]
        if len(items) < least or (most is not None and len(items) > most):
            expected = (
                f"{least}"
                if most == least
                else (f"{least} or more" if most is None else f"{least} to {most}")
            )
            several = "" if expected == "1" else "s"
            self.fail(f"expected {expected} argument{several}, got {len(items)}")
        return [self.expression(item) for item in items]

    def parts(
        self, argument: Any, required: Sequence[str], optional: Sequence[str] = ()
    ) -> Mapping[str, Any]:
        """Validate the keys of an object argument, and return it uncompiled."""
        known = (*required, *optional)
        spec = checked_mapping(self.location, argument, f"a dict of options ({', '.join(known)})")
        for name in spec:
            if name not in known:
                self.fail(unknown_name("option", name, known))
        for name in required:
            if name not in spec:
                self.fail(f"missing required option {name!r}")
        return spec

    def named(
        self, argument: Any, required: Sequence[str], optional: Sequence[str] = ()
    ) -> dict[str, Expression]:
        """Validate the keys of an object argument, and compile its values."""
        spec = self.parts(argument, required, optional)
        return {name: self.at(name).expression(item) for name, item in spec.items()}

    def variable(self, name: Any) -> str:
        """Validate and return the name of a new variable."""
        if not isinstance(name, str) or not _VARIABLE.fullmatch(name):
            self.fail(
                "a variable name must start with a lowercase letter and contain only "
                f"letters, digits and underscores, got {name!r:.80}"
            )
        return name

    def _object(self, spec: Mapping[str, Any]) -> Expression:
        items = {
            checked_name(self.location, name): self.at(name).expression(inner)
            for name, inner in spec.items()
        }

        def make(document: Fields, scope: Scope) -> Fields:
            made = {name: item(document, scope) for name, item in items.items()}
            return {name: value for name, value in made.items() if value is not MISSING}

        return make

    def _text(self, text: str) -> Expression:
        if text.startswith("$$"):
            variable, *parts = text[2:].split(".")
            if variable not in _DOCUMENT:
                return self._variable(variable, parts)
            if variable in self.variables:
                return self._variable(variable, parts)
            if not parts:
                return lambda document, _scope: document
            path = ".".join(parts)
        elif text.startswith("$"):
            path = text[1:]
            if "CURRENT" in self.variables:
                return self._variable("CURRENT", path.split("."))
        else:
            return lambda _document, _scope: text
        parts = checked_path(self.location, path)
        if len(parts) == 1:
            name = parts[0]
            return lambda document, _scope: document.get(name, MISSING)
        return lambda document, _scope: value_at(document, parts)

    def _variable(self, name: str, parts: list[str]) -> Expression:
        if parts:
            checked_path(self.location, ".".join(parts))
        if name == "REMOVE" and not parts:
            return lambda _document, _scope: MISSING
        if name == "NOW" and not parts:
            now = self.now
            return lambda _document, _scope: now
        if name not in self.variables:
            known = ("ROOT", "CURRENT", "NOW", "REMOVE", *sorted(self.variables - {*_DOCUMENT}))
            self.fail(unknown_name("variable", f"$${name}", [f"$${each}" for each in known]))
        if parts:
            return lambda _document, scope: value_at(scope[name], parts)
        return lambda _document, scope: scope[name]

    def _operator(self, spec: Mapping[str, Any]) -> Expression:
        if len(spec) != 1:
            self.fail(f"an operator must be the only key in its dict, got {list(spec)!r:.80}")
        [(name, argument)] = spec.items()
        if not load_operator(name):
            self.fail(unknown_name("expression operator", name, OPERATORS))
        return OPERATORS[name].compile(self.at(name), argument)


def _or_null(value: Any) -> Any:
    return None if value is MISSING else value
