"""Reports unfinished changes of definitions, and withdraws those whose owners are gone."""

from __future__ import annotations

import time
from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

from velocity._core.errors import NotFoundError, PermissionDeniedError, VelocityError
from velocity.py.api.collection import Collection
from velocity.py.external import leases
from velocity.py.external.leases import Observer, State
from velocity.py.external.pending import FILLING, PENDING, metadata_of
from velocity.py.external.primitives import CatalogEntry

if TYPE_CHECKING:
    from velocity.py.external.backend import StorageBackend

GRACE = 50.0  # seconds after a lease has expired, in which a restarted owner can resume its check
_UNKNOWN_CALL = "create_index or evolve"


def health_check(collections: Iterable[tuple[CatalogEntry, State | None]]) -> str:
    """Return the result of the check `definitions` for collections and their leases."""
    running, warnings = [], []
    for entry, lease in collections:
        subject, metadata = f"collection {entry.name!r}", metadata_of(entry)
        if lease is not None and leases.is_held(lease):
            running.append(f"{lease['call']} of {subject} is running in {lease['process']}")
        elif metadata.get(FILLING):
            warnings.append(
                f"evolve of {subject} was abandoned, so documents may lack the schema's defaults. "
                "Call evolve() with its schema to finish it"
            )
        elif lease is not None and (lease["token"] or not leases.rejection_of(lease)):
            warnings.append(
                f"{lease['call']} of {subject} was abandoned. Repeat the call to finish it, or "
                "wait a minute and call compact() to discard it"
            )
        elif metadata.get(PENDING):
            warnings.append(
                f"{_UNKNOWN_CALL} of {subject} was abandoned, and slows writes. Repeat the call to "
                "finish it, or call compact() to discard it"
            )
    text = "; ".join(sorted(warnings) + sorted(running))
    return f"{'warning' if warnings else 'ok'}: {text}" if text else "ok"


def discard(
    backend: StorageBackend, collections: Iterable[tuple[CatalogEntry, State | None]]
) -> None:
    """Remove abandoned jobs that have not taken effect. An owner that is alive starts again."""
    for entry, lease in collections:
        metadata = metadata_of(entry)
        if lease is None and not metadata.get(PENDING):
            continue
        if lease is not None and lease["token"] and leases.age(lease) < leases.DURATION + GRACE:
            continue
        job = backend._job_type(backend, backend.collection_type(backend, entry), "compact")
        with suppress(NotFoundError, PermissionDeniedError), job.lease:
            job.lease.is_unfinished = FILLING in metadata
            if job.lease.take(lease):
                job.settle()
                job.withdraw()
                job.clean_up()


class PendingMonitor:
    """Lets a writer withdraw an abandoned pending definition, which slows all writes."""

    def __init__(self) -> None:
        self._observers: dict[int, tuple[Observer, float]] = {}  # with the time of the next reading

    def notice(self, backend: StorageBackend, collection: Collection, entry: CatalogEntry) -> None:
        if PENDING.encode() not in entry.metadata:  # cheaper than decoding it
            return
        observer, due = self._observers.get(entry.number) or (Observer(), 0.0)
        if time.monotonic() < due:
            return
        self._observers[entry.number] = observer, time.monotonic() + leases.RENEWAL
        # Without a lease, nothing tells whether the owner is alive.
        if not any(each.get("leased") for each in metadata_of(entry).get(PENDING, {}).values()):
            return
        with suppress(VelocityError):  # the write does not depend on it
            lease = backend._job_type.lease_store(backend, collection).read()
            if observer.is_expired(lease, GRACE):
                call = _UNKNOWN_CALL if lease is None else lease["call"]
                job = backend._job_type(backend, collection, call)
                with job.lease:
                    job.lease.is_unfinished = lease is not None  # `health` still reports it
                    if job.lease.take(lease):
                        job.withdraw()
