"""Opens and lists queues. A queue is a collection that has the indexes of one."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any

from velocity._core.engine import QueueCalls
from velocity._core.errors import (
    ConfigError,
    NotFoundError,
    PermissionDeniedError,
    ReadOnlyError,
    VelocityError,
)
from velocity._core.usage import unchecked
from velocity.py.api.definitions.definition import is_queue
from velocity.py.api.queue.adoption import (
    adopt,
    create_indexes,
    holds_jobs,
    reject_cache,
    reject_eventual,
)
from velocity.py.api.queue.documents import INDEXES, SETTINGS
from velocity.py.api.queue.queue import DirectQueue, Queue
from velocity.py.api.queue.schedules import STEP, follow_clock
from velocity.py.api.queue.settings import checked_setting
from velocity.py.api.queue.state import QueueState
from velocity.py.config.settings import consistency_setting, flag_setting
from velocity.py.records.enums import Consistency

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.api.database import VelocityDB

LOCKS = "velocity_locks"  # the collection of all locks


def open_queue(
    db: VelocityDB,
    name: str,
    lease: Any,
    max_attempts: Any = None,
    keep: Any = 0,
    consistency: Any = None,
    create: bool = True,
    model: Any = None,
) -> Queue:
    make: Callable[..., Queue] = Queue
    if model is not None:
        from velocity.py.api.queue.typed import TypedQueue, body_binding

        make = partial(TypedQueue, body_binding(model, db._backend.default))
    lease, keep = checked_setting("lease", lease), checked_setting("keep", keep)
    most = checked_setting("max_attempts", max_attempts)
    level = None if consistency is None else consistency_setting("consistency", consistency)
    state = _state(db, name, level, flag_setting("create", create))
    if model is None and isinstance(state.store, QueueCalls):
        make = DirectQueue
    return make(state, db.collection(name), lease, most, keep)


def list_queues(db: VelocityDB) -> list[str]:
    names = []
    for name in db.list_collections():
        with contextlib.suppress(NotFoundError):  # dropped concurrently
            if name != LOCKS and is_queue(db.collection(name).indexes):
                names.append(name)
    return names


def _state(db: VelocityDB, name: str, level: Consistency | None, create: bool) -> QueueState:
    reject_eventual(name, level)
    try:
        jobs = db._handle(name)
    except NotFoundError:
        if not create:
            raise _not_found(name) from None
        reject_cache(db)
        db.create_collection(
            name,
            consistency=level or Consistency.STRONG,
            if_not_exists=True,
            shard=False,
        )
        jobs = db._handle(name)
    if level not in (None, jobs.consistency):
        db.create_collection(name, consistency=level, if_not_exists=True)  # raises
    entry = db._entries.of(jobs)
    if not entry.queues:
        reject_eventual(name, jobs.consistency)
        if not is_queue(jobs.indexes):
            _make_queue(db, jobs, level, create)
        state = QueueState(db, jobs)
        if create:
            state.store.prepare()
        if create and name != LOCKS:
            _adopt_rules(state)
        if name != LOCKS:
            with contextlib.suppress(VelocityError):  # for example, the handle is read-only
                if jobs.get(SETTINGS) is not None:  # otherwise it has no schedules
                    follow_clock(state.store, STEP)
        db._entries.add_queue(entry, state)
    state = entry.queues[0]
    if create:  # already now, because a handshake needs the server's GIL
        state.prepare_renewals()
    return state


def _make_queue(db: VelocityDB, jobs: Collection, level: Consistency | None, create: bool) -> None:
    """Make a queue of a collection that lacks its indexes, or raise the reason against it."""
    if holds_jobs(jobs):
        # A handle that may not create the indexes can still inspect the jobs.
        with contextlib.suppress(PermissionDeniedError, ReadOnlyError):
            unchecked(adopt, db, jobs, level)  # a transaction's block may open a queue
        return
    if not create:
        raise _not_found(jobs.name)
    reject_cache(db)
    # In this order: another process puts its first job after it has created the indexes.
    if len(jobs) > 0 and not any(index.name in INDEXES for index in jobs.indexes):
        raise ConfigError(
            f"collection {jobs.name!r} has documents and is not a queue. Choose another name"
        )
    create_indexes(jobs)


def _adopt_rules(state: QueueState) -> None:
    """Prepare the backend for the stored rules, and build the index that a `key_limit` lacks.

    A copy may have brought them to a backend that would ignore them.
    """
    if state.jobs.get(SETTINGS) is not None:
        with contextlib.suppress(PermissionDeniedError, ReadOnlyError):
            state.require_rules(f"queue {state.jobs.name!r} has stored rules, so it")


def _not_found(name: str) -> NotFoundError:
    return NotFoundError(f"queue {name!r} does not exist")
