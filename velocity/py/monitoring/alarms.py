"""Alarms: what will go wrong unless somebody acts. health() has them, and all who read it: the
metrics, the page and the log say the same words."""

from __future__ import annotations

import logging
import os
import re
import shutil
import time
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta, timezone

from velocity._core.waiting import steady_clock
from velocity.py.config.sizes import shown
from velocity.py.monitoring.certificate import certificate_end
from velocity.py.records.results import Level, level_of
from velocity.py.runtime.interrupts import reraise_interrupt

logger = logging.getLogger("velocity")

DISK_PART, DISK_BYTES = 20, 4 << 30  # nearly full: less than a 20th is free, and less than 4 GiB
LAG = 10.0  # seconds
CLOCK = timedelta(minutes=1)
CLOCK_SET = 3600.0  # seconds for which it is told that somebody has set the clock
CLOCKS = 1.0  # seconds by which those of a cluster's nodes may differ
CERTIFICATE = timedelta(days=21)

_STAMPED = re.compile(r"written up to (\S+Z),")  # what the core says of the newest document


def disk_alarm(directory: str) -> str | None:
    """Why writes will soon be refused."""
    try:
        disk = shutil.disk_usage(directory)
    except OSError as error:  # the log's check says that it is gone
        reraise_interrupt(error)
        return None
    if disk.free * DISK_PART >= disk.total or disk.free >= DISK_BYTES:
        return None
    return (
        f"warning: only {shown(disk.free)} of {shown(disk.total)} are free on the disk of "
        f"{directory}: make room, for writes are refused when it is full"
    )


def clock_alarm(remark: str, now: datetime) -> str | None:
    """That documents are from a time that is far away yet."""
    stamped = _STAMPED.search(remark)
    if stamped is None:
        return None
    newest = datetime.strptime(stamped[1], "%Y-%m-%dT%H:%M:%SZ").replace(tzinfo=timezone.utc)
    if newest - now < CLOCK:
        return None
    return f"warning: {remark.removeprefix('ok: ')}, or is behind now: set it right"


class ClockWatch:
    """Whether somebody sets the clock while a database is open, by one that nobody can set."""

    def __init__(self) -> None:
        self._ahead = time.time() - steady_clock()
        self._change, self._seen = 0.0, float("-inf")

    def alarm(self) -> str | None:
        """That it was wrong before, or is now."""
        now = steady_clock()
        change = time.time() - now - self._ahead
        if abs(change) >= CLOCK.total_seconds():
            self._ahead, self._change, self._seen = self._ahead + change, change, now
        if now - self._seen >= CLOCK_SET:
            return None
        way, end = ("forward", "earlier") if self._change > 0 else ("back", "later")
        return (
            f"warning: the clock was set {way} by {abs(self._change):.0f} seconds, so documents "
            f"with a ttl end so much {end}: look whether it is right now"
        )


def clocks_alarm(ahead: Mapping[str, float]) -> str | None:
    """That the nodes of a cluster do not agree on the time. ahead: seconds, by the other nodes."""
    off = [
        f"that of {name} is {abs(by):.1f} seconds {'ahead' if by > 0 else 'behind'}"
        for name, by in sorted(ahead.items())
        if abs(by) >= CLOCKS
    ]
    if not off:
        return None
    return (
        f"warning: clocks differ from the one here: {', '.join(off)}: set the wrong one right, for "
        "of two writes to an eventual document the one with the later time stays"
    )


def lag_alarm(seconds: float) -> str | None:
    """That a reader does not see what the owner writes."""
    if seconds < LAG:
        return None
    return (
        f"warning: what is read here is {seconds:.0f} seconds old: the owner stands still, or this "
        "process gets no time"
    )


def members_alarm(lags: Mapping[str, float], dead: Mapping[str, str]) -> str | None:
    """That members of a cluster are not there, or lack what was written some time ago. dead: why
    they are not reached."""
    found = {name: [f"is dead ({why or 'it says nothing'})"] for name, why in dead.items()}
    for name, lag in lags.items():
        if lag >= LAG:
            found.setdefault(name, []).append(f"lacks the last {lag:.0f} seconds")
    if not found:
        return None
    said = ", ".join(f"{name} {' and '.join(each)}" for name, each in found.items())
    if dead:
        return f"warning: {said}: start what is dead, or remove it if it does not come back"
    return f"warning: {said}: it is cut off or too slow"


def certificate_alarm(paths: Iterable[str | os.PathLike[str]], now: datetime) -> str | None:
    """That a certificate ends soon, or has ended."""
    ends = {path: end for path in paths if (end := certificate_end(path)) is not None}
    if not ends:
        return None
    path = min(ends, key=ends.__getitem__)
    left = ends[path] - now
    if left >= CERTIFICATE:
        return None
    day = f"{ends[path]:%Y-%m-%d %H:%M} UTC"
    if left < timedelta(0):
        return f"{path} ended on {day}: nobody can connect; put a new one there and start again"
    return (
        f"warning: {path} ends on {day}: put a new one there and start again, or nobody can connect"
    )


def tell_changes(told: dict[str, Level], checks: Mapping[str, str]) -> None:
    """Log alarms that are new, and those that have ended. told: the levels that were told of."""
    for check, text in checks.items():
        level, before = level_of(text), told.get(check, Level.OK)
        told[check] = level
        if level is before:
            continue
        if level is Level.OK:
            logger.warning("%s: is well again", check)
        else:
            logger.log(level.value, "%s: %s", check, text.removeprefix("warning: "))
