"""Converts the values of a call that names several collections, some of them with native types.

Such a call is encoded with native types. What `default` receives, and what a NumPy time becomes,
depends on the collection, so those values are converted first.
"""

import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from velocity._core.codec import message_encode
from velocity._core.document import Document
from velocity._core.errors import NotFoundError, SchemaError
from velocity._core.foreign import Default, plain
from velocity.py.api.backend import Backend
from velocity.py.api.collection import Collection
from velocity.py.api.methods import Method, method_names
from velocity.py.api.reads.pipeline_operands import plain_pipeline
from velocity.py.records.operation import BatchOperation, as_non_native
from velocity.py.records.results import Compare
from velocity.py.rpc.requests import Arguments
from velocity.py.values.native import has_native, is_decimal, is_naive
from velocity.py.wire.frames import MESSAGE_MAX
from velocity.py.wire.native_types import NATIVE_BIT, is_native_number

MIXED = method_names(commits=True).union(
    method_names(takes_operations=True), method_names(takes_pipeline=True)
)
_VALUES = "fields", "filter", "array_filters"  # of an operation or a condition


def is_mixed(method: Method, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bool:
    """Whether this call of a method in MIXED may name collections of both kinds."""
    if method.commits:
        for op in args[0]:  # faster than any()
            if op[1][1] & NATIVE_BIT:
                return True
        return False
    return method.name != "open_cursor" or "pipeline" in kwargs


def needs_conversion(
    backend: Backend, method: Method, args: Sequence[Any], kwargs: Mapping[str, Any]
) -> bool:
    """Whether `converted` could change a call of a method in MIXED. This never waits."""
    if backend.default is not None:
        return True
    if "numpy" not in sys.modules:
        return False
    values = args if method.commits else [*args, *kwargs.values()]
    if method.takes_operations:
        if not {list, tuple}.issuperset(map(type, values)):  # an iterator must not be consumed
            return True
        values = [
            [item.fields, item.filter, item.array_filters]
            if isinstance(item, BatchOperation)
            else item
            for items in values
            for item in items
        ]
    foreign: list[Any] = []
    message_encode({"": values}, foreign.append, MESSAGE_MAX, False)  # the fastest way to find them
    return any(map(_may_have_numpy_times, foreign))


def converted(
    backend: Backend,
    method: Method,
    collection: Collection | None,
    args: Sequence[Any],
    kwargs: Mapping[str, Any],
) -> Arguments:
    """Return the arguments with each value in the form of its collection."""
    convert: Callable[[Any], Any]
    if collection is not None:
        convert = partial(plain_pipeline, collection)
        named = {"pipeline": convert(kwargs["pipeline"])} if "pipeline" in kwargs else {}
        return (*map(convert, args[:1]), *args[1:]), {**kwargs, **named}
    convert = partial(_ops, backend.default) if method.commits else _Operations(backend).convert
    return tuple(map(convert, args)), {name: convert(each) for name, each in kwargs.items()}


def _ops(default: Default | None, ops: Iterable[Sequence[Any]]) -> list[list[Any]]:
    return [
        [kind, named, id, _plain(fields, default, is_native_number(named[1])), *rest]
        for kind, named, id, fields, *rest in ops
    ]


class _Operations:
    """Looks a collection up only if a value depends on it, because that may take a round trip."""

    def __init__(self, backend: Backend) -> None:
        self._backend, self._default = backend, backend.default
        self._looked_up: dict[str, bool] = {}

    def _is_native(self, name: str) -> bool:
        if name not in self._looked_up:
            self._looked_up[name] = _has_native_types(self._backend, name)
        return self._looked_up[name]

    def convert(self, items: Any) -> Any:
        """The call itself rejects anything but operations and conditions."""
        return list(map(self._item, items)) if _has_items(items) else items

    def _item(self, item: Any) -> Any:
        given = _attributes(item)
        if not isinstance(name := given.get("collection"), str):
            return item
        values = {key: self._value(name, given[key]) for key in _VALUES if key in given}
        if isinstance(item, BatchOperation) and self._looked_up.get(name) is False:
            item = as_non_native(item)
        return {**item, **values} if isinstance(item, Mapping) else replace(item, **values)

    def _value(self, name: str, value: Any) -> Any:
        default = None if self._default is None else partial(self._foreign, self._default, name)
        return _plain(value, default, _may_have_numpy_times(value) and self._is_native(name))

    def _foreign(self, default: Default, name: str, value: Any) -> Any:
        is_kept = (is_decimal(value) or is_naive(value)) and self._is_native(name)
        return value if is_kept else default(value)


def _has_items(argument: Any) -> bool:
    return isinstance(argument, Iterable) and not isinstance(argument, (str, bytes, Mapping))


def _attributes(item: Any) -> Mapping[str, Any]:
    if isinstance(item, (BatchOperation, Compare)):
        return vars(item)
    return item if isinstance(item, Mapping) else {}


def _may_have_numpy_times(value: Any) -> bool:
    made = _plain(value, None, True)
    return made is not value and has_native(made)


def _has_native_types(backend: Backend, name: str) -> bool:
    try:
        return backend.collection(name).native_types
    except NotFoundError, SchemaError:  # the call reports it
        return False


def _plain(value: Any, default: Default | None, native_types: bool) -> Any:
    given = value.fields if isinstance(value, Document) else value
    made = plain(given, default, native_types)
    return value if made is given else made
