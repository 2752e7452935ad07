"""Threads and tasks that wait for what others do."""

from collections import deque
from collections.abc import Callable, Generator, Iterable
from typing import Any, Final, final

def steady_clock() -> float:
    """Seconds by a clock that nobody can set, and that goes on while the machine sleeps."""

@final
class Wait:
    """For what another thread does. gone: no thread waits for it any more."""
    def __new__(cls, gone: bool = False) -> Wait: ...
    @property
    def gone(self) -> bool: ...
    def wait(self, timeout: float) -> bool:
        """Return when it has ended, or after seconds; whether it has. Below 0: no limit."""
    def end(self) -> None:
        """Any thread, more than once."""

@final
class WakeQueue:
    """Threads whose waits have ended. Each wakes the next one. ended: called when all are awake."""
    def __new__(cls, ended: Callable[[], object]) -> WakeQueue: ...
    def __len__(self) -> int:
        """How many are still to be woken."""
    def holds_back(self, waiting: int, underway: bool) -> bool:
        """Whether calls that wait should wait for more, which those in the line may make."""
    def wake(self, waits: Iterable[Wait]) -> None: ...
    def wake_next(self) -> None:
        """Wake the next one."""
    def wait(self, wait: Wait, timeout: float) -> bool:
        """As Wait.wait. Who was woken wakes the next one."""

@final
class TaskWait:
    """For what another thread does. One task of the event loop awaits it, once."""
    def __new__(cls, loop: Any) -> TaskWait: ...
    @property
    def loop(self) -> Any: ...
    def __await__(self) -> Generator[Any]: ...

def wake_tasks(loop: Any, waits: list[TaskWait]) -> None:
    """End waits of one event loop. Their tasks go on in one turn of it. Any thread."""

class Call:
    """What a thread, a task or a client has asked of a node, until it has its reply.

    what: the bytes of a write, the document that a read is about, or a count of copies.
    place: the connection or the event loop that it came by; request is then its number or its
    TaskWait. None: a thread waits on `request`, and looks at the time itself.
    until: by steady_clock.
    """

    what: Final[Any]
    place: Final[Any]
    request: Final[Any]
    until: Final[float]
    answered: Final[bool]
    reply: Final[Any]
    def __init__(self, what: Any, place: Any, request: Any, until: float = ...) -> None: ...

def take_calls(waiting: deque[Call], most: int) -> list[Call]:
    """Calls from the front of a deque, until their bytes would be so many; one at least."""

def answer_calls(calls: Iterable[Call], replies: Iterable[Any]) -> dict[Any, list[Call]]:
    """Give each call its reply, unless it has one. Returns those that had none, by their places."""
