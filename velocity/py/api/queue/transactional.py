"""The queue calls of a Transaction."""

from __future__ import annotations

import contextlib
from typing import TYPE_CHECKING, Any

from velocity._core.engine import new_job_id
from velocity._core.errors import (
    ConflictError,
    QueryError,
    VelocityError,
    collection_dropped_error,
    lease_lost,
)
from velocity.py.api.queue.arguments import SECOND, job_fields, own_id, timing
from velocity.py.api.queue.events import DONE, Event
from velocity.py.api.queue.job import Job, is_still_held
from velocity.py.api.queue.purging import awaits_removal
from velocity.py.api.queue.queue import Queue
from velocity.py.api.queue.records import Enqueued, Write
from velocity.py.api.queue.results import (
    REJECTIONS,
    converted,
    encodable,
    fewer_results,
    is_droppable,
    report,
    result_fields,
)
from velocity.py.api.queue.store import JobStore, plain_ops
from velocity.py.api.writes.attempts import Attempts

if TYPE_CHECKING:
    from velocity.py.api.backend import Op
    from velocity.py.api.collection import Collection
    from velocity.py.api.queue.state import QueueState
    from velocity.py.api.transactions.transaction import Transaction


def _join(tx: Transaction, queue: Queue) -> None:
    tx._check_active()
    if queue._state.db() is not tx._db:
        raise QueryError(
            f"queue {queue.name!r} belongs to another database handle. Begin the transaction on "
            "the handle that opened the queue"
        )
    tx._handle(queue.name)  # checks that it can be committed with the other collections


def enqueue(
    tx: Transaction,
    queue: Queue,
    body: Any,
    topic: Any,
    priority: Any,
    key: Any,
    id: Any,
    *times: Any,
) -> str | None:
    if not isinstance(queue, Queue):
        raise QueryError(f"queue must be a Queue, got {type(queue).__name__}. Use db.queue(name)")
    _join(tx, queue)
    fields = job_fields(queue._stored_body(body), topic, priority, key)
    delay, at, ttl = timing(*times)
    job_id: str = new_job_id() if id is None else own_id(id)
    succeeds = id is not None and any(
        job.id == id and job._state is queue._state for job in tx._completed or ()
    )
    if (queue.name, job_id) in tx._enqueued:
        return None
    store = queue._state.store
    if not succeeds and (old := tx.get(queue.name, job_id)) is not None:
        if not awaits_removal(store, old):
            return None
        tx.delete(queue.name, job_id)
    document = store.new_job(fields, store.time(), delay, at)
    if key is not None:
        queue._state.require_rules("key", keys=True)
    if key is not None or succeeds:
        _defer(tx, queue.name, job_id, document, document["position"] if delay or at else 0, ttl)
    else:
        tx.insert(queue.name, job_id, document, ttl=ttl / SECOND or None)
    return job_id


def _defer(tx: Transaction, queue: str, id: str, fields: Any, at: int, ttl: int) -> None:
    """Add a job that gets its place at the commit, and that the transaction does not see."""
    handle = tx._handle(queue)
    stored = handle._backend.validate(("put", handle, id, fields, None, None))
    tx._ops.extend(())  # after any use of the tables, the core leaves the commit to Python
    tx._enqueued = tx._enqueued or {}
    tx._enqueued[queue, id] = Enqueued(handle, id, stored, at, ttl)


def complete(tx: Transaction, job: Job, result: Any) -> None:
    if not isinstance(job, Job):
        raise QueryError(f"job must be a Job, got {type(job).__name__}")
    job._is_enlisted = True
    try:
        _join(tx, job._queue)  # which may look up the queue
    except VelocityError as error:
        job._settlement_failed(error)
        raise
    if tx._completed is None:
        tx._completed = {}
    if is_droppable(job, result):
        tx._ops.extend(())  # the core leaves the commit to Python, which can drop the result
    tx._completed[job] = encodable(job, converted(job, result))


def is_enlisted(job: Job) -> bool:
    """Return whether the job has been passed to `Transaction.done`."""
    return job._is_enlisted


def is_committed(job: Job) -> bool:
    """Return whether the job has been passed to `Transaction.done`, and is settled."""
    return job._is_enlisted and job._is_settled


def commit(tx: Transaction, ops: list[Op], results: dict[Job, Any]) -> list[int]:
    """Apply the operations together with the completions and the deferred jobs."""
    try:
        versions = _commit(tx, ops, results)
    except REJECTIONS as error:
        if (fewer := fewer_results(results, error)) is None:
            raise
        return commit(tx, ops, fewer)
    for job, result in results.items():
        job._ended(True)
        report(job, result)
    return versions[: len(ops)]


def _commit(tx: Transaction, ops: list[Op], results: dict[Job, Any]) -> list[int]:
    stores = [job._state.store for job in results] or [
        _store_of(tx, new.jobs) for new in tx._enqueued.values()
    ]
    if all(store.has_rules and not store.commits_in_client for store in stores):
        done = [_done_op(tx, job, result) for job, result in results.items()]
        enqueued = map(Enqueued.to_op, tx._enqueued.values())
        return tx._apply_validated([*ops, *done, *enqueued])
    return _commit_conditionally(tx, ops, results)


def report_failure(jobs: dict[Job, Any], error: BaseException | None) -> None:
    """Update the jobs of a transaction that has ended with this error."""
    is_lost = isinstance(error, ConflictError) and error.code == "lease_lost"
    for job in jobs:
        if not isinstance(error, ConflictError):  # the transaction may run again, for any time
            job._settlement_failed(error)
        with contextlib.suppress(VelocityError):  # must not replace the error
            if is_lost and (len(jobs) == 1 or not is_still_held(job)):
                job._ended(False)


def _done_op(tx: Transaction, job: Job, result: Any) -> Any:
    """Return an operation that only the core knows, and so is not an Op of every backend."""
    jobs, terms = tx._handle(job._queue.name), [job._token, job._keep]
    return "done", jobs, job.id, result_fields(job, result), terms, None


def _commit_conditionally(tx: Transaction, ops: list[Op], results: dict[Job, Any]) -> list[int]:
    """The jobs are read only now, and again after a conflict, because each renewal changes them."""
    completions, written = _completions(tx, results)
    with Attempts("the commit", lambda: [jobs for _, jobs, *_ in [*ops, *completions]]) as attempts:
        while attempts.begin():
            try:
                versions = tx._apply_validated(
                    ops + plain_ops(completions + _puts(tx, completions))
                )
                break
            except ConflictError:
                before, (completions, written) = completions, _completions(tx, results)
                if [each.stamp for each in before] == [each.stamp for each in completions]:
                    raise
    for new in tx._enqueued.values():
        written.setdefault(_store_of(tx, new.jobs), []).append(new.fields)
    for store, documents in written.items():
        store.after_writes(documents)
    return versions


def _store_of(tx: Transaction, jobs: Collection) -> JobStore:
    states: list[QueueState] = tx._db._entries.of(jobs).queues
    if not states:
        raise collection_dropped_error(jobs.name)
    return states[0].store


def _puts(tx: Transaction, completions: list[Write]) -> list[Write]:
    """Give the deferred jobs their places. A replacement wins over a job's own successor."""
    replaced = {(each.jobs.name, each.id) for each in completions if each.kind == "put"}
    puts: list[Write] = []
    for new in tx._enqueued.values():
        if (new.jobs.name, new.id) not in replaced:
            store = _store_of(tx, new.jobs)
            job = store.new_job(new.fields, store.time(), 0, new.at, len(puts))
            puts.append(Write("put", new.jobs, new.id, job, new.ttl / SECOND or None, None))
    return puts


def _completions(
    tx: Transaction, results: dict[Job, Any]
) -> tuple[list[Write], dict[JobStore, list[Any]]]:
    """Return the writes, and the jobs as they are now.

    The jobs of a queue are read in one call, so that the commit can fit between two renewals.
    """
    read: dict[JobStore, list[Any]] = {}
    by_queue: dict[Queue, list[Job]] = {}
    for job in results:
        by_queue.setdefault(job._queue, []).append(job)
    writes = []
    for queue, jobs in by_queue.items():
        store = queue._state.store
        documents, now = store.jobs._tentative().get_many([job.id for job in jobs]), store.time()
        read.setdefault(store, []).extend(documents)
        for job, document in zip(jobs, documents):
            done = Event(DONE, job._token, job._keep, fields=result_fields(job, results[job]))
            if document is None or (write := store.write_for(document, done, now)) is None:
                raise lease_lost(queue.name, job.id)
            writes.append(write._replace(jobs=tx._handle(queue.name)))
    return writes, read
