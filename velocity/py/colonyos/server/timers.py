"""The periodic work of a server: timeouts, crons, generators, stale executors and retention.

No timer waits for another one. In a cluster, every node writes its executors' heartbeats and
watches for outages, and only the leader runs the other timers. The adapter keeps them exactly-once
even with two leaders.

A timer begins no work without a majority, because shutdown would have to wait for it to time out.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from datetime import datetime
from functools import partial

from velocity._core.errors import VelocityError
from velocity.py.colonyos.identity.liveness import expiring_executors
from velocity.py.colonyos.server.automation import cron_work, generator_work, retry_suspended
from velocity.py.colonyos.server.colony_timer import ColonyTimer
from velocity.py.colonyos.server.context import Context
from velocity.py.colonyos.server.metrics import ServerMetrics
from velocity.py.colonyos.server.workers import Workers
from velocity.py.monitoring.probes import failure_reason
from velocity.py.wire.errors import OUTCOME_TEXT

_log = logging.getLogger("velocity.colonyos")

HEARTBEAT_PERIOD_MAX = 10.0  # seconds
LATENESS_MAX = 5.0  # seconds by which a round of heartbeats may be late without being an outage
OUTAGE_PERIOD = 0.5  # seconds between two checks of a node on which requests are waiting
RESUMPTION_PERIOD = 2.0  # seconds between two checks for interrupted operations
RETENTION_BATCH = 500  # processes, graphs or log lines in one transaction
COLONY_THREADS = 8  # for the timeouts, crons and generators of all colonies
LOG_INTERVAL = 60.0  # seconds between the messages about a failing timer


@asynccontextmanager
async def running_timers(context: Context, metrics: ServerMetrics) -> AsyncIterator[None]:
    db = context.adapter.db
    async with Workers(db) as threads, Workers(db, COLONY_THREADS) as colony_threads:
        timers = _Timers(context, threads, colony_threads)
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
            await timers.stop()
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
    def __init__(self, context: Context, threads: Workers, colony_threads: Workers) -> None:
        self._context, self._threads = context, threads
        self._adapter, self._settings = context.adapter, context.settings
        self._heartbeat_period = min(HEARTBEAT_PERIOD_MAX, self._settings.stale_executor_age / 4)
        self._uptime = Uptime(self._heartbeat_period + LATENESS_MAX)
        self._unready_since: float | None = None
        adapter, zone = self._adapter, self._settings.zone
        by_colony = partial(ColonyTimer, colony_threads, may_run=self._is_leader)
        self._timeouts = by_colony(adapter._due_timeouts)
        self._crons = by_colony(lambda _: cron_work(adapter, datetime.now(zone)))
        self._generators = by_colony(lambda _: generator_work(adapter))

    async def stop(self) -> None:
        for each in (self._timeouts, self._crons, self._generators):
            await each.stop()

    def by_name(self) -> dict[str, tuple[float, Callable[[], Awaitable[object]]]]:
        """Return the period of each timer, and a function that runs it once."""
        adapter, settings = self._adapter, self._settings
        on_leader: dict[str, tuple[float, Callable[[], object]]] = {
            "suspensions": (
                settings.cleanup_period,
                lambda: retry_suspended(adapter, datetime.now(settings.zone)),
            ),
            "operations": (RESUMPTION_PERIOD, adapter.resume_operations),
            "stale executors": (settings.cleanup_period, self._remove_stale_executors),
        }
        if settings.retention is not None:
            retain = partial(
                adapter.apply_retention_policy,
                settings.retention,
                batch_size=RETENTION_BATCH,
                unsuccessful=settings.retention_unsuccessful,
            )
            on_leader["retention"] = settings.cleanup_period, retain
        on_each = {"heartbeats": (self._heartbeat_period, self.beat)}
        if adapter.db.config.cluster is not None:
            on_each["outages"] = OUTAGE_PERIOD, self._interrupt_waits_in_outage
        return {
            **on_each,
            "timeouts": (settings.timeout_period, self._timeouts.run),
            "crons": (settings.cron_period, self._crons.run),
            "generators": (settings.generator_period, self._generators.run),
            **{
                name: (period, partial(self._threads.run, self._if_leader, job, colony=name))
                for name, (period, job) in on_leader.items()
            },
        }

    def _if_leader(self, job: Callable[[], object]) -> None:
        if self._is_leader():
            job()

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
        self._adapter.write_heartbeats(polling | expiring_executors(self._adapter, callers))
        return True

    def _remove_stale_executors(self) -> None:
        """Executors cannot be heard during an outage, so it does not count as their silence."""
        age = self._settings.stale_executor_age
        stored_age = age + 2 * self._heartbeat_period  # any server may have one left to write
        if self._uptime.seconds(time.time()) >= stored_age:
            for each in self._adapter.remove_stale_executors(stored_age, keep_busy=True):
                text = "removed executor %.80r of colony %.80r, which was silent for %g s"
                _log.info(text, each.executorname, each.colonyname, age)
