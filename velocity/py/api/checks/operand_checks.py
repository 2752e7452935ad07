"""The checks (sampling.py) for operands that cannot match the values of a native collection."""

from collections.abc import Iterable
from datetime import date, datetime
from decimal import Decimal

from velocity.py.api.checks.sampling import INCONCLUSIVE, Check, Finding, Sampler, sampled_values
from velocity.py.api.collection import Collection

# By the kind of an operand: the kind of values that it misses, and the warning.
_MISMATCHES = {
    "aware": (
        "naive",
        "dates or datetimes without a time zone, which never match a datetime with one. Use an "
        "operand without a time zone",
    ),
    "naive": (
        "aware",
        "datetimes with a time zone, which never match a date or a datetime without one. Use an "
        "operand with a time zone, such as timezone.utc",
    ),
    "inexact": (
        "decimal",
        "decimals, which are compared exactly: the float 19.99 differs from Decimal('19.99'). Use "
        "a Decimal operand",
    ),
}


def open_checks(sampler: Sampler, operands: Iterable[tuple[str, str]]) -> list[Check]:
    """Return the checks that have not passed, for the result of `doubtful_operands`."""
    return [check for each in operands if (check := (_other_kind, *each)) not in sampler.passed]


def _kind_of(value: object) -> str | None:
    if isinstance(value, date):
        return "aware" if isinstance(value, datetime) and value.tzinfo else "naive"
    return "decimal" if isinstance(value, Decimal) else None


def _other_kind(collection: Collection, path: str, kind: str) -> Finding:
    if not (values := sampled_values(collection, path)):
        return INCONCLUSIVE
    missed, text = _MISMATCHES[kind]
    if missed in map(_kind_of, values):
        return f"the field {path!r:.80} of {collection.name!r} has {text}"
    return None
