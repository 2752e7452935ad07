"""Converts operands as the schema converts writes, and rejects those that cannot match.

The core finds the doubtful operands of a filter (bindings/query/operands.pxi). Their kinds are:

- "aware" and "naive": a datetime with a time zone, and a date or a datetime without one.
- "float" and "inexact": a float that differs from the decimal with its digits. Only the first is in
  a place where a schema converts it.
- "text": a string that a schema may convert.
"""

from collections.abc import Mapping
from datetime import UTC, date, datetime
from decimal import Decimal
from math import isfinite
from typing import Any, NamedTuple

from velocity._core.errors import QueryError, SchemaError
from velocity._core.usage import unchecked
from velocity.py.api.checks.sampling import (
    INCONCLUSIVE,
    Finding,
    sampled_values,
    sampler_of,
    sampling_level,
)
from velocity.py.api.collection import Collection
from velocity.py.language.arguments import BRANCHES
from velocity.py.language.id_field import DEPTH_MAX
from velocity.py.schema.definition import Field
from velocity.py.schema.field_type import FieldType

Operands = set[tuple[str, str]]  # paths and kinds


class _Mismatch(NamedTuple):
    missed: str  # the kind of values that an operand cannot match
    own: Mapping[str, Any]  # the condition for values of the operand's kind
    problem: str


_FLOAT = _Mismatch(
    "decimal",
    {"$type": "double"},
    "must be a Decimal, got a float. The field has decimals, and the float 19.99 differs from "
    "Decimal('19.99')",
)
_MISMATCHES = {
    "aware": _Mismatch(
        "naive",
        {"$gte": datetime.min.replace(tzinfo=UTC)},
        "must be a date or a datetime without a time zone, as the field's values are, got a "
        "datetime with one. Use replace(tzinfo=None) on the local time",
    ),
    "naive": _Mismatch(
        "aware",
        {"$gte": date.min},
        "must be a datetime with a time zone, as the field's values are, got a date or a datetime "
        "without one. Set its tzinfo, such as timezone.utc",
    ),
    "float": _FLOAT,
    "inexact": _FLOAT,
}
_COMPARISONS = frozenset(
    {"$eq", "$ne", "$gt", "$gte", "$lt", "$lte", "$in", "$nin", "$all", "$not"}
)


def checked_operands(
    collection: Collection, filter: Any, operands: Operands, may_wait: bool
) -> Any:
    """Return a filter with its conversions. `may_wait` is as for `Sampler.review`."""
    sampler = sampler_of(collection)
    # A filter with both kinds of time for a path expects either.
    checks = [
        (_examine, path, kind)
        for path, kind in operands - sampler.passed
        if kind not in _MISMATCHES or (path, _MISMATCHES[kind].missed) not in operands
    ]
    findings = unchecked(sampler.review, collection, checks, may_wait)
    sampler.passed.update(check[1:] for check in checks if check in sampler.passed)
    fields = {each.name: each for each in findings if type(each) is Field}
    return _converted_filter(filter, fields, 0) if fields else filter


def _examine(collection: Collection, path: str, kind: str) -> Finding:
    if kind in ("text", "float") and (schema := collection.schema) and path in schema:
        field = schema[path]
        if field.type._converts_text if kind == "text" else field.type is FieldType.DECIMAL:
            return field
    if kind not in _MISMATCHES:
        return None
    if not (values := sampled_values(collection, path)):
        return INCONCLUSIVE
    missed, own, problem = _MISMATCHES[kind]
    if missed not in map(_kind_of, values) or _has_match(collection, {path: own}):
        return None
    return QueryError(f"an operand of {path!r:.80} in {collection.name!r} {problem}")


def _has_match(collection: Collection, filter: Mapping[str, Any]) -> bool:
    """It may scan, but only for a field that has both kinds, or before an error."""
    level = sampling_level(collection)
    return collection.find_one(filter, fields=["_id"], consistency=level) is not None


def _kind_of(value: object) -> str | None:
    if isinstance(value, date):
        return "aware" if isinstance(value, datetime) and value.tzinfo else "naive"
    return "decimal" if isinstance(value, Decimal) else None


def _converted_filter(filter: Any, fields: Mapping[str, Field], depth: int) -> Any:
    """An invalid filter is left for its compiler to reject."""
    if not isinstance(filter, Mapping) or depth > DEPTH_MAX:
        return filter
    made = dict(filter)
    for name, condition in filter.items():
        if name in fields:
            made[name] = _converted(condition, fields[name], depth)
        elif name in BRANCHES and isinstance(condition, (list, tuple)):
            made[name] = [_converted_filter(each, fields, depth + 1) for each in condition]
    return made


def _converted(operand: Any, field: Field, depth: int) -> Any:
    if depth > DEPTH_MAX:
        return operand
    if isinstance(operand, Mapping):
        return {
            name: _converted(each, field, depth + 1) if name in _COMPARISONS else each
            for name, each in operand.items()
        }
    if isinstance(operand, (list, tuple, set, frozenset)):
        return [_converted(each, field, depth + 1) for each in operand]
    is_number = isinstance(operand, float) and isfinite(operand)
    if not isinstance(operand, str) and not (is_number and field.type is FieldType.DECIMAL):
        return operand
    try:
        return field._stored(operand)
    except SchemaError as error:
        raise QueryError(f"invalid operand {operand!r:.80}: {error}") from None
