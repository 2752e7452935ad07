"""Scheduler: lets several `celery beat` processes share one schedule."""

import contextlib
from contextvars import copy_context
from datetime import datetime
from functools import cached_property
from typing import Any

from celery import beat

import velocity
from velocity._core.loggers import child_logger
from velocity.py.api.queue.outages import TRANSIENT, Outage
from velocity.py.integrations.celery import framework
from velocity.py.integrations.celery.outbox import OUTAGES, Outbox
from velocity.py.integrations.celery.storage import RUNS, collection
from velocity.py.integrations.celery.transport import Transport

logger = child_logger("celery")

STANDBY_WAIT = 5.0  # seconds; between two waits for the lock, beat checks whether it must stop


class Scheduler(beat.Scheduler):  # type: ignore[misc]
    """A scheduler for `celery beat`, of which any number can run for one application.

    Set `beat_scheduler = "velocity.celery:Scheduler"`. The broker must be VelocityDB. The process
    that holds a lock sends the tasks, each in one transaction with the record of its run.
    """

    _lock: velocity.Lock | None = None  # while it is held
    _loaded = False  # whether the entries have their latest runs

    @cached_property
    def _outage(self) -> Outage:
        return Outage("send due tasks", logger)

    @property
    def info(self) -> str:
        """The line in the banner of `celery beat`."""
        return f"    . lock -> {self._name}"

    @property
    def _name(self) -> str:
        return f"celery.beat.{self.app.main}"

    def _broker(self) -> Any:
        if not isinstance(transport := self.connection.transport, Transport):
            raise velocity.ConfigError(
                "velocity.celery:Scheduler requires a velocity:// broker, got the transport "
                f"{transport.driver_name!r}. Change broker_url or beat_scheduler"
            )
        framework.connect_scheduler(self)
        return self.connection.transport.broker

    def tick(self, *args: Any, **kwargs: Any) -> float:
        """Send the next due task, or wait for the lock. Return the seconds until the next call."""
        try:
            if not self._hold_lock():
                return 0
            if not self._loaded:
                self._load()
            delay: float = super().tick(*args, **kwargs)
            self._outage.end()
        except velocity.ConflictError:  # another scheduler has sent the task
            self._loaded, delay = False, 0
        except TRANSIENT as error:
            self._loaded, delay = False, self._outage.delay_after(error)
        return delay

    def _hold_lock(self) -> bool:
        if self._lock is None or self._lock.lost:
            self._release_lock()
            broker = self._broker()
            lock = broker.db.lock(self._name, lease=broker.lease)
            if not lock.acquire(wait=min(self.max_interval, STANDBY_WAIT)):
                return False
            logger.info("this scheduler has acquired the lock %s", self._name)
            self._lock, self._loaded = lock, False
        return True

    def _release_lock(self) -> None:
        lock, self._lock = self._lock, None
        if lock is not None:
            with contextlib.suppress(*TRANSIENT):  # its lease will end
                lock.release()

    def _load(self) -> None:
        runs = collection(self._broker().db, RUNS)
        for entry in self.schedule.values():
            run = runs.setdefault(self._id(entry), _run_of(entry))
            last = datetime.fromisoformat(run["last_run_at"])
            if last.tzinfo is not None:  # a crontab reads its fields
                last = last.astimezone(entry.default_now().tzinfo)
            entry.last_run_at, entry.total_run_count = last, run["total_run_count"]
        framework.reset_due_times(self)
        self._loaded = True

    def _id(self, entry: Any) -> str:
        return f"{self.app.main}/{entry.name}"

    def apply_entry(self, entry: Any, producer: Any = None) -> None:
        """Send the task of a due entry, unless another scheduler has done so."""
        outbox = Outbox(self._broker().db)
        with outbox.db.transaction() as tx:
            run = tx.get(RUNS, self._id(entry))
            if run is not None and run["total_run_count"] != entry.total_run_count:
                raise velocity.ConflictError(f"another scheduler has sent {entry.name!r}")
            with outbox.collecting():
                copy_context().run(self._publish, entry, producer)  # outside the block
            outbox.enqueue(tx)
            tx.put(RUNS, self._id(entry), _run_of(self.schedule[entry.name]))

    def _publish(self, entry: Any, producer: Any) -> None:
        """Celery skips a run after any error. During an outage, the run must stay due instead."""
        self.logger.info("Scheduler: Sending due task %s (%s)", entry.name, entry.task)
        try:
            self.apply_async(entry, producer=producer, advance=False)
        except beat.SchedulingError as error:
            if isinstance(error.__context__, OUTAGES):
                raise velocity.UnavailableError(str(error)) from error
            logger.exception("cannot send %r, skipping this run", entry.name)

    def close(self) -> None:
        """Release the lock, so that another scheduler continues at once."""
        self._release_lock()
        super().close()


def _run_of(entry: Any) -> dict[str, Any]:
    return {"last_run_at": entry.last_run_at.isoformat(), "total_run_count": entry.total_run_count}
