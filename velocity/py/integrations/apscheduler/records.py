"""JobRecords: the documents of APScheduler's jobs.

| field | value |
| --- | --- |
| `state` | The pickled job |
| `next` | The next run time in seconds since 1970, or None if paused. It overrides `state` |
| `fired` | The latest run time for which a run was queued |
| `revision` | A random string that every write changes, for conditional writes |
| `writer` | The store and process of the latest write |
"""

import logging
import os
import pickle
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, tzinfo
from typing import Any

import velocity
from velocity.py.integrations.apscheduler.framework import restore_job
from velocity.py.integrations.apscheduler.times import keeps_next_run
from velocity.py.integrations.levels import strong_collection
from velocity.py.language.arguments import any_ties


def seconds(moment: datetime | None) -> float | None:
    return None if moment is None else moment.timestamp()


def zone_of(job: Any) -> tzinfo:
    return job.next_run_time.tzinfo if job.next_run_time else UTC


def pickled(job: Any) -> bytes:
    return pickle.dumps(job.__getstate__(), protocol=5)


def new_revision() -> str:
    return os.urandom(12).hex()


def _set_next_run(job: Any, due: float | None) -> None:
    if due != seconds(job.next_run_time):
        job.next_run_time = None if due is None else datetime.fromtimestamp(due, zone_of(job))


class JobRecords:
    def __init__(self, db: velocity.VelocityDB, name: str, scheduler: Any, alias: str) -> None:
        self.jobs = strong_collection(db, name)
        self.jobs.create_index("next")
        self.logger = logging.getLogger(f"apscheduler.jobstores.{alias}")
        self.db, self.scheduler, self.alias, self._name = db, scheduler, alias, new_revision()
        self._skipped: dict[str, str] = {}  # the revision of each job that is unusable here

    @property
    def _writer(self) -> str:
        return f"{self._name}.{os.getpid()}"

    def stamped(self, **fields: Any) -> dict[str, Any]:
        """Return the fields of a write."""
        return {**fields, "revision": new_revision(), "writer": self._writer}

    def swap(
        self, tx: velocity.Transaction, read: velocity.Document, fields: dict[str, Any] | None
    ) -> bool:
        """Update a job, or delete it if `fields` is None, unless it has changed."""
        stored = tx.get(self.jobs.name, read.id)
        if stored is None or stored["revision"] != read["revision"]:
            return False
        if fields is None:
            tx.delete(self.jobs.name, read.id)
        else:
            tx.update(self.jobs.name, read.id, fields)
        return True

    def replace(self, job: Any) -> None:
        """Store a new definition of a job, even if its last run has just removed it."""

        def write(tx: velocity.Transaction) -> Any:
            fields = self.stamped(state=pickled(job), next=seconds(job.next_run_time))
            if (stored := tx.get(self.jobs.name, job.id)) is not None:
                fields["fired"] = stored.get("fired")
                if self._continues(stored, job):
                    fields["next"] = stored["next"]
            tx.put(self.jobs.name, job.id, fields)
            return fields["next"]

        _set_next_run(job, self.db.run_transaction(write))

    def _continues(self, stored: velocity.Document, job: Any) -> bool:
        try:
            old = self.load(stored)
        except Exception:  # its function may have been renamed
            return False
        return keeps_next_run(old, job, datetime.now(zone_of(old)), stored.get("fired"))

    def watch(self) -> velocity.Watch:
        """Watch the writes of others. A scheduler wakes itself for its own."""
        return self.jobs.watch({"writer": {"$ne": self._writer}})

    def restore(self, state: bytes) -> Any:
        return restore_job(pickle.loads(state), self.scheduler, self.alias)

    def load(self, document: velocity.Document) -> Any:
        job = self.restore(document["state"])
        _set_next_run(job, document["next"])
        return job

    def loaded(
        self, documents: Iterable[velocity.Document]
    ) -> Iterator[tuple[velocity.Document, Any]]:
        """Yield each document with its job, except for those that cannot be loaded."""
        for document in documents:
            try:
                job = self.load(document)
            except Exception:
                self.skip(document)
            else:
                self._skipped.pop(document.id, None)
                yield document, job

    def skip(self, document: velocity.Document) -> None:
        """Log the current exception, and ignore the job. A process with other code may run it."""
        if self._skipped.get(document.id) != (revision := document.get("revision", "")):
            self._skipped[document.id] = revision
            self.logger.exception("Job %r is unusable in this process, and is skipped", document.id)

    def _usable(self, condition: dict[str, float]) -> dict[str, Any]:
        if not self._skipped:
            return {"next": condition}
        return {"next": condition, "revision": {"$nin": list(self._skipped.values())}}

    def due(self, now: datetime) -> Iterable[velocity.Document]:
        return self.jobs.find(self._usable({"$lte": now.timestamp()}), sort=["next", "_id"])

    def next_time(self) -> float | None:
        first = self.jobs.find_one(
            self._usable({"$gt": -1e18}), sort=any_ties("next"), fields=["next"]
        )
        return None if first is None else float(first["next"])
