"""Waits for any of many topics or jobs. Each ends at `end`, a time of the monotonic clock."""

import contextlib
import math
import time
from collections.abc import Collection, Iterator
from itertools import chain

from velocity._core.document import Document
from velocity._core.errors import HistoryLostError, MemoryLimitError
from velocity._core.limits import Limits, check, on_cancel
from velocity.py.api.queue.arguments import EPOCH, SECOND
from velocity.py.api.queue.documents import DUE_FIELDS
from velocity.py.api.queue.info import promoted
from velocity.py.api.queue.inspection import current_info
from velocity.py.api.queue.state import QueueState
from velocity.py.api.queue.store import POLL, READY, JobStore
from velocity.py.api.queue.transitions import NO_RULES

ANY_TOPIC = ""
FINAL = "done", "dead"


def ready_topics(
    state: QueueState, groups: list[list[str]], end: float, limits: Limits
) -> list[str]:
    """Wait until a claim may succeed in some groups of topics, and return their topics."""
    if not state.wait(_union(groups), end, limits):
        return []
    return list(_bisect(state.store, groups))


def _union(groups: list[list[str]]) -> list[str]:
    topics = list(chain.from_iterable(groups))
    return [] if ANY_TOPIC in topics else topics


def _bisect(store: JobStore, groups: list[list[str]]) -> Iterator[str]:
    """Yield the topics of the groups with a ready job, given that there is one."""
    if not (middle := len(groups) // 2):
        yield from groups[0]
        return
    first, second = groups[:middle], groups[middle:]
    if is_in_first := store.wait(_union(first), 0) == READY:
        yield from _bisect(store, first)
    if not is_in_first or store.wait(_union(second), 0) == READY:
        yield from _bisect(store, second)


def finished_jobs(
    state: QueueState, groups: list[list[str]], end: float, limits: Limits
) -> list[str]:
    """Wait until some of these jobs are done, dead or missing, and return their ids."""
    ids = list(chain.from_iterable(groups))
    return state.interruptibly(limits, _await_finished, state.store, ids, end)


def _await_finished(store: JobStore, ids: list[str], end: float) -> list[str]:
    changes, unread = None, set(ids)
    can_watch = store.jobs._backend.capabilities.watch
    last_leases: dict[str, float] = {}  # their ends, which finish a job without a change
    with contextlib.ExitStack() as stack:
        while not (finished := _finished(store, unread, last_leases)):
            if (left := end - (now := time.monotonic())) <= 0:
                break
            unread = set(ids)
            if changes is not None:
                left = min(
                    left, store.wait_slice, min(last_leases.values(), default=math.inf) - now
                )
                try:
                    if (event := changes.next(max(0, left))) is not None:
                        unread = {event.id, *(id for id, at in last_leases.items() if at <= now)}
                except HistoryLostError:
                    changes = None
            elif can_watch and left > POLL:
                try:
                    changes = stack.enter_context(store.jobs.watch({"_id": {"$in": ids}}))
                    stack.enter_context(on_cancel(changes.close))
                except MemoryLimitError:  # the change buffer does not fit
                    can_watch = False
            else:
                time.sleep(min(left, POLL))
            check()
    return finished


def _ends_with_lease(job: Document) -> bool:
    """Whether a held job is dead or removed if its lease ends."""
    fields = promoted(job, job["due"], NO_RULES, job["due"])
    return fields is None or fields["state"] == "dead"


def _finished(store: JobStore, ids: Collection[str], last_leases: dict[str, float]) -> list[str]:
    """Return the ids of the finished jobs, and update `last_leases` for the others."""
    unfinished = set()
    for job in store.jobs._unpinned().find({"_id": {"$in": list(ids)}}, fields=DUE_FIELDS):
        last_leases.pop(job.id, None)
        if job["state"] == "held" and _ends_with_lease(job):
            if (info := current_info(store, job.id)) is None or info.state in FINAL:
                continue
            left = (info.due - EPOCH).total_seconds() - store.time() / SECOND
            last_leases[job.id] = time.monotonic() + max(POLL, left)
        if job["state"] in ("delayed", "ready", "held"):
            unfinished.add(job.id)
    return [id for id in ids if id not in unfinished]
