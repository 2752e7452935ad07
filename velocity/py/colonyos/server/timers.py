"""The periodic work of a server: timeouts, crons, generators, stale executors and retention.

No timer waits for another one. In a cluster, every node writes its executors' heartbeats and
watches for outages, and only the leader runs the other timers. The adapter keeps them exactly-once
even with two leaders.

A timer begins no work without a majority, because shutdown would have to wait for it to time out.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from datetime import datetime
from functools import partial
from operator import attrgetter
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import VelocityError
from velocity._core.loggers import child_logger
from velocity.py.colonyos.identity.liveness import write_callers
from velocity.py.colonyos.processes.search import close_unused_backlogs
from velocity.py.colonyos.server.automation import cron_work, generator_work, retry_suspended
from velocity.py.colonyos.server.colony_timer import ColonyTimer
from velocity.py.colonyos.server.context import Context
from velocity.py.colonyos.server.metrics import ServerMetrics
from velocity.py.colonyos.server.workers import Workers
from velocity.py.colonyos.storage.timers import Due
from velocity.py.monitoring.probes import failure_reason
from velocity.py.wire.errors import OUTCOME_TEXT

_log = child_logger("colonyos")

HEARTBEAT_PERIOD_MAX = 10.0  # seconds
LATENESS_MAX = 5.0  # seconds by which a round of heartbeats may be late without being an outage
OUTAGE_PERIOD = 0.5  # seconds between two checks of a node on which requests are waiting
RESUMPTION_PERIOD = 2.0  # seconds between two checks for interrupted operations
RETENTION_BATCH = 500  # processes, graphs or log lines in one transaction
COLONY_THREADS = 8  # of one timer, for all colonies
RETENTION_THREADS = 2  # fewer, because it is not urgent and competes with requests for the GIL
LOG_INTERVAL = 60.0  # seconds between the messages about a failing timer


@asynccontextmanager
async def running_timers(context: Context, metrics: ServerMetrics) -> AsyncIterator[None]:
    async with AsyncExitStack() as stack:
        timers = _Timers(context, stack)
        tasks = [
            asyncio.create_task(_repeat(name, period, run, metrics.timer_failures))
            for name, (period, run) in timers.by_name().items()
        ]
        try:
            yield
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
            with suppress(VelocityError):  # after a restart, no executor is stale for a while
                await timers.beat()


async def _repeat(
    name: str, period: float, run: Callable[[], Awaitable[object]], failures: dict[str, int]
) -> None:
    failures[name], logged_at = 0, -LOG_INTERVAL
    while True:
        await asyncio.sleep(period)
        try:
            await run()
        except Exception as error:
            failures[name] += 1
            if time.monotonic() >= logged_at + LOG_INTERVAL:
                logged_at = time.monotonic()
                trace = None if isinstance(error, VelocityError) else error
                text = "the timer for %s failed (%d in total): %s"
                _log.error(text, name, failures[name], error, exc_info=trace)


class Uptime:
    """How long the server has been serving without interruption, by the executors' clock.

    That is the wall clock, so a suspended machine or a step of the clock is an interruption too.
    """

    def __init__(self, gap_max: float) -> None:
        self._gap_max = gap_max
        self._since = self._confirmed = 0.0

    def confirm(self, now: float) -> None:
        """Record that the server is serving. It must do so at least every `gap_max` seconds."""
        if not self._is_current(now):
            self._since = now
        self._confirmed = now

    def interrupt(self) -> None:
        self._confirmed = 0.0

    def seconds(self, now: float) -> float:
        return now - self._since if self._is_current(now) else 0.0

    def _is_current(self, now: float) -> bool:
        return 0 <= now - self._confirmed <= self._gap_max


class _Timers:
    def __init__(self, context: Context, stack: AsyncExitStack) -> None:
        """The stack ends the work that is in progress."""
        self._context, self._stack = context, stack
        self._threads = stack.push_async_exit(Workers(context.adapter.db))
        self._adapter, self._settings = context.adapter, context.settings
        self._heartbeat_period = min(HEARTBEAT_PERIOD_MAX, self._settings.stale_executor_age / 4)
        self._uptime = Uptime(self._heartbeat_period + LATENESS_MAX)
        self._unready_since: float | None = None

    def by_name(self) -> dict[str, tuple[float, Callable[[], Awaitable[object]]]]:
        """Return the period of each timer, and a function that runs it once."""
        adapter, settings, by_colony = self._adapter, self._settings, self._by_colony
        crons = by_colony(lambda _: cron_work(adapter, datetime.now(settings.zone)))
        # An operation does not record its colony, so each counts as one.
        operations = by_colony(lambda _: adapter._due_operations(), colony_of=attrgetter("_id"))
        suspensions = partial(self._threads.run, self._retry_suspended)
        timers: dict[str, tuple[float, Callable[[], Awaitable[object]]]] = {
            "heartbeats": (self._heartbeat_period, self.beat),
            "timeouts": (settings.timeout_period, by_colony(adapter._due_timeouts)),
            "crons": (settings.cron_period, crons),
            "generators": (settings.generator_period, by_colony(lambda _: generator_work(adapter))),
            "suspensions": (settings.cleanup_period, suspensions),
            "operations": (RESUMPTION_PERIOD, operations),
            "stale executors": (settings.cleanup_period, by_colony(self._stale_executors)),
        }
        if settings.retention is not None:
            policy = settings.retention, RETENTION_BATCH, settings.retention_unsuccessful
            retention = by_colony(
                lambda _: adapter._due_retention(*policy),
                RETENTION_THREADS,
                colony_of=lambda target: target.filter["colonyname"],
            )
            timers["retention"] = settings.cleanup_period, retention
        if adapter.db.config.cluster is not None:
            timers["outages"] = OUTAGE_PERIOD, self._interrupt_waits_in_outage
            # Timeouts do this too, but only on the leader.
            free = partial(self._threads.run, close_unused_backlogs, adapter._data)
            timers["backlogs"] = settings.cleanup_period, free
        return timers

    def _by_colony(
        self,
        find: Callable[[list[str]], Due[Any]],
        threads: int = COLONY_THREADS,
        colony_of: Callable[[Any], str] = lambda document: document["colonyname"],
    ) -> Callable[[], Awaitable[object]]:
        workers = self._stack.push_async_exit(Workers(self._adapter.db, threads))
        timer = ColonyTimer(workers, find, self._is_leader, colony_of)
        self._stack.push_async_callback(timer.stop)
        return timer.run

    def _retry_suspended(self) -> None:
        if self._is_leader():
            retry_suspended(self._adapter, datetime.now(self._settings.zone))

    def _is_leader(self) -> bool:
        db, cluster = self._adapter.db, self._adapter.db.config.cluster
        return cluster is None or (db.cluster.leader() == cluster.node_id and not self._unready())

    def _unready(self) -> str | None:
        """Return the reason for which /health fails, if it does."""
        return failure_reason(self._adapter.db._backend.admin, True)

    async def _interrupt_waits_in_outage(self) -> None:
        """Waiting requests tolerate an outage for as long as new ones, so elections wake none."""
        waits = self._context.long_polls, self._context.subscribers
        reason = await self._threads.run(self._unready) if any(waits) else None
        if reason is None:
            self._unready_since = None
        elif self._unready_since is None:
            self._unready_since = time.monotonic()
        elif time.monotonic() - self._unready_since >= self._adapter.db.config.timeout:
            text = f"this server is unavailable: {reason}. Use another server"
            for each in waits:
                each.interrupt(f"{text}. {OUTCOME_TEXT['not-applied']}")

    async def beat(self) -> None:
        context, is_serving = self._context, False
        callers = context.callers.take() | {id for _, id in context.subscribers.callers()}
        try:
            is_serving = await self._threads.run(
                self._write_heartbeats, context.long_polls.callers(), callers
            )
        finally:
            if is_serving:
                self._uptime.confirm(time.time())
            else:
                self._uptime.interrupt()
                context.callers.put_back(callers)

    def _write_heartbeats(self, polling: set[tuple[str, str]], callers: set[str]) -> bool:
        """Return False in an outage."""
        if self._unready():
            return False
        write_callers(self._adapter, polling, callers)
        return True

    def _stale_executors(self, _: list[str]) -> Due[None]:
        """Executors cannot be heard during an outage, so it does not count as their silence."""
        age = self._settings.stale_executor_age
        stored_age = age + 2 * self._heartbeat_period  # any server may have one left to write
        found, remove = self._adapter._due_stale_executors(stored_age, None, keep_busy=True)

        def handle(executor: Document) -> Iterator[None]:
            for each in remove(executor):
                text = "removed executor %.80r of colony %.80r, which was silent for %g s"
                _log.info(text, each.executorname, each.colonyname, age)
                yield

        return found if self._uptime.seconds(time.time()) >= stored_age else [], handle
