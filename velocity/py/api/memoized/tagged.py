"""The stored form of built-in values that a document would change, such as tuples and sets.

Each container becomes a list that begins with a tag. Tags are stored data, and select from a fixed
table, so a stored value cannot name any other class.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from datetime import date, datetime, timedelta, timezone, tzinfo
from decimal import Decimal
from itertools import chain
from typing import Any
from zoneinfo import ZoneInfo

from velocity.py.api.memoized.fidelity import SIMPLE, UnstorableError

_SCALARS = SIMPLE | {float, Decimal, date}
_MICROSECOND = timedelta(microseconds=1)


def _dict(items: list[Any]) -> dict[Any, Any]:
    return dict(zip(items[::2], items[1::2], strict=True))


def _datetime(items: list[Any]) -> datetime:
    clock, fold, zone = items
    return datetime.fromisoformat(clock).replace(tzinfo=zone, fold=fold)


_READERS: dict[str, Callable[[list[Any]], Any]] = {
    "list": list,
    "tuple": tuple,
    "set": set,
    "frozenset": frozenset,
    "dict": _dict,
    "Counter": lambda items: Counter(_dict(items)),
    "datetime": _datetime,
    "ZoneInfo": lambda items: ZoneInfo(*items),
    "timezone": lambda items: timezone(items[0] * _MICROSECOND, *items[1:]),
}


def tagged(value: Any) -> Any:
    """Raises UnstorableError if the value contains a type without a tag."""
    kind = type(value)
    if kind in _SCALARS:
        return value
    if kind in (list, tuple, set, frozenset):
        return _node(kind, value)
    if kind in (dict, Counter):
        return _node(kind, chain.from_iterable(value.items()))
    if kind is datetime:
        clock = value.replace(tzinfo=None).isoformat()
        return ["datetime", clock, value.fold, tagged(value.tzinfo)]
    if kind is ZoneInfo and value.key is not None:
        return ["ZoneInfo", value.key]
    if isinstance(value, tzinfo) and (offset := value.utcoffset(None)) is not None:
        name = value.tzname(None)
        is_named = kind is timezone and name != timezone(offset).tzname(None)
        return ["timezone", offset // _MICROSECOND, *([name] if is_named else [])]
    raise UnstorableError(kind)


def _node(kind: type, items: Iterable[Any]) -> list[Any]:
    return [kind.__name__, *map(tagged, items)]


def untagged(node: Any) -> Any:
    if type(node) is not list:
        return node
    items = [untagged(each) if type(each) is list else each for each in node[1:]]
    return _READERS[node[0]](items)
