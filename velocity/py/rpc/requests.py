"""Turns a collection's call into its request and the decoder of its result, for threads and tasks.

The converters have the names and parameters of their methods, which a TypeError then reports.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from velocity._core.engine import QueryResult
from velocity._core.limits import checked, remaining
from velocity.py.api.collection import REQUIRED, Collection
from velocity.py.api.methods import METHODS, Access, Method, method_names
from velocity.py.api.writes.bulk import with_id
from velocity.py.api.writes.revisions import EXPECTED_REVISION
from velocity.py.language.arguments import has_operators
from velocity.py.records.results import CASRequest
from velocity.py.records.staleness import stale

if TYPE_CHECKING:
    from velocity.py.rpc.backend import RpcCollection

Arguments = tuple[tuple[Any, ...], dict[str, Any]]
Decoder = Callable[[Any], Any] | None
FastRequest = tuple[str, tuple[Any, ...], dict[str, Any]]  # for DocumentCalls.request
Request = tuple[Method, tuple[Any, ...], dict[str, Any], FastRequest | None, Decoder]
_Rewritten = tuple[str, tuple[Any, ...], dict[str, Any], Decoder]

EDIT = "edit"  # the fast path's name for an update with operators
READS = method_names(fast_path=True, access=Access.READ)
WRITES = method_names(fast_path=True, access=Access.WRITE)
BY_ONE_ID = method_names(fast_path=True, by_id="one")


def request_for(
    collection: RpcCollection, method: Method, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Request:
    """Return the method and arguments to send, their form for the fast path, and the decoder.

    If there is such a form, it is sent instead, unless the server declines it as an EDIT.
    """
    name, fast, decode = method.name, None, None
    if name in _REWRITTEN:
        name, args, kwargs, decode = _REWRITTEN[name](collection, *args, **kwargs)
        method = METHODS[name]
    if name in _CONVERTED:
        if name == "compare_and_swap" and kwargs.get(EXPECTED_REVISION, ...) is None:
            kwargs = {key: each for key, each in kwargs.items() if key != EXPECTED_REVISION}
        fast = _CONVERTED[name](*args, **kwargs)
        if fast is not None and fast[0] == EDIT and not collection._documents.edits:
            fast = None
    elif method.fast_path and kwargs.get("consistency") is None:
        if not method.bounded or remaining() is None:  # the fast path carries no timeout
            fast = name, args, kwargs and _without_unset(kwargs)
    return method, args, kwargs, fast, decode


def with_lists(args: Sequence[Any], kwargs: Mapping[str, Any]) -> Arguments:
    """Read the iterators among the arguments into lists, within the limits of the call."""

    def listed(argument: Any) -> Any:
        return list(checked(argument)) if isinstance(argument, Iterator) else argument

    return tuple(map(listed, args)), {name: listed(each) for name, each in kwargs.items()}


def _without_unset(kwargs: dict[str, Any]) -> dict[str, Any]:
    unset = {name for name in ("consistency", "ttl") if kwargs.get(name) is None}
    return {name: value for name, value in kwargs.items() if name not in unset}


def add(_: Collection, /, fields: Any, *, ttl: Any = None, consistency: Any = None) -> _Rewritten:
    id, fields = with_id(fields)
    return "insert", (id, fields), {"ttl": ttl, "consistency": consistency}, lambda _: id


def get(_: Collection, /, id: Any, default: Any = None, *, consistency: Any = None) -> _Rewritten:
    """The default may be any object, so it is not sent."""
    decode = None if default is None else lambda found: default if found is None else found
    return "get", (id,), {} if consistency is None else {"consistency": consistency}, decode


def pop(collection: Collection, /, id: Any, default: Any = REQUIRED) -> _Rewritten:
    def decode(found: Any) -> Any:
        if found is None and default is REQUIRED:
            raise collection._not_found(id)
        return default if found is None else found

    return "pop", (id, None), {}, decode


class _CountAt:
    """Counts the `total` of a result at the consistency level of its query."""

    def __init__(self, collection: Collection, consistency: Any) -> None:
        self._collection, self._consistency = collection, consistency

    def count(self, filter: Any) -> int:
        return self._collection.count(filter, consistency=self._consistency)


def find(
    collection: Collection,
    /,
    filter: Any = None,
    sort: Any = None,
    limit: Any = None,
    offset: Any = 0,
    fields: Any = None,
    *,
    consistency: Any = None,
) -> _Rewritten:
    def decode(found: QueryResult) -> Any:
        if not found.has_more:
            return found
        # `total` is counted on first use, by another call.
        counter: Any = collection if consistency is None else _CountAt(collection, consistency)
        return stale(found.staleness, QueryResult(found.documents, True, None, counter, filter))

    options = {} if consistency is None else {"consistency": consistency}
    return "find", (filter, sort, limit, offset, fields), options, decode


def search(_: Collection, /, text: Any, fields: Any = None, limit: Any = None) -> _Rewritten:
    """Not every server of this protocol takes a missing limit, or None, to mean all hits."""
    return "search", (text, fields, sys.maxsize if limit is None else limit), {}, None


def method_arguments(name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Arguments:
    """Undo the conversion for the fast path, whose `update` takes the time to live by position."""
    if name != "update":
        return args, kwargs
    return args[:2], {} if args[2] is None else {"ttl": args[2]}


def update(
    id: Any, fields: Any, *, ttl: Any = None, array_filters: Any = None, consistency: Any = None
) -> FastRequest | None:
    if array_filters is not None or consistency is not None:
        return None
    computed = isinstance(fields, (list, tuple)) or has_operators(fields)
    return EDIT if computed else "update", (id, fields, ttl), {}


def compare_and_swap(
    id: Any,
    expected: Any = None,
    value: Any = None,
    expected_version: Any = None,
    replace: Any = False,
    ttl: Any = None,
    consistency: Any = None,
    *,
    expected_revision: Any = None,
) -> FastRequest | None:
    wanted = (expected, value, expected_version, replace, ttl)
    if (
        isinstance(id, CASRequest)
        and wanted[:3] == (None, None, None)
        and expected_revision is None
    ):
        wanted = (id.expected, id.value, id.expected_version, id.replace, id.ttl)
        id, value, expected_revision = id.key, id.value, id.expected_revision
    if consistency is not None or (value is None and type(id) is not str):
        return None
    # A node batches only the calls without the argument.
    options = {} if expected_revision is None else {EXPECTED_REVISION: expected_revision}
    return "compare_and_swap", (id, *wanted), options


_REWRITTEN: dict[str, Callable[..., _Rewritten]] = {
    each.__name__: each for each in (add, find, get, pop, search)
}
_CONVERTED: dict[str, Callable[..., FastRequest | None]] = {
    "update": update,
    "compare_and_swap": compare_and_swap,
}
# The fast path takes the same arguments as these methods, except for `consistency`.
UNCHANGED = method_names(fast_path=True).difference(_CONVERTED)
