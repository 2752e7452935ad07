"""Decides whether a filter implies the filter of a partial index, and for which other values.

The index's filter is split into *atoms*, each one operator on one path, and every atom must follow
from one atom of the query. Equalities, comparisons, $type and $exists hold if *any* value at the
path passes, so one follows from another if it accepts all the values that the other accepts. That
is not true of negations: [5, None] equals 5 and fails {"$ne": None}. All other atoms therefore
follow only from identical ones.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import date, datetime
from typing import Any, NamedTuple

from velocity._core.document import order_key
from velocity._core.engine import AFTER
from velocity._core.filter_arguments import type_bits
from velocity.py.embedded.planner.index_bounds import (
    Range,
    range_of,
    range_of_type,
)
from velocity.py.language.conditions import Bound, Conditions, Origin, Term, conditions_of
from velocity.py.values.native import is_decimal, is_naive

# The classes of values that can be equal, each under one of its types, with their names in $type.
_CLASSES: dict[type, list[str]] = {
    str: ["string"], float: ["number"], bool: ["bool"], bytes: ["bytes"], datetime: ["date"],
    date: ["naive_date", "naive_time"],
}  # fmt: skip
_LOWER, _UPPER = ("$gt", "$gte"), ("$lt", "$lte")


class Allowed(NamedTuple):
    """A set of values: those of these classes, within the bounds or with a key in `among`."""

    types: tuple[type, ...]
    low: Bound | None = None
    high: Bound | None = None
    among: frozenset[bytes] | None = None

    def has(self, value: Any) -> bool:
        if _class_of(value) not in self.types:
            return False
        key = order_key(value)
        if self.among is not None:
            return key in self.among
        if self.low or self.high:
            return value == value and any(start <= key < end for start, end in self.key_ranges())
        return True

    def key_ranges(self) -> list[Range]:
        """Return the set as sorted, disjoint key ranges. Requires: it is not empty."""
        if self.among is not None:
            return [(key, key + AFTER) for key in sorted(self.among)]
        if self.low or self.high:
            return [found] if (found := range_of(self.low, self.high, 1)) else []
        return sorted(set(map(range_of_type, self.types)))


NOT_NULL = Allowed(tuple(_CLASSES))


class Guard(NamedTuple):
    """The values that one operator of a filter may have. None allows only its present ones."""

    path: str
    operator: str  # "$eq" for a condition without an operator
    allowed: Allowed | None


class _Atom(NamedTuple):
    path: str  # or an operator such as $or
    operator: str
    argument: Any
    nested: bool  # it is not a key of the filter itself, so a guard cannot refer to it


class Proof(NamedTuple):
    """An implication. With `general`, it holds for all filters of the shape within the guards."""

    guards: list[Guard]
    general: bool


def proof_of(where: Conditions, query: Conditions) -> Proof | None:
    """Return why every match of `query` matches `where`, or None if that is not certain."""
    given = list(_atoms(query.terms))
    given += [_Atom(path, "$eq", value, True) for path, value in query.constants().items()]
    return _proof(list(_atoms(where.terms)), given)


def implied_by(where: Conditions, query: Conditions) -> dict[str, Origin]:
    """Return the paths whose conditions in `query` hold for every match of `where`, with the origin
    of the values on which that depends.
    """
    found = {}
    names = [name for name, _, _ in query.terms]
    for name, condition, nested in query.terms:
        is_sole = name in query.paths and not nested and names.count(name) == 1
        if is_sole and any(name == path and _same(condition, its) for path, its, _ in where.terms):
            found[name] = (*query.origin, name)
    for path, value in where.constants().items():
        limits = query.paths.get(path)
        if limits and limits.exact and limits.origin and _same(limits.equal, [value]):
            found[path] = limits.origin
    return found


def helpful_values(where: Conditions) -> Iterator[tuple[str, str, Allowed]]:
    """Yield a path, an operator, and the arguments with which that implies a part of `where`."""
    for atom in _atoms(where.terms):
        if atom.path == "$or":
            for branch in atom.argument:
                yield from helpful_values(conditions_of(branch))
        elif atom.operator == "$ne" and (types := _comparable(atom.argument)):
            yield atom.path, "$ne", Allowed(types, among=frozenset([order_key(atom.argument)]))
        else:
            for operator in ("$eq", "$in", *_LOWER, *_UPPER):
                allowed = _arguments(atom, operator, NOT_NULL.types)
                if allowed is not None and allowed.types:
                    yield atom.path, operator, allowed


def _proof(wanted: Sequence[_Atom], given: Sequence[_Atom]) -> Proof | None:
    proofs = []
    for atom in wanted:
        proof = _proof_of_atom(atom, given)
        if proof is None:
            return None
        proofs.append(proof)
    guards = [guard for proof in proofs for guard in proof.guards]
    return Proof(guards, all(proof.general for proof in proofs))


def _proof_of_atom(wanted: _Atom, given: Sequence[_Atom]) -> Proof | None:
    for atom in given:
        if atom.path != wanted.path:
            continue
        if (allowed := _allowed(wanted, atom)) is not None:
            return Proof([Guard(atom.path, atom.operator, allowed)], not atom.nested)
        if _follows(wanted, atom):
            return _fixed(atom)
    if wanted.path == "$or":
        for branch in wanted.argument:
            if (proof := _proof(_atoms_of(branch), given)) is not None:
                return proof
    for atom in given:
        if atom.path == "$or" and all(
            _proof_of_atom(wanted, _atoms_of(branch)) for branch in atom.argument
        ):
            return _fixed(atom)
    return None


def _fixed(atom: _Atom) -> Proof:
    """Return the proof from an atom with exactly these values."""
    operators = list(atom.argument) if atom.operator == "$regex" else [atom.operator]
    return Proof([Guard(atom.path, each, None) for each in operators], not atom.nested)


def _atoms_of(filter: Mapping[str, Any]) -> list[_Atom]:
    return list(_atoms(conditions_of(filter).terms))


def _atoms(terms: Sequence[Term]) -> Iterator[_Atom]:
    for name, condition, nested in terms:
        if name.startswith("$") or not _has_operators(condition):
            yield _Atom(name, "$eq", condition, nested)
            continue
        for operator, argument in condition.items():
            if operator == "$regex":
                pattern = {
                    key: condition[key] for key in (operator, "$options") if key in condition
                }
                yield _Atom(name, operator, pattern, nested)
            elif operator != "$options":
                yield _Atom(name, operator, argument, nested)


def _has_operators(condition: Any) -> bool:
    return isinstance(condition, Mapping) and any(str(key).startswith("$") for key in condition)


def _allowed(wanted: _Atom, atom: _Atom) -> Allowed | None:
    """Return a set of arguments, which includes the atom's own, for which it implies `wanted`."""
    if atom.operator not in ("$eq", "$in", *_LOWER, *_UPPER):
        return None
    values = atom.argument if atom.operator == "$in" else [atom.argument]
    if not values:
        return None
    allowed = _arguments(wanted, atom.operator, _comparable(values[0]))
    return allowed if allowed is not None and all(map(allowed.has, values)) else None


def _arguments(wanted: _Atom, operator: str, types: tuple[type, ...]) -> Allowed | None:
    """Return arguments with which `operator` implies `wanted`, preferably of these types."""
    is_equality = operator in ("$eq", "$in")
    argument = wanted.argument
    if wanted.operator == "$exists":
        return NOT_NULL if argument else None
    if wanted.operator == "$type":
        bits = type_bits(wanted.argument)
        return Allowed(tuple(kind for kind in _CLASSES if not type_bits(_CLASSES[kind]) & ~bits))
    if wanted.operator in ("$eq", "$in") and is_equality:
        values = argument if wanted.operator == "$in" else [argument]
        keys = frozenset(order_key(each) for each in values if _class_of(each) in types)
        return Allowed(types, among=keys)
    if wanted.operator in _LOWER and (is_equality or operator in _LOWER):
        included = wanted.operator == "$gte" or operator == "$gt"
        return Allowed(_comparable(argument), low=Bound(argument, included))
    if wanted.operator in _UPPER and (is_equality or operator in _UPPER):
        included = wanted.operator == "$lte" or operator == "$lt"
        return Allowed(_comparable(argument), high=Bound(argument, included))
    return None


def _comparable(value: Any) -> tuple[type, ...]:
    """Return the class of a scalar other than NaN, which no range contains."""
    kind = _class_of(value)
    return () if kind is None or value != value else (kind,)


def _class_of(value: Any) -> type | None:
    kind = type(value)
    if kind in _CLASSES:
        return date if kind is datetime and is_naive(value) else kind
    return float if kind is int or is_decimal(value) else None


def _follows(wanted: _Atom, atom: _Atom) -> bool:
    """Whether an atom with exactly its present argument implies another one on the same path."""
    if wanted.operator == atom.operator and _same(wanted.argument, atom.argument):
        return True
    if atom.operator == "$in":
        each = (atom._replace(operator="$eq", argument=value) for value in atom.argument)
        return all(
            _is_scalar(one.argument) and (_allowed(wanted, one) or _follows(wanted, one))
            for one in each
        )
    if wanted.operator == "$in" and atom.operator == "$eq" and atom.argument is None:
        return any(value is None for value in wanted.argument)
    if wanted.operator == "$exists" and wanted.argument:
        return atom.operator in ("$type", "$regex") or (
            atom.operator == "$exists" and bool(atom.argument)
        )
    if wanted.operator == "$type" and atom.operator in ("$type", "$regex"):
        bits = type_bits(atom.argument if atom.operator == "$type" else "string")
        return not bits & ~type_bits(wanted.argument)
    return False


def _is_scalar(value: Any) -> bool:
    return value is None or _class_of(value) is not None


def _same(a: Any, b: Any) -> bool:
    """Whether two conditions are equal, including their types (True is not 1)."""
    if type(a) is not type(b):
        return False
    if isinstance(a, dict):
        return list(a) == list(b) and all(map(_same, a.values(), b.values()))
    if isinstance(a, (list, tuple)):
        return len(a) == len(b) and all(map(_same, a, b))
    return bool(a == b)
