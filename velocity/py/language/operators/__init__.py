"""Update operators, with MongoDB's semantics.

An Update is validated once, when it is parsed, and can then be applied to any number of documents.
A QueryError reports the operator, the path and the reason.
"""

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any, NamedTuple

from velocity._core.errors import QueryError
from velocity.py.language.arguments import has_operators
from velocity.py.language.operators import lists, values
from velocity.py.language.operators.matched import Matched
from velocity.py.language.operators.paths import (
    Fields,
    check_conflicts,
    check_path,
    kind_of,
    names_id,
)
from velocity.py.language.operators.positional import check_names, expanded, read_array_filters
from velocity.py.language.unknown_names import unknown_name
from velocity.py.values import clock
from velocity.py.values.equality import copied

__all__ = ["Update", "has_operators"]


class _Operator(NamedTuple):
    # Validates the argument, and converts it for `apply`.
    read: Callable[[Any], Any] | None
    apply: Callable[[Fields, list[str], Any], None]
    on_insert: bool = False  # applies only when an upsert inserts


class _Change(NamedTuple):
    operator: str
    path: str
    parts: list[str]
    argument: Any


class Update:
    """A parsed operator update. $currentDate uses the time at which it was parsed.

    `filter` is the query that selected the documents, for `$`. `array_filters` selects the elements
    for $[name].
    """

    def __init__(
        self,
        operators: Mapping[str, Any],
        filter: Mapping[str, Any] | None = None,
        array_filters: Any = None,
    ) -> None:
        self._changes: list[_Change] = []
        self._ids: list[tuple[str, Any]] = []  # (operator, value) for assignments to _id
        touched: list[tuple[str, str]] = []
        now = clock.now()
        for operator, paths in operators.items():
            for path, argument in _paths_of(operator, paths):
                touched.append((operator, path))
                if names_id(operator, path):
                    self._ids.append((operator, argument))
                    continue
                if operator == "$rename":
                    check_path(operator, argument)
                    touched.append((operator, argument))
                if operator == "$currentDate":
                    argument = (argument, now)
                self._changes.append(_read(operator, path, argument))
        check_conflicts(touched)
        self._positional = any("$" in path for _, path in touched)
        if self._positional or array_filters is not None:
            self._named = read_array_filters(array_filters)
            check_names([change.parts for change in self._changes], self._named)
            self._matched = None if filter is None else Matched(filter)

    @property
    def new_id(self) -> Any:
        """The id for a document that an upsert inserts, or None to generate one."""
        return self._ids[0][1] if self._ids else None

    def apply(
        self, fields: Mapping[str, Any], id: str | None = None, inserting: bool = False
    ) -> Fields:
        """Apply the operators and return the new fields, without modifying `fields`.

        `id` is the document's id, the only value that _id may be set to. `inserting` is true when
        an upsert inserts the document, which enables $setOnInsert.
        """
        for operator, value in self._ids:
            if value != id and (inserting or operator != "$setOnInsert"):
                raise QueryError(
                    f"{operator} '_id': a document's id cannot be changed (from {id!r} to "
                    f"{value!r:.80})",
                    code="id_mismatch",
                )
        result: Fields = copied(fields)
        changes = self._resolve_positions(result) if self._positional else self._changes
        for operator, path, parts, argument in changes:
            known = _OPERATORS[operator]
            if known.on_insert and not inserting:
                continue
            try:
                known.apply(result, parts, argument)
            except QueryError as error:
                raise QueryError.from_error(error, f"{operator} {path!r}: ") from None
        return result

    def _resolve_positions(self, fields: Fields) -> list[_Change]:
        """Return the changes with $, $[] and $[name] resolved to positions in this document."""
        resolved: list[_Change] = []
        for change in self._changes:
            try:
                for parts in expanded(fields, change.parts, self._named, self._matched):
                    resolved.append(change._replace(path=".".join(parts), parts=parts))
            except QueryError as error:
                raise QueryError.from_error(error, f"{change.operator} {change.path!r}: ") from None
        check_conflicts([(change.operator, change.path) for change in resolved])
        return resolved


def _paths_of(operator: Any, paths: Any) -> list[tuple[str, Any]]:
    """Validate an operator and return its (path, argument) pairs. Raises QueryError."""
    if not isinstance(operator, str) or not operator.startswith("$"):
        raise QueryError(
            f"an update cannot mix operators and plain fields, got the field {operator!r}"
        )
    if operator not in _OPERATORS:
        raise unknown_name("update operator", operator, _OPERATORS, len(_OPERATORS))
    if not isinstance(paths, Mapping):
        raise QueryError(f"{operator} requires a dict of paths and values, got {kind_of(paths)}")
    for path in paths:
        check_path(operator, path)
    return list(paths.items())


def _read(operator: str, path: str, argument: Any) -> _Change:
    read = _OPERATORS[operator].read
    if read is not None:
        try:
            argument = read(argument)
        except QueryError as error:
            raise QueryError.from_error(error, f"{operator} {path!r}: ") from None
    return _Change(operator, path, path.split("."), argument)


def _read_current_date(argument: tuple[Any, datetime]) -> datetime:
    value, now = argument
    if value is True or value in ({"$type": "date"}, {"$type": "timestamp"}):
        return now
    raise QueryError(f"expected True or {{'$type': 'date'}}, got {value!r:.80}")


_OPERATORS = {
    "$set": _Operator(None, values.set_value),
    "$unset": _Operator(None, values.unset),
    "$inc": _Operator(values.read_number, values.increment),
    "$mul": _Operator(values.read_number, values.multiply),
    "$min": _Operator(None, values.set_if_less),
    "$max": _Operator(None, values.set_if_greater),
    "$rename": _Operator(None, values.rename),
    "$setOnInsert": _Operator(None, values.set_value, on_insert=True),
    "$push": _Operator(lists.read_push, lists.push),
    "$addToSet": _Operator(lists.read_add_to_set, lists.add_to_set),
    "$pull": _Operator(lists.read_pull, lists.pull),
    "$pullAll": _Operator(lists.read_pull_all, lists.pull),
    "$pop": _Operator(lists.read_pop, lists.pop),
    "$bit": _Operator(values.read_bits, values.change_bits),
    "$currentDate": _Operator(_read_current_date, values.set_value),
}
UPDATE_OPERATORS = tuple(_OPERATORS)
