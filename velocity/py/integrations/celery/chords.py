"""Chord: counts the finished tasks of a chord's header, and sends its callback after the last one.

One transaction stores a task's result, records the task as a part of the chord and, if it is the
last, enqueues the callback. Parts are stored by task id, so a task that runs twice counts once. A
callback for another broker is published before the commit: it can be repeated, but not lost.

The state of an unfinished chord expires if no task finishes for one time to live. Its other
documents last twice as long, so it suffices to renew them once in each time to live.
"""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Callable, Mapping, Sequence
from contextvars import copy_context
from functools import cached_property
from itertools import islice
from typing import TYPE_CHECKING, Any

from celery import maybe_signature, states
from celery.exceptions import ChordError
from celery.result import ResultSet, result_from_tuple

import velocity
from velocity._core.loggers import child_logger
from velocity.py.api.queue.outages import FULL
from velocity.py.integrations.celery import task_writes
from velocity.py.integrations.celery.outbox import OUTAGES, Outbox
from velocity.py.integrations.celery.storage import CHORDS, RESULTS, collection

if TYPE_CHECKING:
    from velocity.py.integrations.celery.results import ResultBackend

logger = child_logger("celery")

Write = tuple[str, dict[str, Any], float | None]  # the id, fields and time to live of a result
State = dict[str, Any]

NEW: State = {"run": 0, "size": None, "added": 0, "count": 0, "joined": False}
IDLE_MIN = 7 * 86400  # seconds for which a chord waits for its next task, by default
RENEWAL_BATCH = 50  # documents


def _idle_limit(backend: ResultBackend) -> float | None:
    if (configured := backend.app.conf.get("result_chord_expires")) is not None:
        return float(backend.prepare_expires(configured)) or None
    return max(float(backend.expires), IDLE_MIN) if backend.expires else None


class Chord:
    """The documents of one chord: its state, its parts, and the structure of a nested header.

    A frozen chord can be applied again with the same ids. So the documents other than the state
    belong to a run, whose number is in their ids.
    """

    def __init__(self, backend: ResultBackend, group_id: str) -> None:
        self._backend, self._db = backend, backend.database
        self._id: str = backend.get_key_for_chord(group_id)
        self._ttl = _idle_limit(backend)
        self._part_ttl = self._ttl and 2 * self._ttl

    @cached_property
    def _documents(self) -> velocity.Collection:
        return collection(self._db, CHORDS)

    def _prefix(self, state: State) -> str:
        return f"{self._id}/{state['run']}/"

    def begin(self, nested_header: Any, again: bool) -> None:
        """Prepare a run. If the chord has already ended, begin another only if `again` is true."""

        def begin(tx: velocity.Transaction, state: State) -> None:
            if state["joined"] and again:
                state.update(NEW, run=state["run"] + 1)
            if nested_header is not None and not state["joined"]:
                structure = self._backend.encode(nested_header.as_tuple())
                id = f"{self._prefix(state)}header"
                tx.put(CHORDS, id, {"value": structure}, ttl=self._part_ttl)

        self._change(begin)

    def set_size(self, size: int) -> None:
        self._change(lambda tx, state: state.update(size=size))

    def grow(self) -> None:
        self._change(lambda tx, state: state.update(added=state["added"] + 1))

    def add_part(self, request: Any, outcome: Any, writes: Sequence[Write]) -> None:
        """Record a finished task, together with these writes of results."""
        index = math.inf if request.group_index is None else request.group_index

        def add(tx: velocity.Transaction, state: State) -> None:
            id = f"{self._prefix(state)}part/{index}/{request.id}"  # a header may repeat a task id
            if not (state["joined"] or tx.contains(CHORDS, id)):
                state["count"] += 1
                part = {"order": [index, state["count"]], "outcome": outcome}
                if state["size"] is None or state["count"] < state["size"] + state["added"]:
                    tx.put(CHORDS, id, part, ttl=self._part_ttl)
                else:
                    state["joined"] = True
                    # Outside the block, because callbacks and error handlers may write.
                    copy_context().run(self._join, tx, state, request, part, writes)
            for key, fields, ttl in writes:
                tx.put(RESULTS, key, fields, ttl=ttl)

        self._change(add, afterwards=self._maintain_parts)

    def _maintain_parts(self, state: State) -> None:
        if state["joined"]:  # the state remains, so that repeated tasks are ignored
            prefix = self._prefix(state)
            self._documents.delete_where({"_id": {"$gt": prefix, "$lt": f"{prefix}~"}})
        elif self._ttl and time.time() > state.get("renewed", 0) + self._ttl:
            with contextlib.suppress(*FULL):  # the next task tries again
                self._renew(state)

    def _renew(self, state: State) -> None:
        now, documents = time.time(), self._documents.scan(self._prefix(state))
        while batch := [(each.id, each.to_dict()) for each in islice(documents, RENEWAL_BATCH)]:
            self._documents.put_many(batch, ttl=self._part_ttl)
        self._change(lambda tx, state: state.update(renewed=now))

    def _change(
        self,
        change: Callable[[velocity.Transaction, State], None],
        afterwards: Callable[[State], None] = lambda state: None,
    ) -> None:
        """Change the state in a transaction."""
        state: State = {}

        def attempt(tx: velocity.Transaction) -> None:
            nonlocal state
            before = dict(tx.get(self._documents.name, self._id, {**NEW, "renewed": time.time()}))
            change(tx, state := dict(before))
            if state != before:
                ttl = (state["joined"] and self._backend.expires) or self._ttl
                tx.put(CHORDS, self._id, state, ttl=ttl)

        write = task_writes.Write(
            alone=lambda: self._db.run_transaction(attempt, timeout=None),
            within=attempt,
            afterwards=lambda: afterwards(state),
        )
        task_writes.apply(self._db, write)

    def _join(
        self,
        tx: velocity.Transaction,
        state: State,
        request: Any,
        last_part: Mapping[str, Any],
        writes: Sequence[Write],
    ) -> None:
        """Send the callback with the results of the parts, or make it fail."""
        parts = [*self._documents.scan(f"{self._prefix(state)}part/"), last_part]
        header = self._documents.get(f"{self._prefix(state)}header")
        if self._documents.get(self._id, NEW)["count"] != state["count"] - 1:
            raise velocity.ConflictError("the chord has changed")  # before any side effect
        callback, outbox = maybe_signature(request.chord, app=self._backend.app), Outbox(self._db)
        try:
            if len(parts) < state["count"]:
                raise ChordError(
                    "Results of the header have expired. Increase result_chord_expires"
                )
            values = self._values(parts, header)
            with outbox.collecting():
                callback.delay(values)
        except OUTAGES as error:  # the backend retries the transaction
            raise velocity.UnavailableError(f"cannot send the callback: {error}") from error
        except Exception as error:
            logger.exception("chord %s failed: %r", request.group, error)
            for key, fields, ttl in writes:  # error handlers may read the header's results
                self._db.collection(RESULTS).put(key, fields, ttl=ttl)
            if not isinstance(failure := error, ChordError):
                failure = ChordError(f"Callback error: {error!r}")
            self._backend.chord_error_from_stack(callback, failure)
        else:
            outbox.enqueue(tx)

    def _values(self, parts: list[Any], header: velocity.Document | None) -> list[Any]:
        """Return the argument of the callback. Raises ChordError if a part has failed."""
        backend, outcomes = self._backend, []
        for part in sorted(parts, key=lambda part: part["order"]):
            id, state, value = backend.decode(part["outcome"])
            if state in states.PROPAGATE_STATES:
                cause = backend.exception_to_python(value)
                raise ChordError(f"Dependency {id} raised {cause!r}") from cause
            outcomes.append((id, value))
        if header is None:
            return [value for _, value in outcomes]
        values = dict(outcomes)

        def value_of(node: Any) -> Any:
            if isinstance(node, ResultSet):
                return [value_of(each) for each in node.results]
            if node.id in values:
                return values[node.id]
            timeout = backend.app.conf.result_chord_join_timeout
            return node.get(timeout=timeout, disable_sync_subtasks=False)

        return list(value_of(result_from_tuple(backend.decode(header["value"]), backend.app)))
