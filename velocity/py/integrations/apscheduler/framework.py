"""Every use of APScheduler's private names. Check this module against each new version."""

import os
import threading
import weakref
from collections.abc import Callable, Iterator
from datetime import datetime
from typing import Any

from apscheduler.job import Job

_schedulers: weakref.WeakSet[Any] = weakref.WeakSet()


def unlock_after_forks(scheduler: Any) -> None:
    """A child that is forked during a round would otherwise wait forever to add a job."""
    _schedulers.add(scheduler)


def _replace_locks() -> None:
    for scheduler in _schedulers:
        scheduler._jobstores_lock = scheduler._create_lock()
        scheduler._listeners_lock = scheduler._create_lock()
        if isinstance(getattr(scheduler, "_event", None), threading.Event):
            scheduler._event = threading.Event()


os.register_at_fork(after_in_child=_replace_locks)


def restore_job(state: dict[str, Any], scheduler: Any, alias: str) -> Any:
    job = Job.__new__(Job)
    job.__setstate__(state)
    job._scheduler, job._jobstore_alias = scheduler, alias
    return job


def scheduler_and_alias(store: Any) -> tuple[Any, str]:
    return store._scheduler, store._alias


def executor_of(job: Any) -> Any:
    """Raises KeyError if the job's scheduler does not have it."""
    return job._scheduler._lookup_executor(job.executor)


def is_executor_closed(error: Exception) -> bool:
    """Thread pools and event loops have no class for this error, which occurs during an exit."""
    return type(error) is RuntimeError and "shutdown" in str(error)


def dispatch(job: Any, kind: type, code: int, *details: Any) -> None:
    """Send an event about a job to the listeners of its scheduler."""
    job._scheduler._dispatch_event(kind(code, job.id, job._jobstore_alias, *details))


class GuardedTimes(list[datetime]):
    """Run times that are empty for an executor unless `may_start` returns True.

    APScheduler has no event for the start of a run. But an executor first iterates over the times
    when it starts the run, or pickles them when it passes the run to another process.
    """

    def __init__(self, times: list[datetime], may_start: Callable[[], bool]) -> None:
        super().__init__(times)
        self._may_start, self._is_checked = may_start, False

    def __iter__(self) -> Iterator[datetime]:
        if not self._is_checked and not self._may_start():
            self.clear()
        self._is_checked = True
        return super().__iter__()

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (list(self),)
