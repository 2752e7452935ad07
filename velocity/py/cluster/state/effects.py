"""The encoding of an evaluated call's operations in the Raft log.

From protocol version 3 on, similar operations form a *run*, which has a list for each field that
differs. The applying thread then executes Python code for each run, not for each document.
"""

from collections.abc import Callable, Iterable, Iterator
from itertools import chain, groupby, islice, repeat
from typing import Any

from velocity._core.codec import sized_join, sized_split
from velocity._core.errors import QueryError
from velocity.py.api.backend import Op
from velocity.py.api.collection import Collection
from velocity.py.wire.values import EncodeCall, decoded

RUN_MAX = 48  # operations; so many of the largest documents fit one message


def encode_ops(ops: Iterable[Op], encode: EncodeCall) -> bytes:
    """Encode conditions and writes, with an encoder of calls that have only arguments."""
    return sized_join(b"", [encode(each, {}) for each in _runs(ops)])


def _runs(ops: Iterable[Op]) -> Iterator[tuple[Any, ...]]:
    for (kind, ttl, *collection), similar in groupby(ops, _common_part):
        while run := list(islice(similar, RUN_MAX)):
            _, _, ids, fields, _, expected = zip(*run)
            yield kind, collection, [*ids], ttl, [*expected], [*fields]


def _common_part(op: Op) -> tuple[Any, ...]:
    return op[0], op[4], op[1].name, op[1]._number


def decode_ops(data: bytes, handle_of: Callable[[list[Any]], Collection]) -> Iterator[Op]:
    """Decode one run at a time, so that other threads can run in between."""

    def decode(item: bytes) -> Iterable[Op]:
        kind, collection, id, ttl, expected, fields = decoded(item)["args"]
        if type(id) is not list:
            return [(kind, handle_of(collection), id, fields, ttl, expected)]
        return zip(repeat(kind), repeat(handle_of(collection)), id, fields, repeat(ttl), expected)

    items = sized_split(data, 0)
    if items is None:
        raise QueryError("malformed request: the writes are truncated")
    return chain.from_iterable(map(decode, items))
