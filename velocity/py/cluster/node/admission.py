"""Checks memory and disk space before a write is proposed: every node must apply what is committed.

A `size` is the bytes that a write adds to memory. On disk it needs them in the Raft log and in the
replica, and also the `extra` bytes that its entry does not show (sizes.py).
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import MemoryLimitError
from velocity.py.api.methods import METHODS
from velocity.py.cluster.node import sizes
from velocity.py.cluster.node.disk import COPIES
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.node.space import Tier, no_space
from velocity.py.cluster.state.chunks import only_deletes
from velocity.py.cluster.state.closed import operations_of
from velocity.py.config.values import shown
from velocity.py.wire.values import encoded

SMALL_RESULT = 80  # bytes
SMALL_REMOVAL = 16 << 10  # bytes on disk; such a delete is never refused
KEPT_GROWTH = 256  # bytes that a job gains if it is kept, besides a large result
MERGE_COPIES = COPIES + 1  # for its clock records, or its chunks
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


def admit(node: Node, size: int, extra: int = 0) -> None:
    """Raise MemoryLimitError or StorageError unless a write fits, which must be proposed next.

    This may wait for the other nodes, and for compaction.
    """
    with admitted(node, size, extra):
        pass


def admitted(
    node: Node, size: int, extra: int = 0, adds: bool = True
) -> AbstractContextManager[None]:
    """Like `admit`, but keep the disk space reserved while the block proposes the write.

    Unless it `adds` data, the write needs no memory, and may use most of the disk's reserve.
    """
    if adds:
        _check_memory(node, size)
    return reserved(node, COPIES * size + extra, _tier(adds))


@contextmanager
def reserved(node: Node, size: int, tier: Tier) -> Iterator[None]:
    """Reserve `size` bytes on the disks of all nodes for the block. Raises StorageError."""
    if _needs_no_reservation(node, size, tier):
        yield
        return
    node.check_serving()  # a node that has stopped has no current reports
    reservation = node.space.reserve(size, tier)
    try:
        yield
    finally:
        node.space.release(reservation)


def admitted_merge(node: Node, call: bytes) -> AbstractContextManager[None]:
    """Like `admitted`, for the eventual writes that this node has stored."""
    size = MERGE_COPIES * len(call)
    adds = node.space.has_room(size, Tier.HEADROOM) or not only_deletes(call)
    return reserved(node, size, Tier.HEADROOM if adds else Tier.REMOVAL)


def admit_at_once(node: Node, size: int, extra: int = 0, adds: bool = True) -> bool:
    """Like `admitted`, but return False where that would wait or raise StorageError."""
    if adds:
        _check_memory(node, size)
    return _needs_no_reservation(node, COPIES * size + extra, _tier(adds))


def admit_load(node: Node, documents: Sequence[Document]) -> None:
    """Raise StorageError unless a load fits an eventual collection. The core cannot tell it from
    the writes of other nodes."""
    size = sum(sizes.RECORD + sizes.stored_size(each) for each in documents)
    with reserved(node, size, Tier.GROWTH):
        pass


def admit_kept(node: Node, count: int) -> None:
    """Raise StorageError if so many finished jobs cannot be kept. No other event of a job grows the
    database for good, so those are never refused."""
    with reserved(node, count * KEPT_GROWTH, Tier.KEPT_JOBS):
        pass


def admit_jobs(node: Node, jobs: Sequence[Sequence[Any]]) -> None:
    """Raise StorageError if a full cluster could not claim one of these jobs, which copies it."""
    for job in jobs:
        if not sizes.is_claimable(node, size := len(encoded({"job": job}))):
            raise no_space(
                f"a job must be at most half of the reserve of {shown(node.space.least_reserve)}, "
                f"got {shown(size)}",
                "Store its data in a collection, or enlarge the volumes",
            )


def fits_headroom(node: Node, size: int) -> bool:
    """Whether an optional part of a job's change fits. Never waits."""
    try:
        with headroom():
            _check_memory(node, min(size, node.replica.max_memory or 0))
    except MemoryLimitError:
        return False
    return node.space.has_room(COPIES * size, Tier.HEADROOM)


def _needs_no_reservation(node: Node, size: int, tier: Tier) -> bool:
    return (tier is Tier.REMOVAL and size <= SMALL_REMOVAL) or node.space.spend(size, tier)


def _tier(adds: bool) -> Tier:
    if not adds:
        return Tier.REMOVAL
    return Tier.HEADROOM if _has_headroom.get() else Tier.GROWTH


def _check_memory(node: Node, size: int) -> None:
    """Raise MemoryLimitError unless `size` bytes fit besides this node's pending writes."""
    if node.replica.max_memory is not None:
        pending = sum(len(call.payload) for call in node.writes.calls())
        node.replica.check_memory(size + pending, _has_headroom.get())
