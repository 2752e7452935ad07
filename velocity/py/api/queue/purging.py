"""Removes the jobs that wait, wherever they are stored, and cancelled jobs without a worker."""

import math
from collections.abc import Mapping

from velocity._core.document import Document
from velocity._core.errors import MemoryLimitError, StorageError
from velocity.py.api.queue.documents import SETTINGS
from velocity.py.api.queue.events import CANCEL
from velocity.py.api.queue.info import info_of
from velocity.py.api.queue.inspection import expired, is_in
from velocity.py.api.queue.store import JobStore
from velocity.py.api.writes.filtered_writes import delete_if_unchanged

BATCH = 10_000  # jobs


def purge(store: JobStore, topic: Mapping[str, str]) -> int:
    try:
        total = _purge_held(store, topic)
    except MemoryLimitError, StorageError:  # that needs space, which the deletes free
        return _purge_waiting(store, topic) + _purge_held(store, topic)
    return total + _purge_waiting(store, topic)


def _purge_held(store: JobStore, topic: Mapping[str, str]) -> int:
    """Remove the jobs that are ready because their leases have ended, and then replacements."""
    total = sum(
        store.apply(CANCEL, [[job.id, 0, None]], 0, 0)[0]
        for job, fields in expired(store.jobs, topic, store.time())
        if fields and fields["state"] != "dead" and is_in(topic, fields)
    )
    if SETTINGS not in store.jobs:  # replacements require rules, and no index finds them
        return total
    replaced = {"state": "held", "next.topic": topic.get("topic", {"$gte": ""})}
    removal = {"$unset": {"next": ""}}
    try:
        store.jobs.update_where(replaced, removal)
    except MemoryLimitError:  # their bodies may exceed query_memory
        store.jobs.update_where(replaced, removal, batch_size=1)
    return total


def _purge_waiting(store: JobStore, topic: Mapping[str, str]) -> int:
    waiting = {"state": {"$in": ["delayed", "ready"]}, **topic}
    total, removed = 0, math.inf
    while removed >= BATCH:
        total += (removed := store.jobs.delete_where(waiting, limit=BATCH))
    return total


def awaits_removal(store: JobStore, job: Document) -> bool:
    """Whether this is a cancelled job whose lease has ended. The queue no longer reports it."""
    return bool(job.get("cancelled")) and info_of(store.jobs, job, store.time()) is None


def free_id(store: JobStore, id: str) -> bool:
    """Remove the job with this id if it awaits its removal, and return whether the id is free."""
    job = store.jobs.get(id)  # a query without the body would wait for the server's GIL
    if job is None:  # any claim may have removed it
        return True
    if not awaits_removal(store, job):
        return False
    if delete_if_unchanged(store.jobs, job):
        store.after_writes([job])
    return True
