"""Threads that wait for what others do."""

from collections.abc import Callable, Iterable
from typing import final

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
class Line:
    """Threads whose waits have ended. Each wakes the next one. ended: called when all are awake."""
    def __new__(cls, ended: Callable[[], object]) -> Line: ...
    def __len__(self) -> int:
        """How many are still to be woken."""
    def holds_back(self, waiting: int, underway: bool) -> bool:
        """Whether calls that wait should wait for more, which those in the line may make."""
    def wake(self, waits: Iterable[Wait]) -> None: ...
    def go_on(self) -> None:
        """Wake the next one."""
    def wait(self, wait: Wait, timeout: float) -> bool:
        """As Wait.wait. Who was woken wakes the next one."""
