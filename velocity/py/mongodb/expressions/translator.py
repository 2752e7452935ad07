"""Translator: turns an expression that our engine has accepted into a Term.

A user's value is only ever the operand of `$literal`, names are escaped, and variables are renamed.
"""

import copy
import itertools
from collections.abc import Callable, Mapping, Sequence, Set
from contextlib import AbstractContextManager, nullcontext
from datetime import date, datetime
from decimal import Decimal
from typing import Any

from velocity._core.errors import QueryTimeoutError, VelocityError
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.language.expressions.values import MISSING
from velocity.py.language.id_field import ID
from velocity.py.mongodb.expressions.code import (
    Code,
    filtered,
    guarded,
    has_type,
    mapped,
    member,
    object_of,
    op,
    positions,
    renamed,
)
from velocity.py.mongodb.expressions.terms import (
    ANY,
    DOCUMENT,
    NULL,
    Term,
    UntranslatableError,
    common_shape,
    list_shape,
    object_shape,
    shape_of,
)
from velocity.py.mongodb.layout import encode_name, encode_path, encode_value

Operator = Callable[["Translator", str, Any], Term]  # gets its name without the `$`

_DEPTH_MAX = 16  # of an expression. Guards add levels, and MongoDB accepts 200
_SIZE_MAX = 200_000  # characters of a term, in which each level can repeat its operands
_RANDOM = ("$rand", "$sampleRate")
_TYPES = {
    bool: "bool", int: "long", float: "double", Decimal: "decimal", str: "string",
    bytes: "binData", date: "timestamp", datetime: "timestamp", dict: "object", list: "array",
}  # fmt: skip


class Translator:
    """Translates for a pipeline, in which a guard fails the command.

    Attributes:
        root: The shape of the current documents.
    """

    def __init__(self, operators: Mapping[str, Operator], now: datetime | None = None) -> None:
        self.root = DOCUMENT
        self._operators = operators
        self._compiler = Compiler("", (), now)
        self._variables: dict[str, Term] = {}
        self._numbers = itertools.count()
        self._depth = 0

    def term(self, spec: Any) -> Term:
        if _is_constant(spec, _DEPTH_MAX):
            return self._constant(spec)
        if isinstance(spec, str):
            return self._reference(spec)
        inner = copy.copy(self)
        inner._depth += 1
        term = inner._compound(spec)
        bounded([term.code, term.offsets])
        return term

    def terms(self, argument: Any) -> list[Term]:
        """Translate the positional arguments of an operator."""
        specs = argument if isinstance(argument, (list, tuple)) else [argument]
        return [self.term(each) for each in specs]

    def option(self, spec: Any, kind: type) -> Any:
        """Return the value of an argument that must be a constant."""
        value = self.term(spec).constant
        if type(value) is not kind:
            raise UntranslatableError(f"an option that is not a constant {kind.__name__}")
        return value

    def path(self, path: str) -> Term:
        name, *rest = path.split(".")
        zone = f"$_v.z.{encode_name(name)}"
        return self._within(Term(f"${encode_path(name)}", self.root.field(name), zone), rest)

    def element(self, items: Term, position: Code) -> Term:
        code = op("arrayElemAt", items.code, position)
        if items.shape.items is None:
            return Term(code, ANY, items.zone)
        return Term(code, items.shape.items, items.zone and op("arrayElemAt", items.zone, position))

    # --- variables ---

    def new_name(self) -> str:
        return f"v{next(self._numbers)}"

    def with_variables(self, variables: Mapping[str, Term]) -> Translator:
        inner = copy.copy(self)
        inner._variables = {**self._variables, **variables}
        return inner

    def let(self, body: Callable[..., Code], *codes: Code) -> Code:
        """Return `body(*codes)`, in which each of those is evaluated exactly once."""
        variables, arguments = {}, []
        for code in codes:
            if isinstance(code, dict) and "$literal" not in code:
                variables[name := self.new_name()] = code
                code = f"$${name}"
            arguments.append(code)
        made = body(*arguments)
        return {"$let": {"vars": variables, "in": made}} if variables else made

    # --- guards ---

    def guard(self, condition: Code, code: Code) -> Code:
        """Return `code`, which has our engine's result only if a condition holds."""
        return guarded(condition, code)

    def expect(self, condition: Code) -> None:
        """State a condition without which MongoDB's next operator fails."""

    def assuming(self, condition: Code) -> AbstractContextManager[None]:
        """Enclose the translation of code that is evaluated only if a condition holds."""
        return nullcontext()

    def choice(self, term: Term) -> Code:
        """Return the code of a term that decides which other one is evaluated."""
        return term.code

    def checked(self, code: Code, condition: Callable[[Code], Code]) -> Code:
        return self.let(lambda value: self.guard(condition(value), value), code)

    def typed(self, term: Term, types: Set[str], *, is_coerced: bool = False) -> Term:
        """Restrict an operand to some types or null. Unless it is coerced, MongoDB does that."""
        allowed = term.types & types
        if not allowed or ("date" in term.types and term.types != allowed):
            raise UntranslatableError("an operand of this type")
        if not term.types <= types:
            names = [*sorted(allowed), "null", "missing"]
            if is_coerced:
                term = term._replace(code=self.checked(term.code, lambda v: has_type(v, *names)))
            else:
                self.expect(has_type(term.code, *names))
        return term._replace(shape=term.shape._replace(types=allowed))

    # --- the kinds of expressions ---

    def _constant(self, spec: Any) -> Term:
        offsets: list[int] = []
        try:
            value = self._compiler.expression(spec)({}, {})
            if value is MISSING:
                return Term("$$REMOVE", NULL)
            shape = NULL if value is None else shape_of(_TYPES[type(value)])
            code = {"$literal": encode_value(value, offsets)}
        except QueryTimeoutError:
            raise
        except KeyError, TypeError, VelocityError:
            raise UntranslatableError("one of the constants") from None
        return Term(code, shape, {"$literal": offsets} if any(offsets) else None, value)

    def _reference(self, text: str) -> Term:
        if not text.startswith("$$"):
            return self.path(text[1:])
        name, *rest = text[2:].split(".")
        if name in self._variables:
            return self._within(self._variables[name], rest)
        if name not in ("ROOT", "CURRENT"):
            raise UntranslatableError("a variable of an outer pipeline")
        if rest:
            return self.path(".".join(rest))
        return Term(renamed("$$ROOT", ID, encode_name(ID)), self.root, "$_v.z")

    def _within(self, term: Term, names: Sequence[str]) -> Term:
        if len(names) > _DEPTH_MAX:
            raise UntranslatableError("so long a path")
        for name in names:
            stored, zone = encode_name(name), term.zone
            if term.shape.fields is not None:
                zone = member(zone, stored)
            elif term.shape.items is not None and zone is not None:
                at = self.new_name()
                item = self.element(term, f"$${at}")
                inner = self._within(item, [name])
                is_absent = has_type(inner.code, "missing")
                is_kept = op("and", has_type(item.code, "object"), op("not", is_absent))
                zone = mapped(filtered(positions(term.code), is_kept, at), inner.zone, at)
            term = Term(member(term.code, stored), term.shape.field(name), zone)
        return term

    def _compound(self, spec: Any) -> Term:
        if not isinstance(spec, Mapping):
            items = self.terms(spec)
            code = op("concatArrays", [each.code for each in items])
            zone = op("concatArrays", [each.zone for each in items])
            return Term(code, list_shape(common_shape(items)), zone)
        name = next(iter(spec))
        if name in self._operators:
            return self._operators[name](self, name[1:], spec[name])
        if name.startswith("$"):
            raise UntranslatableError(f"the operator {name}")
        fields = {name: self.term(each) for name, each in spec.items()}
        zones = {encode_name(name): each.zone for name, each in fields.items() if each.zone}
        return Term(
            object_of({encode_name(name): each.code for name, each in fields.items()}),
            object_shape({name: each.shape for name, each in fields.items()}),
            object_of(zones) if zones else None,
        )


def bounded(code: Code) -> Code:
    if len(repr(code)) > _SIZE_MAX:
        raise UntranslatableError("so large an expression")
    return code


def _is_constant(spec: Any, depth: int) -> bool:
    if isinstance(spec, str):
        return not spec.startswith("$") or spec in ("$$NOW", "$$REMOVE")
    if isinstance(spec, Mapping):
        if "$literal" in spec:
            return True
        if "$getField" in spec or any(name in spec for name in _RANDOM):
            return False
        spec = list(spec.values())
    if not isinstance(spec, (list, tuple)):
        return True
    if not depth:
        raise UntranslatableError("so deep an expression")
    return sum(not _is_constant(each, depth - 1) for each in spec) == 0  # visits every level
