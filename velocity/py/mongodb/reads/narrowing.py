"""Queries that match at least what a condition does, where MongoDB has no exact equivalent.

All paths are stored paths. An empty query means that nothing is known.
"""

from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Any

from velocity.py.mongodb.layout import Stored, encode_name, encode_value

LENGTH_MAX = 32  # of the bytes that are compared, unless a bound is longer
BOUND_MAX = 64  # bytes
LEAVES_MAX = 16  # scalars of an object or a list that are compared
DEPTH_MAX = 8  # levels in which they are sought


def bytes_between(path: str, low: bytes | None, high: bytes | None) -> Stored:
    """MongoDB orders bytes by their length first, so each length has a range of its own."""
    longest = min(max(LENGTH_MAX, len(low or b""), len(high or b"")), BOUND_MAX)
    ranges = [{"$gte": bytes(longest + 1)}]
    for length in range(longest + 1):
        first = (low or b"")[:length].ljust(length, b"\0")
        last = b"\xff" * length if high is None else high[:length].ljust(length, b"\0")
        ranges.append({"$gte": first, "$lte": last})
        if low is not None and high is not None:  # in a list, each can match another length
            ranges.append({"$gte": bytes(length), "$lt": bytes(length)})
    return {"$or": [{path: each} for each in ranges]}


def equal_to(path: str, value: Any) -> Stored:
    """Compare the scalars in a value, whatever the order of the fields of its objects."""
    leaves = list(islice(_leaves(path, value, DEPTH_MAX), LEAVES_MAX))
    if not leaves:
        return {}
    if isinstance(value, (list, tuple)):  # it may be an element, which a path does not enter
        return {"$or": [{"$and": leaves}, {path: {"$elemMatch": {"$type": "array"}}}]}
    return {"$and": leaves}


def _leaves(path: str, value: Any, depth: int) -> Iterator[Stored]:
    if type(value) in (str, int, float, bool, bytes):
        yield {path: {"$eq": encode_value(value)}}
    elif depth and isinstance(value, Mapping):
        for name, each in value.items():
            yield from _leaves(f"{path}.{encode_name(name)}", each, depth - 1)
    elif depth and isinstance(value, (list, tuple)):
        for each in value:
            if not isinstance(each, (list, tuple)):
                yield from _leaves(path, each, depth - 1)


def with_null_at_position(path: str, operators: Stored) -> Stored:
    """Add the lists in which our engine finds a missing value, but MongoDB or its index may not."""
    branches, names = [{path: operators}], path.split(".")
    for at in range(1, len(names)):
        if names[at].isdigit():
            is_last = at == len(names) - 1
            lists: Stored = {"$elemMatch": {"$type": "object"}} if is_last else {"$type": "array"}
            branches.append({".".join(names[:at]): lists})
    return {"$or": branches}
