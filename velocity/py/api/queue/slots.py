"""Slots: decides which slots of a worker may claim, so that one job cannot harm the others.

A *suspect* is a job that may have crashed a worker. A crash costs every held job an attempt, so
suspects cannot wait for their turn while held. The slot that claims one releases it and begins an
*isolation*, in which slots end instead of claiming. Then one new slot at a time claims alone.
"""

from __future__ import annotations

import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from velocity._core.errors import VelocityError
from velocity.py.api.queue.settlement import release_all

if TYPE_CHECKING:
    from velocity.py.api.queue.job import Job

ISOLATION = 5.0  # seconds after which claims resume, although a suspect is still running
SUSPECT_ATTEMPT = 3  # so that one kill does not isolate jobs that have attempts to spare
_EXPIRED = "the lease expired"


@dataclass(eq=False)
class Slot:
    claims_alone: bool = False  # in its first claim
    is_claiming: bool = True  # until its job is admitted or released
    has_suspect: bool = False
    job: Job | None = None
    runner: Any = None  # its thread or task
    is_abandoned: bool = False  # its job was lost, and another slot has replaced it


class Slots:
    """Needs no lock: only the supervisor adds slots, and a slot announces a claim before it checks
    for an isolation.
    """

    def __init__(self, concurrency: int) -> None:
        self.all: set[Slot] = set()
        self._concurrency, self._isolation_end = concurrency, 0.0

    @property
    def is_isolating(self) -> bool:
        return time.monotonic() < self._isolation_end

    def active(self) -> list[Slot]:
        return [slot for slot in self.all.copy() if not slot.is_abandoned]

    def running(self) -> dict[Slot, Job]:
        return {slot: job for slot in self.active() if (job := slot.job) is not None}

    def missing(self) -> list[Slot]:
        """Return the slots that the supervisor must start."""
        is_isolating, active = self.is_isolating, self.active()
        free = self._concurrency - len(active)
        if not is_isolating:
            return [Slot() for _ in range(free)]
        must_wait = not free or any(slot.is_claiming or slot.has_suspect for slot in active)
        return [] if must_wait else [Slot(claims_alone=True)]

    def begin_claim(self, slot: Slot) -> bool:
        """Return False if the slot must end instead."""
        slot.is_claiming, slot.has_suspect = True, False
        return not slot.is_abandoned and (slot.claims_alone or not self.is_isolating)

    def admit_retry(self, slot: Slot, job: Job) -> bool:
        """Return whether a job may run again now, or else release it. This calls the database."""
        if self._concurrency == 1 or not _is_suspect(job):
            return True
        if not self.is_isolating and any(each.has_suspect for each in self.active()):
            return True  # waiting for that long one would stall the queue
        self._isolation_end = time.monotonic() + ISOLATION
        slot.has_suspect = slot.claims_alone
        if not slot.claims_alone:
            release_all([job])
        return slot.claims_alone

    def end_claim(self, slot: Slot) -> bool:
        """Return whether to wake the supervisor."""
        concerns_isolation = slot.claims_alone or self.is_isolating
        if slot.claims_alone and not slot.has_suspect:
            self._isolation_end = 0.0
        slot.is_claiming = slot.claims_alone = False
        return concerns_isolation


def _is_suspect(job: Job) -> bool:
    try:
        stored = job._state.jobs.find_one({"_id": job.id}, fields=["error", "max_attempts"])
    except VelocityError:
        return True
    if stored is None or stored.get("error", _EXPIRED) != _EXPIRED:  # a full database stores none
        return False
    return job.attempts >= SUSPECT_ATTEMPT or job.attempts == stored.get("max_attempts")
