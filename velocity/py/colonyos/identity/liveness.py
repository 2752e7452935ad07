"""Writes deferred heartbeats, and removes the executors whose heartbeats have stopped."""

from collections.abc import Iterable, Iterator
from datetime import datetime
from functools import partial
from itertools import islice

from velocity._core.document import Document
from velocity._core.errors import QueryError
from velocity.py.colonyos.constants import RUNNING, UNREGISTERED, ZERO_TIME
from velocity.py.colonyos.identity.executors import (
    REGISTERED,
    executor_of,
    requeue_late_claims,
    unregister,
)
from velocity.py.colonyos.processes.transitions import after
from velocity.py.colonyos.serialization.json_time import utc
from velocity.py.colonyos.storage.heartbeats import LAST_REQUEST, last_heartbeat
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, Store, check_texts, checked_int
from velocity.py.colonyos.storage.store import now as clock
from velocity.py.colonyos.storage.timers import Due, handle_each
from velocity.py.colonyos.types.identity import Executor

LOOKUP_BATCH = 1000  # ids in one query


class Liveness(Store):
    """Heartbeats of executors."""

    def write_heartbeats(self, waiting: Iterable[tuple[str, str]] = ()) -> None:
        """Set `lastheardfromtime` to now for many executors in a single write.

        These are the executors in `waiting` and, with `defer_heartbeats`, those that have called
        `assign_process` since the previous call. If there are none, nothing is written.

        Args:
            waiting: The colony name and id of each executor that is known to be alive, such as one
                with an open request. Unknown executors are ignored.
        """
        data = self._data
        alive = set()
        for colony_name, executor_id in waiting:
            check_texts(colony_name=colony_name, executor_id=executor_id)
            alive.add((colony_name, executor_id))
        unwritten = set() if data.unwritten is None else data.unwritten
        deferred = unwritten.copy()
        unwritten -= deferred
        try:
            _write(data, alive | deferred)
        except BaseException:
            unwritten |= deferred
            raise

    def remove_stale_executors(
        self, seconds: float, now: datetime | None = None, *, keep_busy: bool = False
    ) -> list[Executor]:
        """Remove the executors whose last heartbeat is too old, as `remove_executor_by_name` does.

        An executor that has never had a heartbeat is kept. Each removal is a separate transaction
        that checks the time again. Heartbeats that another adapter has not yet written are not
        seen. After downtime, wait `seconds` before the first call, because no executor could send
        a heartbeat during it.

        Args:
            seconds: The maximum age of the last heartbeat.
            now: A timezone-aware datetime. Defaults to the current time.
            keep_busy: If True, keep an executor while it runs a process with a positive
                `maxexectime`, and for `seconds` after that process has finished. If the executor
                has died, that process times out.

        Returns:
            The executors that this call removed.

        Raises:
            QueryError: If `seconds` is negative.
        """
        return handle_each(*self._due_stale_executors(seconds, now, keep_busy))

    def _due_stale_executors(
        self, seconds: float, now: datetime | None, keep_busy: bool
    ) -> Due[Executor]:
        data = self._data
        moment = clock() if now is None else utc(now, "now")
        if not isinstance(seconds, float):
            checked_int(seconds, "seconds")
        if not seconds >= 0:
            raise QueryError(f"seconds must be a non-negative number, got {seconds}")
        oldest = after(moment, -seconds)
        silent = {**REGISTERED, "lastheardfromtime": {"$gt": ZERO_TIME, "$lt": oldest}}

        def remove(id: str, step: Step) -> Document | None:
            stored: Document | None = step.get("executors", id)
            if stored is None or not _is_stale(data, stored, oldest, keep_busy):
                step.rollback()
                return None
            unregister(step, data, stored)
            return stored

        def handle(found: Document) -> Iterator[Executor]:
            stored = self._atomically(partial(remove, found.id))
            if stored is not None:
                self._atomically(partial(requeue_late_claims, data, stored))
                removed = executor_of(data, stored)
                removed.state = UNREGISTERED
                yield removed

        return data.executors.find(silent, sort="sequence").documents, handle


def write_callers(store: Liveness, polling: set[tuple[str, str]], callers: Iterable[str]) -> None:
    """Like write_heartbeats, and also for each executor whose id is among the callers.

    One that has never polled must not become stale, because programs that only submit work use
    such executors' keys. Its heartbeat is therefore stored in another field.
    """
    executors, remaining = store._data.executors, iter(callers)
    alive, submitters = set(polling), []
    while batch := list(islice(remaining, LOOKUP_BATCH)):
        for each in executors.find({"executorid": {"$in": batch}, **REGISTERED}):
            if each["lastheardfromtime"] > ZERO_TIME:
                alive.add((each["colonyname"], each["executorid"]))
            else:
                submitters.append(each.id)
    store.write_heartbeats(alive)
    if submitters:
        executors.update_where({"_id": {"$in": submitters}}, {LAST_REQUEST: clock()})


def _write(data: Data, executors: set[tuple[str, str]]) -> None:
    ids: dict[str, list[str]] = {}
    for colony_name, executor_id in executors:
        ids.setdefault(colony_name, []).append(executor_id)
    if ids:
        each = [{"colonyname": name, "executorid": {"$in": its}} for name, its in ids.items()]
        heard = {"$max": {"lastheardfromtime": clock()}}
        data.executors.update_where({**REGISTERED, "$or": each}, heard)


def _is_stale(data: Data, executor: Document, oldest: datetime, keep_busy: bool) -> bool:
    if executor["state"] == UNREGISTERED or not ZERO_TIME < last_heartbeat(data, executor) < oldest:
        return False
    limited = {
        "colonyname": executor["colonyname"],
        "assignedexecutorid": executor["executorid"],
        "maxexectime": {"$gt": 0},
    }
    # In this order, a process that finishes between the two queries is still found.
    busy = ({"state": RUNNING}, {"endtime": {"$gte": oldest}}) if keep_busy else ()
    return all(data.processes.find_one({**limited, **each}) is None for each in busy)
