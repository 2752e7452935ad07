"""Keys: gives the jobs of each key their turns.

A job with a key begins blocked, and a claim takes any job that is not. Only `advance` unblocks one,
in a transaction that locks the key, so the unblocked jobs never exceed the limit. It follows each
write that may change whose turn it is. The sweep finds the keys for which it did not.
The rules are those of the core's queue/turns.c.
"""

from collections.abc import Sequence
from contextlib import suppress
from itertools import groupby
from typing import Any

from pymongo.client_session import ClientSession

from velocity._core.errors import (
    PermissionDeniedError,
    ReadOnlyError,
    UnavailableError,
    VelocityError,
)
from velocity._core.loggers import logger
from velocity.py.api.queue.documents import BLOCKED, KEY_INDEX, RESERVED, SETTINGS, SLOT_INDEX
from velocity.py.api.queue.records import Write
from velocity.py.api.queue.store import JobStore, plain_ops
from velocity.py.external import writes
from velocity.py.mongodb.client import transactions
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.queue.survey import Survey
from velocity.py.mongodb.queue.table import KEY_ORDER, UNFINISHED, JobTable
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.writes import commit

LOCK = f"{RESERVED}key/"  # with a key, an id that is always absent
SWEPT = 64  # jobs that one step of the sweep reads
_FIELDS = [*KEY_ORDER, "state", "attempts", "position"]


class Keys:
    def __init__(self, store: JobStore, table: JobTable) -> None:
        self._store, self._table = store, table
        self._may_index = True

    def prepare(self, rules: Survey) -> None:
        """Build the index that a stored limit needs."""
        if "key_limit" not in rules.settings or self._table.has_slots or not self._may_index:
            return
        try:
            self._table.jobs.create_index(**SLOT_INDEX)
        except PermissionDeniedError, ReadOnlyError:
            self._may_index = False
        self._table.refresh()

    def advance(self, key: str, limit: int) -> bool:
        """Return whether a job has changed. After an error, the key is left to the sweep."""
        table, backend = self._table, self._table.jobs._backend

        def work(session: ClientSession) -> bool:
            source = table.source._replace(session=session)
            lock = {"_id": LOCK + key, "_v": {"g": source.definition.generation}}
            with source.call():
                source.documents.insert_one(lock, session=session)
                source.documents.delete_one({"_id": lock["_id"]}, session=session)
            if not (ops := self._changes(self._front(key, limit, session), limit)):
                return False
            stored = {each.id: each for each in source.read([op.id for op in ops])}
            done = writes.evaluate_on(backend, source.definition.entry, stored, plain_ops(ops))
            return done is not None and commit.write_in(
                backend._stages, source, done[1][0], session
            )

        try:
            if not self._changes(self._front(key, limit), limit):
                return False
            # A router's snapshot could precede the commit of the lock's previous holder.
            table.run(lambda _: transactions.run(backend.connection, work, table.patience, "local"))
        except VelocityError as error:
            logger.info("cannot unblock a job in %r yet: %s", table.jobs.name, error)
            return False
        backend.invalidate_scans(table.jobs._number)
        return True

    def _front(self, key: str, limit: int, session: ClientSession | None = None) -> list[Stored]:
        """Return the jobs of a key that are not blocked, and at least the first of the others."""
        most = 4
        while len(jobs := self._read(key, most, session)) == most and jobs[-1]["due"] != BLOCKED:
            most *= 8
        if len(jobs) < most or not self._table.has_slots:
            return jobs
        known = {job["_id"] for job in jobs}
        first = self._first_blocked(key, limit, session)
        return jobs + [job for job in first if job["_id"] not in known]

    def _first_blocked(self, key: str, limit: int, session: ClientSession | None) -> list[Stored]:
        """Return the blocked job that goes first, unless `queue_turns` has that in front."""
        query: Stored = {"key": key, "state": "delayed", "due": BLOCKED}
        if limit > 1:
            index, order = SLOT_INDEX["name"], {"position": 1, "sequence": 1}
        else:
            index, order = KEY_INDEX["name"], {"attempts": 1, "sequence": 1}
            query["attempts"] = {"$gt": 0}
        return self._table.find(index, query, order, 1, _FIELDS, session)

    def _read(self, keys: Any, limit: int, session: ClientSession | None = None) -> list[Stored]:
        query = {"key": keys, **UNFINISHED}
        return self._table.find("queue_turns", query, KEY_ORDER, limit, _FIELDS, session)

    def _line(self, jobs: Sequence[Stored], limit: int) -> list[Stored]:
        """Return the jobs that occupy no slot, in the order of their turns."""
        if not self._table.has_slots:
            return sorted((job for job in jobs if not job["attempts"]), key=_strict_place)
        waiting = (job for job in jobs if job["state"] != "held")
        return sorted(waiting, key=_place_by_time if limit > 1 else _strict_place)

    def _changes(self, jobs: Sequence[Stored], limit: int) -> list[Write]:
        """Of the jobs in line, only the first is unblocked, and only if a slot is free."""
        line = self._line(jobs, limit)
        ops: list[Write] = []
        for job in line:
            has_turn = job is line[0] and len(jobs) - len(line) < limit
            if has_turn and job["due"] == BLOCKED:
                due = _due_time(job)
                fields = {"state": "delayed" if due > self._store.time() else "ready", "due": due}
            elif not has_turn and job["due"] != BLOCKED:
                fields = {"state": "delayed", "due": BLOCKED, "position": int(job["due"])}
            else:
                continue
            stamp = int(job["_v"]["m"])
            ops.append(Write("update", self._table.jobs, job["_id"], fields, None, stamp))
        return ops

    def _sweep(self, after: str, limit: int) -> tuple[str, bool]:
        """Examine the next keys. Return the last, or "" at the end, and whether a job changed."""
        jobs = self._read({"$gt": after}, SWEPT)
        last = jobs[-1]["key"] if len(jobs) == SWEPT else ""  # whose jobs may be incomplete
        changed = [
            self.advance(key, limit)
            for key, its in groupby(jobs, lambda job: job["key"])
            if key == last or self._changes(list(its), limit)
        ]
        return last, any(changed)

    def sweep_step(self, after: str, limit: int) -> bool:
        """Return whether a job has changed. All clients share the position, in the settings."""
        last, has_changed = self._sweep(after, limit)

        def store_position(source: Source) -> None:
            position = {"_v.k": last, "_v.g": source.definition.generation}
            with source.call(self._table.patience, writes=True):
                source.documents.update_one({"_id": SETTINGS}, {"$set": position})

        if last != after:
            with suppress(UnavailableError):
                self._table.run(store_position)
        return has_changed

    def sweep_all(self, limit: int) -> None:
        after = ""
        while after := self._sweep(after, limit)[0]:
            pass


def _due_time(job: Stored) -> int:
    return int(job["due"] if job["due"] != BLOCKED else job.get("position") or job["sequence"])


def _place_by_time(job: Stored) -> tuple[int, ...]:
    return _due_time(job), job["sequence"], job["due"] == BLOCKED


def _strict_place(job: Stored) -> tuple[int, ...]:
    return not job["attempts"], job["attempts"], job["sequence"]
