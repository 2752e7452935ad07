"""Enforces max_memory before a write is proposed: every node must apply what is committed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from velocity.py.api.methods import METHODS
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.state.closed import operations_of
from velocity.py.wire.values import encoded

SMALL_RESULT = 80  # bytes
_has_headroom = ContextVar("has_headroom", default=False)


@contextmanager
def headroom() -> Iterator[None]:
    """Admit the writes of this block into the headroom for jobs and locks (write/headroom.h)."""
    token = _has_headroom.set(True)
    try:
        yield
    finally:
        _has_headroom.reset(token)


def result_size(fields: Mapping[str, Any] | None) -> int:
    """Return the bytes that the completion of a job needs. Small results need none."""
    size = len(encoded({"fields": fields})) if fields else 0
    return size if size > SMALL_RESULT else 0


def adds_data(method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bool:
    """Whether a call may need more memory. `method` is its name in the method table."""
    if method == "commit":
        return any(result_size(op[3]) if op[0] == "done" else op[3] is not None for op in args[0])
    if METHODS[method].takes_operations:
        return any(each.fields is not None for each in operations_of(args, kwargs))
    return not METHODS[method].removes


def admit(node: Node, size: int) -> None:
    """Raise MemoryLimitError unless `size` bytes fit besides this node's pending writes."""
    if node.replica.max_memory is not None:
        pending = sum(len(call.payload) for call in node.writes.calls())
        node.replica.check_memory(size + pending, _has_headroom.get())
