"""Wait primitives for threads and tasks."""

from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Any, Final, final

def steady_clock() -> float:
    """Return seconds on a monotonic clock that keeps running while the machine is suspended."""

@final
class Wait:
    """An auto-reset event for one waiting thread. `gone` means that no thread is waiting any
    more.
    """
    def __new__(cls, gone: bool = False) -> Wait: ...
    @property
    def gone(self) -> bool: ...
    def wait(self, timeout: float) -> bool:
        """Block until the wait ends or `timeout` seconds pass (negative: no limit). Return whether
        it ended.
        """
    def end(self) -> None:
        """End the wait. Thread-safe, and may be called repeatedly."""

@final
class WakeQueue:
    """Threads to wake, each of which wakes the next. `ended` is called when all are awake."""
    def __new__(cls, ended: Callable[[], object]) -> WakeQueue: ...
    def __len__(self) -> int:
        """Return the number of threads not yet woken."""
    def should_delay(self, waiting: int, in_flight: bool) -> bool:
        """Return whether to delay a batch, because the queued threads may call again at once.

        `waiting` is the number of calls in the batch, and `in_flight` whether another batch is
        running. If none is, about half of the callers go first, so that one always is and no call
        waits needlessly.
        """
    def wake(self, waits: Iterable[Wait]) -> None: ...
    def wake_next(self) -> None:
        """Wake the next thread."""
    def wait(self, wait: Wait, timeout: float) -> bool:
        """Like Wait.wait, but a woken thread wakes the next one."""

@final
class TaskWait:
    """A wait that another thread ends and that one asyncio task awaits, once."""
    def __new__(cls, loop: Any) -> TaskWait: ...
    @property
    def loop(self) -> Any: ...
    def __await__(self) -> Generator[Any]: ...

def wake_tasks(loop: Any, waits: list[TaskWait]) -> None:
    """End waits of one event loop, whose tasks then resume in one iteration. Thread-safe."""

def resume_tasks(waits: Iterator[TaskWait]) -> None:
    """End the waits of an iterator, and run their tasks at once. Call it in a loop's callback."""

@final
class PipelinedRequest:
    """A request to a server. Once `waiter` has ended, it has either a reply or a failure."""

    id: Final[int]  # once it is in flight
    end: Final[int]  # the offset after its last byte, in all that the connection sends
    waiter: Final[Any]  # a TaskWait, or a Wait without a loop
    kind: int  # of the request, and then of the reply
    reply: bytes | None  # its payload
    failure: Any

class RequestQueue:
    """The part of Pipeline (py/client/pipeline.py) that runs for every request."""

    loop: Final[Any]
    queued: Final[deque[PipelinedRequest]]
    in_flight: dict[int, PipelinedRequest]
    taken: Final[int]  # bytes that `take_frames` has returned
    stopping: bool
    _flush_due: bool
    def __init__(self, loop: Any, next_id: Callable[[], int]) -> None: ...
    @property
    def busy(self) -> bool: ...
    def begin(self, kind: int, payload: bytes) -> PipelinedRequest:
        """Queue a request that fits in one frame. The caller must wait for its `waiter` next."""
    def take_frames(self) -> bytes:
        """Put the queued requests in flight, unless `stopping` is set, and return their frames."""
    def _take_results(self, received: bytes, answered: list[Any]) -> bytes: ...

class PendingRequest:
    """A request of a thread, a task or a client to a node, and its reply.

    Attributes:
        payload: The bytes of a write, the document that a read concerns, or a number of acks.
        origin: The connection or event loop of origin. None if a thread waits on `request` and
            checks the deadline itself.
        request: The request id on that connection, or the TaskWait.
        deadline: A time on steady_clock.
    """

    payload: Final[Any]
    origin: Final[Any]
    request: Final[Any]
    deadline: Final[float]
    answered: Final[bool]
    reply: Final[Any]
    def __init__(self, payload: Any, origin: Any, request: Any, deadline: float = ...) -> None: ...

def take_calls(waiting: deque[PendingRequest], size_max: int) -> list[PendingRequest]:
    """Pop calls from the front of a deque while their total size stays below `size_max`. Pops at
    least one.
    """

def answer_calls(
    calls: Iterable[PendingRequest], replies: Iterable[Any]
) -> dict[Any, list[PendingRequest]]:
    """Set the reply of each call that has none, and return those calls grouped by origin."""
