"""Rejects the unique indexes that would distinguish values which a filter treats as equal."""

from collections.abc import Iterable, Iterator, Mapping
from decimal import Decimal
from typing import Any

from velocity._core.errors import SchemaError
from velocity.py.api.typed.non_native import remedy
from velocity.py.language.arguments import BRANCHES
from velocity.py.schema.coercion import stored_value
from velocity.py.schema.places import Place

_SPELLINGS = Decimal("1.0"), Decimal("1.00")
_ON_PRESENCE = frozenset({"$exists", "$type"})


def check_unique_index(root: Place, fields: Iterable[str], where: Any) -> None:
    """Raise SchemaError for such an index. The arguments have stored names."""
    for path in (*fields, *_compared_paths(where)):
        place = root.at(path.removeprefix("-"))
        if any(map(_has_spellings, place.reachable)):
            raise SchemaError(
                f"a unique index cannot compare {path.removeprefix('-')!r:.80} by value, because "
                "Decimal values are stored as strings, in which 1.0 differs from 1.00. "
                + remedy(place, {Decimal}, "Round the field to a fixed scale in a validator")
            )


def _has_spellings(place: Place) -> bool:
    if Decimal not in place.classes:
        return False
    short, long = (stored_value(place, each, assigned=True) for each in _SPELLINGS)
    return isinstance(short, str) and short != long


def _compared_paths(where: Any) -> Iterator[str]:
    """Yield the paths whose values the filter of a partial index depends on."""
    for name, condition in where.items() if isinstance(where, Mapping) else ():
        if name in BRANCHES:
            for each in condition:
                yield from _compared_paths(each)
        elif not isinstance(condition, Mapping):
            yield from [] if condition is None else [name]
        elif any(each is not None for key, each in condition.items() if key not in _ON_PRESENCE):
            yield name
