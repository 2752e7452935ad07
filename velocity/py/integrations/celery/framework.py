"""All uses of the private names of Celery and kombu. Check them for each new release of either."""

import copy
import signal
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any

from billiard.einfo import ExceptionWithTraceback
from celery import states
from celery._state import get_current_worker_task
from celery.backends.base import KeyValueStoreBackend


class Backend(KeyValueStoreBackend, ABC):  # type: ignore[misc]
    """A key-value backend that receives the state of each result."""

    @abstractmethod
    def _write(self, key: str, value: str | bytes, state: str | None) -> None:
        """Store a serialized value."""

    def _set_with_state(self, key: str, value: str | bytes, state: str | None) -> None:
        self._write(key, value, state)


def result_cache(backend: Any) -> Any:
    """Return the mapping from task ids to the results that a backend has read."""
    return backend._cache


def cache_result(result: Any, meta: dict[str, Any]) -> None:
    result._maybe_set_cache(meta)


def warn_if_eager(backend: Any) -> None:
    backend._ensure_not_eager()


def connect_scheduler(scheduler: Any) -> None:
    scheduler._ensure_connected()


def reset_due_times(scheduler: Any) -> None:
    scheduler._heap = None


def priority_of(channel: Any, message: dict[str, Any]) -> int:
    return int(channel._get_message_priority(message))


def worker_state() -> Any:
    """Return the internal module with `revoked`, `REVOKES_MAX` and `REVOKE_EXPIRES`."""
    from celery.worker import state  # imports the entire worker, which few producers need

    return state


def worker_task() -> Any:
    """Return the task that a worker is running in this thread, or None."""
    task = get_current_worker_task()
    return None if task is None or task.request.is_eager else task


def is_acknowledged_after(task: Any, state: str) -> bool:
    """Return whether a worker acknowledges a task with `acks_late` that has ended in this state."""
    if state == states.FAILURE:
        return bool(task.acks_on_failure)
    return bool(state != states.REJECTED)


def replace_task_errors(replace: Callable[[BaseException], BaseException]) -> None:
    """Convert the error of each failed task for the worker's main process.

    The task's result, its callbacks and its retries have already received the original.
    """
    from celery.worker.request import Request

    on_failure = Request.on_failure

    def on_replaced_failure(request: Any, info: Any, *args: Any, **kwargs: Any) -> Any:
        error = info.exception
        if isinstance(error, ExceptionWithTraceback):
            error = error.exc
        if (replacement := replace(error)) is not error:
            info = copy.copy(info)
            info.exception = replacement
        return on_failure(request, info, *args, **kwargs)

    Request.on_failure = on_replaced_failure


def replace_sigint_callback(worker: Any, callback: Callable[[Any], None]) -> None:
    """Replace the step that makes the next SIGINT a cold shutdown, if the handler is Celery's."""
    from celery.apps.worker import install_worker_int_handler

    if getattr(signal.getsignal(signal.SIGINT), "__name__", None) == "worker_Warm":
        install_worker_int_handler(worker, callback=callback)


def begin_cold_shutdown(worker: Any) -> None:
    """Act as Celery does on a second SIGINT."""
    from celery.apps.worker import install_worker_term_hard_handler

    install_worker_term_hard_handler(worker, sig="SIGINT")
    signal.raise_signal(signal.SIGINT)
