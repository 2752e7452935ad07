"""Makes a queue of a collection: an empty one, or one that holds the imported jobs of a queue."""

from __future__ import annotations

from contextlib import closing, suppress
from typing import TYPE_CHECKING

from velocity._core.errors import ConfigError, ConflictError, ConsistencyError, NotFoundError
from velocity.py.api.definitions.replication import is_unreplicated
from velocity.py.api.queue.documents import INDEXES, RESERVED
from velocity.py.api.queue.recognition import queue_fields
from velocity.py.records.enums import Consistency

if TYPE_CHECKING:
    from velocity.py.api.backend import Op
    from velocity.py.api.collection import Collection
    from velocity.py.api.database import VelocityDB


def holds_jobs(collection: Collection) -> bool:
    """Return whether a collection has documents, and all of them are those of a queue."""
    has_documents = False
    for document in collection.scan():
        if queue_fields(document.id, document.fields) is None:
            return False
        has_documents = True
    return has_documents


def adopt(db: VelocityDB, jobs: Collection, level: Consistency | None = None) -> None:
    """Make a queue of a collection that `holds_jobs`. `level` is the one that the caller requires.

    The indexes come last, so the next call repeats one that was interrupted.
    """
    reject_eventual(jobs.name, jobs.consistency)
    reject_cache(db)
    if level is None and is_unreplicated(db, jobs):
        raise ConsistencyError(
            f"the imported queue {jobs.name!r} has the consistency level 'local', so the other "
            "nodes do not share it",
            remedy="Export it, drop its collection, and import it with 'velocity import'",
        )
    has_rules = has_keys = False
    for document in jobs.scan():
        fields = queue_fields(document.id, document.fields) or document.fields
        has_rules |= document.id.startswith(RESERVED)
        has_keys |= "key" in fields
        if document.expires is None and fields != document.fields:  # a table has no expiry times
            replace: Op = "replace", jobs, document.id, fields, None, document._stamp
            with suppress(ConflictError, NotFoundError):  # another process was faster
                jobs._backend.apply([replace])
    if has_rules or has_keys:
        enable_rules(jobs, has_keys)
    create_indexes(jobs)
    if has_keys:
        follow_rules(jobs)


def create_indexes(jobs: Collection) -> None:
    """Create those indexes of a queue that a collection lacks."""
    present = {index.name for index in jobs.indexes}
    for name, (fields, where) in INDEXES.items():
        if name not in present:
            jobs.create_index(fields, where=where, name=name)


def enable_rules(jobs: Collection, keys: bool) -> None:
    """Prepare a queue for rules, and for `keys`, that are written to its collection directly.

    Raises ConfigError if the backend would ignore them.
    """
    with closing(jobs._job_store()) as store:
        store.enable(f"queue {jobs.name!r} has stored rules, so it", keys)


def follow_rules(jobs: Collection) -> None:
    """Return once all clients follow the rules and keys that were written to a collection."""
    with closing(jobs._job_store()) as store:
        store.publish_rules()
        store.review_keys()


def reject_eventual(name: str, level: Consistency | None) -> None:
    if level is Consistency.EVENTUAL:
        raise ConsistencyError(
            f"queue {name!r} cannot have the consistency level 'eventual', which has no atomic "
            "claims. Use 'strong' or 'quorum'"
        )


def reject_cache(db: VelocityDB) -> None:
    if db.config.evict:
        raise ConfigError(
            "a database with evict=True cannot have queues or locks, because it would evict them. "
            "Use a separate database"
        )
