"""The periodic work of a server: timeouts, crons, generators, stale executors and retention.

Each timer runs in its own thread. In a cluster, every node writes its executors' heartbeats, and
only the leader runs the other timers. The adapter keeps them exactly-once even with two leaders.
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
from velocity.py.colonyos.server.context import Context
from velocity.py.colonyos.server.metrics import ServerMetrics
from velocity.py.colonyos.server.workers import Workers
from velocity.py.monitoring.probes import failure_reason

_log = logging.getLogger("velocity.colonyos")

HEARTBEAT_PERIOD_MAX = 10.0  # seconds
LATENESS_MAX = 5.0  # seconds by which a round of heartbeats may be late without being an outage
RETENTION_BATCH = 500  # processes, graphs or log lines in one transaction
LOG_INTERVAL = 60.0  # seconds between the messages about a failing timer


@asynccontextmanager
async def running_timers(context: Context, metrics: ServerMetrics) -> AsyncIterator[None]:
    with Workers() as threads:
        timers = _Timers(context, threads)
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
                await threads.run(context.adapter.write_heartbeats)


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
    def __init__(self, context: Context, threads: Workers) -> None:
        self._context, self._threads = context, threads
        self._adapter, self._settings = context.adapter, context.settings
        self._heartbeat_period = min(HEARTBEAT_PERIOD_MAX, self._settings.stale_executor_age / 4)
        self._uptime = Uptime(self._heartbeat_period + LATENESS_MAX)

    def by_name(self) -> dict[str, tuple[float, Callable[[], Awaitable[object]]]]:
        """Return the period of each timer, and a function that runs it once."""
        adapter, settings = self._adapter, self._settings
        on_leader: dict[str, tuple[float, Callable[[], object]]] = {
            "timeouts": (settings.timeout_period, adapter.time_out_processes),
            "crons": (settings.cron_period, lambda: adapter.run_crons(datetime.now(settings.zone))),
            "generators": (settings.generator_period, adapter.run_generators),
            "stale executors": (settings.cleanup_period, self._remove_stale_executors),
        }
        if settings.retention is not None:
            retain = partial(
                adapter.apply_retention_policy, settings.retention, batch_size=RETENTION_BATCH
            )
            on_leader["retention"] = settings.cleanup_period, retain
        return {
            "heartbeats": (self._heartbeat_period, self._beat),
            **{
                name: (period, partial(self._threads.run, self._if_leader, job))
                for name, (period, job) in on_leader.items()
            },
        }

    def _if_leader(self, job: Callable[[], object]) -> None:
        db = self._adapter.db
        if db.config.cluster is None or db.cluster.leader() == db.config.cluster.node_id:
            job()

    async def _beat(self) -> None:
        is_serving = False
        try:
            if await self._threads.run(failure_reason, self._adapter.db._backend.admin, True):
                return
            await self._threads.run(
                self._adapter.write_heartbeats, self._context.long_polls.callers()
            )
            is_serving = True
        finally:
            self._uptime.confirm(time.time()) if is_serving else self._uptime.interrupt()

    def _remove_stale_executors(self) -> None:
        """Executors cannot be heard during an outage, so it does not count as their silence."""
        age = self._settings.stale_executor_age
        if self._uptime.seconds(time.time()) >= age:
            for each in self._adapter.remove_stale_executors(age, keep_busy=True):
                text = "removed executor %.80r of colony %.80r, which was silent for %g s"
                _log.info(text, each.executorname, each.colonyname, age)
