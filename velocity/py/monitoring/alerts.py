"""Alerts: conditions that will cause failures unless an operator acts.

health() reports them. The metrics, the web console and the log output all use its messages.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from velocity._core.engine import Engine, check_memory, snapshot_statistics, snapshots_near_limit
from velocity._core.errors import DatabaseClosedError, MemoryLimitError
from velocity._core.interrupts import reraise_interrupt
from velocity._core.loggers import logger
from velocity._core.waiting import steady_clock
from velocity.py.config.values import shown
from velocity.py.platform.cgroup import memory_usage

if TYPE_CHECKING:
    from velocity.py.records.results import Level


DISK_PART, DISK_BYTES = 20, 4 << 30  # nearly full: below both 1/20 and 4 GiB free
MEMORY_FULL = 0.9  # of a cgroup's limit
SNAPSHOT_AGE = 3600.0  # seconds
LAG = 10.0  # seconds
CLOCK = timedelta(minutes=1)
CLOCK_SET = 3600.0  # seconds for which a clock change is reported
CLOCK_SKEW = 1.0  # seconds by which the clocks of cluster nodes may differ
CERTIFICATE = timedelta(days=21)

_STAMPED = r"\d+-\d+-\d+T[\d:]+Z"  # the newest timestamp, in the core's check


def disk_alert(directory: str) -> str | None:
    """Return an alert if the disk is nearly full."""
    import shutil

    try:
        disk = shutil.disk_usage(directory)
    except OSError as error:  # the log's health check reports a missing directory
        reraise_interrupt(error)
        return None
    return space_alert(disk.free, disk.total, directory)


def space_alert(free: int, total: int, owner: str) -> str | None:
    """Return an alert if few of the bytes on the disk of a directory or server are free."""
    if free * DISK_PART >= total or free >= DISK_BYTES:
        return None
    return (
        f"warning: only {shown(free)} of {shown(total)} are free on the disk of "
        f"{owner}. Free some space: writes fail when the disk is full"
    )


def memory_limit_alert() -> str | None:
    """Return an alert if a cgroup of this process is near its memory limit."""
    for used, limit in memory_usage():
        if used >= limit * MEMORY_FULL:
            return (
                f"warning: the container (cgroup) uses {shown(used)} of its memory limit of "
                f"{shown(limit)}, at which the kernel kills or throttles the process. Raise the "
                "limit, lower cache_size or query_memory, or use storage_mode 'persistent'"
            )
    return None


def outgrown_alert(engines: Iterable[Engine]) -> str | None:
    """Return an alert if a memory-first engine has outgrown its container."""
    limit = max(engine.outgrown_limit for engine in engines)
    if not limit:
        return None
    return (
        f"warning: the database does not fit in the container's memory limit of {shown(limit)}. "
        "It keeps part of its data in memory, and reads the rest from disk. Raise the limit and "
        "restart, or use storage_mode 'hybrid'"
    )


def memory_alert(replicated: Iterable[Engine], limit: int) -> str | None:
    """Return an alert if the writes of other nodes have taken an engine beyond max_memory."""
    try:
        for engine in replicated:
            with suppress(DatabaseClosedError):  # a snapshot is replacing it
                check_memory(engine, 0)
    except MemoryLimitError:
        return (
            f"warning: the replicated collections exceed max_memory ({shown(limit)}), so this "
            "node rejects new writes. It still stores those that other nodes accept. Delete "
            "documents, or increase max_memory on all nodes"
        )
    return None


def clock_alert(check: str, now: datetime) -> str | None:
    """Return an alert if documents have timestamps well in the future."""
    stamped = re.search(_STAMPED, check)
    if stamped is None:
        return None
    newest = datetime.strptime(stamped[0], "%Y-%m-%dT%H:%M:%SZ").replace(tzinfo=UTC)
    if newest - now < CLOCK:
        return None
    return (
        f"warning: documents have timestamps in the future, up to {stamped[0]}. The system clock "
        "was ahead or is now behind. Check that it is correct"
    )


class ClockWatch:
    """Detects changes of the wall clock by comparing it with a monotonic clock."""

    def __init__(self) -> None:
        self._ahead = time.time() - steady_clock()
        self._change, self._seen = 0.0, float("-inf")

    def alert(self) -> str | None:
        """Return an alert if the wall clock was changed recently."""
        now = steady_clock()
        change = time.time() - now - self._ahead
        if abs(change) >= CLOCK.total_seconds():
            self._ahead, self._change, self._seen = self._ahead + change, change, now
        if now - self._seen >= CLOCK_SET:
            return None
        way, end = ("forward", "earlier") if self._change > 0 else ("back", "later")
        return (
            f"warning: the system clock was set {way} by {abs(self._change):.0f} seconds, so "
            f"documents with a TTL expire that much {end}. Check that the clock is correct"
        )


def clocks_alert(ahead: Mapping[str, float]) -> str | None:
    """Return an alert if the clocks of a cluster differ.

    `ahead` has each peer's offset in seconds.
    """
    off = [
        f"{name} is {abs(by):.1f} seconds {'ahead' if by > 0 else 'behind'}"
        for name, by in sorted(ahead.items())
        if abs(by) >= CLOCK_SKEW
    ]
    if not off:
        return None
    return (
        f"warning: clock skew relative to this node: {', '.join(off)}. Synchronize the clocks: in "
        "an eventual collection, the write with the later timestamp wins"
    )


def lag_alert(seconds: float) -> str | None:
    """Return an alert if a read-only process lags behind the owner."""
    if seconds < LAG:
        return None
    return (
        f"warning: this read-only process is {seconds:.0f} seconds behind the owner. The owner is "
        "unresponsive, or this process is not getting enough CPU time"
    )


def snapshots_check(engines: Iterable[Engine]) -> str:
    """Describe the oldest snapshot. Warn if documents are retained for long, or near the limit."""
    figures, is_near_limit = [], False
    for engine in engines:
        with suppress(DatabaseClosedError):  # a replica that is being replaced
            figures.append(snapshot_statistics(engine))
            is_near_limit |= snapshots_near_limit(engine)
    count, documents, memory, disk = (
        sum(each[name] for each in figures)
        for name in ("snapshots", "snapshot_documents", "snapshot_memory", "snapshot_disk")
    )
    if not count:
        return "ok"
    age = max(each["snapshot_age"] for each in figures)
    text = (
        f"{count} open, the oldest for {age:.0f} s. Retained documents: {documents:,}, "
        f"in {memory / 1e6:.1f} MB of memory and {disk / 1e6:.1f} MB of files"
    )
    if is_near_limit or (documents and age > SNAPSHOT_AGE):
        return f"warning: {text}. Close the snapshots and cursors that are not in use"
    return f"ok: {text}"


def members_alert(lags: Mapping[str, float], dead: Mapping[str, str]) -> str | None:
    """Return an alert for dead or lagging members. `dead` maps names to connection errors."""
    found = {name: [f"is dead ({why or 'no response'})"] for name, why in dead.items()}
    for name, lag in lags.items():
        if lag >= LAG:
            found.setdefault(name, []).append(f"is {lag:.0f} seconds behind")
    if not found:
        return None
    details = ", ".join(f"{name} {' and '.join(each)}" for name, each in found.items())
    if dead:
        return f"warning: {details}. Restart each dead node, or remove it from the cluster"
    return f"warning: {details}. A lagging node is disconnected or too slow"


def certificate_alert(paths: Iterable[str | os.PathLike[str]], now: datetime) -> str | None:
    """Return an alert if a certificate in use has expired, expires soon or failed to reload."""
    from velocity.py.monitoring.certificate import certificate_status

    ends, error = certificate_status(paths)
    path = min(ends, key=ends.__getitem__, default=None)
    if path is None or ends[path] - now >= CERTIFICATE:
        return error and f"warning: {error}"
    day = f"{ends[path]:%Y-%m-%d %H:%M} UTC"
    remedy = f"The server {error}" if error else "Replace the certificate"
    if ends[path] < now:
        return f"{path} expired on {day}, so TLS connections fail. {remedy}"
    return f"warning: {path} expires on {day}, after which TLS connections will fail. {remedy}"


def log_changes(logged: dict[str, Level], checks: Mapping[str, str]) -> None:
    """Log the alerts that have started or ended. `logged` holds the last level of each check."""
    from velocity.py.records.results import Level, level_of

    for check, text in checks.items():
        level, before = level_of(text), logged.get(check, Level.OK)
        logged[check] = level
        if level is before:
            continue
        if level is Level.OK:
            logger.warning("%s: healthy again", check)
        else:
            logger.log(level.value, "%s: %s", check, text.removeprefix("warning: "))
