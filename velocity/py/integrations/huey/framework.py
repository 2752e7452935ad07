"""Every use of Huey's private names. Check this module against each new version."""

from collections.abc import Callable
from datetime import datetime
from functools import partial
from typing import Any

from huey import Huey, consumer

from velocity.py.runtime.stop_signals import StopRequests


class Consumer(consumer.Consumer):  # type: ignore[misc]
    """A consumer for which a forwarded copy of the graceful signal is not a second request."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._stop_requests = StopRequests()

    def _handle_signal(self, signum: int, frame: object) -> None:
        """Huey's own version installs Python's handler, which a copy could reach at once."""
        if signum != self._graceful_sig:
            super()._handle_signal(signum, frame)
        elif self._stop_requests.add(signum):
            if self._stop_requests.count > 1:
                raise KeyboardInterrupt
            self._restart, self._graceful = self._signal_actions[signum]
            self._signum = signum


class HookedHuey(Huey):  # type: ignore[misc]
    """Routes three private steps of Huey through hooks. `proceed` performs Huey's own step."""

    def _around_execution(self, task: Any, proceed: Callable[[], Any]) -> Any:
        raise NotImplementedError

    def _around_chord(self, chord: Any, value: Any, proceed: Callable[[], None]) -> None:
        raise NotImplementedError

    def _allows_signal(self, signal: str, task: Any) -> bool:
        raise NotImplementedError

    def _execute(self, task: Any, timestamp: datetime) -> Any:
        return self._around_execution(task, partial(super()._execute, task, timestamp))

    def _check_chord(self, cc: Any, value: Any) -> None:
        self._around_chord(cc, value, partial(super()._check_chord, cc, value))

    def _emit(self, signal: str, task: Any, *args: Any, **kwargs: Any) -> None:
        if self._allows_signal(signal, task):
            super()._emit(signal, task, *args, **kwargs)


def emit(huey: Any, signal: str, task: Any, *details: Any) -> None:
    huey._emit(signal, task, *details)


def run_post_execute(huey: Any, task: Any, error: BaseException | None) -> None:
    huey._run_post_execute(task, None, error)


def now(huey: Any) -> datetime:
    """Return the time without a zone: UTC or local, as the instance is configured."""
    moment: datetime = huey._get_timestamp()
    return moment


def pipeline_results(huey: Any, task: Any) -> list[Any]:
    return list(huey._pipeline_results(task))


def task_key(huey: Any, task: Any, purpose: str) -> str:
    return str(huey._task_key(type(task), purpose))


def lock_key(lock: Any) -> str:
    return str(lock._key)


def lock_names(huey: Any) -> set[str]:
    """Return the names of the locks that this process has created."""
    return {key.removeprefix(f"{huey.name}.lock.") for key in huey._locks}
