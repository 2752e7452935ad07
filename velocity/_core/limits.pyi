"""The limits of the running call: a timeout, cancellation and a memory budget.

They apply to the thread, task or greenlet that entered them. In a container, every call is also
bounded by the memory that is left (base/pressure.h). With neither, the checks do nothing.

No call may keep the GIL for long, since a cluster node runs Raft in Python. The loops here offer it
to other threads, and `release` and `LongList` do so while they free a large structure.
"""

from collections.abc import Callable, Iterable
from datetime import timedelta
from typing import Any, final

from velocity._core.errors import QueryTimeoutError

@final
class Limits:
    """A context manager that bounds the work within it. The timeout starts at its creation.

    Args:
        timeout: Seconds, or None for no deadline. Raises QueryError unless it is positive.
        memory: Bytes for each sort, group table or result, or None for no budget.
        remedy: The last sentence of the timeout's message.
        nested: Whether the limits that enclose these apply as well.
    """

    def __new__(
        cls,
        timeout: float | timedelta | None = None,
        *,
        memory: int | None = None,
        remedy: str | None = None,
        nested: bool = True,
    ) -> Limits: ...
    def __enter__(self) -> Limits: ...
    def __exit__(self, kind: object, error: object, trace: object) -> None: ...
    def run[T](self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> T:
        """Check the limits, and call the function within them."""
    def cancel(self) -> None:
        """Stop the work at its next check. Thread-safe, and may precede the work."""
    @property
    def cancelled(self) -> bool: ...

@final
class on_cancel:
    """Encloses a wait, which `callback` ends. It may run on any thread, and more than once."""

    def __new__(cls, callback: Callable[[], object]) -> on_cancel: ...
    def __enter__(self) -> None: ...
    def __exit__(self, kind: object, error: object, trace: object) -> None: ...

@final
class Meter:
    """Estimates the size of one growing structure, and raises MemoryLimitError at the budget."""

    @property
    def active(self) -> bool:
        """Whether there is a budget. Otherwise `add` is only a check of `Growth`."""
    def add(self, value: object) -> None: ...

@final
class Growth:
    """Watches the container's memory during a loop that does not know how much is kept."""

    def check(self) -> None:
        """Raise MemoryLimitError if the loop has taken most of what was left."""

@final
class LongList[T](list[T]):
    """A list for intermediate results, which frees its items with `release` when it is freed."""

@final
class Releaser:
    """An attribute that empties its owner's containers with `release` when the owner is freed."""

    def __new__(cls, *containers: list[Any] | dict[Any, Any]) -> Releaser: ...

@final
class FullCollectionDelay:
    """A reentrant context manager that postpones the garbage collector's full passes while the heap
    is large and a long loop has run in the last ten seconds, for at most five minutes at a time.
    """

    def __enter__(self) -> None: ...
    def __exit__(self, kind: object, error: object, trace: object) -> None: ...

def release(container: list[Any] | dict[Any, Any] | set[Any]) -> None:
    """Empty a container, and free in steps what only it refers to, at any depth."""

def is_limited() -> bool:
    """Return whether the running call has limits."""

def is_bounded() -> bool:
    """Return whether the running call has limits, or the process is in a container."""

def size_of(value: object) -> int:
    """Return the bytes that a `Meter` counts for a value, also if there is no budget."""

def fill[T](kept: list[T], items: Iterable[T], memory: float) -> bool:
    """Append items until they exceed `memory`, which is below the budget or else infinite. Return
    whether all of them fit.
    """

def budget() -> float:
    """Return the bytes that one structure of the running call may have, or infinity."""

def is_cancelled() -> bool:
    """Return whether the running call was cancelled."""

def within[T](
    timeout: float | timedelta | None, function: Callable[..., T], /, *args: Any, **kwargs: Any
) -> T:
    """Call a function with a timeout, unless that is None."""

def remaining() -> float | None:
    """Return the seconds until the deadline, always positive, or None if there is none."""

def timeout_error() -> QueryTimeoutError:
    """Return the error for a deadline that another system has enforced."""

def check() -> None:
    """Run signal handlers. Raise QueryTimeoutError if the call is cancelled or has timed out."""

def hold(size: int) -> None:
    """Raise MemoryLimitError if one structure may not have this many bytes."""

def expect(size: int) -> None:
    """Raise MemoryLimitError if the container has no room for an allocation of this many bytes."""

def cgroup_used(group: bytes) -> int | None:
    """Return the bytes of a cgroup that the kernel cannot discard, or None if that is unknown."""

def unlimited(*, must_complete: bool = False) -> Limits:
    """Return a context manager that suspends the limits, for steps that a timeout must not stop.

    With `must_complete`, the container's memory does not stop them either.
    """

def checked[T](items: Iterable[T]) -> Iterable[T]:
    """Check the limits and a `Growth` at each item, and let other threads run.

    Without limits or a `FullCollectionDelay`, return `items` itself.
    """

def held[T](items: Iterable[T]) -> Iterable[T]:
    """Like `checked`, for items that the caller keeps: they also count against the budget."""

def held_list[T](items: Iterable[T]) -> list[T]:
    """Return `list(held(items))`. After an error, `release` frees the items so far."""

def checked_copy[T](items: Iterable[T]) -> list[T]:
    """Return the items as a new list. Raise MemoryLimitError if it does not fit the container."""
