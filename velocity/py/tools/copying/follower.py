"""Follower: applies the changes of a live source until the cut-over."""

import time
from collections.abc import Callable
from concurrent.futures import wait
from functools import partial
from threading import Event

from velocity._core.errors import ConflictError, HistoryLostError, NotFoundError, SchemaError
from velocity.py.api.definitions.definition import Definition
from velocity.py.records.copying import CopyPhase, CopyProgress
from velocity.py.tools.copying.feeds import draining
from velocity.py.tools.copying.job import CopyJob, not_verified, retried
from velocity.py.tools.copying.mirror import Mirror

# Times in seconds.
POLL = 0.05
CATALOG_POLL = 1.0
QUIET = 0.25  # without a write, before the source counts as stopped; above its `flush_interval`
LATE = 60.0  # a write this long after the stop is not part of the backlog, despite clock skew

FINAL_ROUNDS = 8  # that may still find changes, once the backlog is applied


class Follower:
    def __init__(self, job: CopyJob, stop: Event) -> None:
        self._job, self._stop = job, stop
        self._catalog_due = 0.0
        self._changes = 0

    def run(self) -> None:
        """Return when `stop` is set and the target is equal to the source."""
        with (
            draining(lambda: [each.source_feed for each in self._mirrors]),
            draining(lambda: [each.target_feed for each in self._mirrors]),
        ):
            self._follow()

    def _follow(self) -> None:
        while not self._stop.is_set() or self._is_scanning or not self._catalog_due:
            if not self._round() and not self._is_scanning:
                time.sleep(POLL)
        late, rounds = time.time_ns() + int(LATE * 1e9), 0
        while rounds < FINAL_ROUNDS:
            has_backlog = any(each.is_behind and each.newest < late for each in self._mirrors)
            if not has_backlog and not self._is_scanning:
                rounds += 1
                time.sleep(QUIET)
            self._catalog_due = 0.0
            is_active = self._round()
            if not is_active and all(each.is_settled for each in self._mirrors):
                return
        raise self._failure(is_active)

    @property
    def _mirrors(self) -> list[Mirror]:
        return list(self._job.mirrors.values())

    @property
    def _is_scanning(self) -> bool:
        return any(each.phase for each in self._mirrors)

    def _round(self) -> bool:
        """Continue one pass, and apply all changes. Return whether the source has changed."""
        job, is_active = self._job, False
        retried(job.refresh_source)
        if time.monotonic() >= self._catalog_due:
            try:
                is_active = retried(job.update_catalog)
            except NotFoundError:  # dropped since it was listed
                return True
            self._catalog_due = time.monotonic() + CATALOG_POLL
        for mirror in [each for each in self._mirrors if each.phase][:1]:
            self._attempt(mirror, partial(job.step, mirror))
        # In threads, since each change stream of MongoDB takes a while to confirm its end.
        before = {each: each.changes for each in self._mirrors}
        futures = {each: job.pool.submit(retried, partial(_catch_up, each)) for each in before}
        wait(futures.values())
        for mirror, future in futures.items():
            self._attempt(mirror, future.result)
        changes = sum(each.changes - count for each, count in before.items())
        self._changes += changes
        if self._catalog_due and not self._is_scanning:
            phase: CopyPhase = "finishing" if self._stop.is_set() else "following"
            caught_up = all(each.is_caught_up for each in self._mirrors)
            job.options.progress(CopyProgress(phase, None, self._changes, caught_up=caught_up))
        return is_active or bool(changes) or not self._catalog_due

    def _attempt(self, mirror: Mirror, work: Callable[[], object]) -> None:
        """Recover if a collection was dropped or redefined, or has lost its history."""
        name = mirror.source.name
        try:
            work()
            return
        except HistoryLostError:
            self._attempt(mirror, partial(retried, mirror.recover))
        except NotFoundError:
            self._job.discard(name)
        except SchemaError:  # an index that the source has just dropped may reject a document
            if Definition.of(mirror.source).has_rules_of(mirror.definition):
                raise
        self._catalog_due = 0.0

    def _failure(self, is_active: bool) -> ConflictError:
        for mirror in [] if is_active else self._mirrors:
            if differences := mirror.remaining_differences() or mirror.define():
                return not_verified(mirror.source.name, str(differences), follow=True)
        return ConflictError(
            "the source or the target is still being written. The copy is unfinished. Run it "
            "again, and stop all writers before you stop the copy"
        )


def _catch_up(mirror: Mirror) -> None:
    mirror.apply_changes()
    if not mirror.phase and not mirror.is_defined and not mirror.define():
        mirror.apply_changes()  # evolve may have rewritten documents
