"""Carries NonNativeOperations in a call, as a field with the names of their collections."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from velocity._core.errors import QueryError
from velocity.py.records.operation import BatchOperation, NonNativeOperation, as_non_native

NON_NATIVE = "legacy"  # the name of the field in the protocol


def non_native_field(args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the field for the arguments of `batch` or `transact`, if they need it."""
    lists = (each for each in (*args, *kwargs.values()) if type(each) is list)
    names = {op.collection for each in lists for op in each if type(op) is NonNativeOperation}
    return {NON_NATIVE: sorted(names)} if names else {}


def mark_non_native(names: object, args: list[Any], kwargs: dict[str, Any]) -> None:
    """Replace the operations on these collections, in the decoded arguments of a call."""
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise QueryError(f"malformed request: {NON_NATIVE} must be a list of collection names")
    known = set(names)

    def is_named(op: Any) -> bool:
        return type(op) is BatchOperation and type(op.collection) is str and op.collection in known

    def marked(items: Any) -> Any:
        if not isinstance(items, Iterable) or not any(map(is_named, items)):
            return items
        return [as_non_native(op) if is_named(op) else op for op in items]

    args[:] = map(marked, args)
    kwargs.update({name: marked(each) for name, each in kwargs.items()})
