"""Decides whether the event loop may read the arguments of a call."""

from collections.abc import Iterable, Mapping
from typing import Any

ITEMS_MAX = 128  # items of one argument

_SCALARS = frozenset({str, int, float, bool, bytes, type(None)})


def are_small(arguments: Iterable[Any]) -> bool:
    """Return whether each argument has few items, and reading it consumes no iterator."""
    for each in arguments:
        kind = type(each)
        if kind is dict:
            if len(each) > ITEMS_MAX:
                return False
        elif kind in _SCALARS:
            pass
        elif isinstance(each, (list, tuple, set, frozenset, Mapping)):
            if len(each) > ITEMS_MAX or any(hasattr(item, "__next__") for item in each):
                return False
        elif isinstance(each, Iterable) and not isinstance(each, str):
            return False
    return True
