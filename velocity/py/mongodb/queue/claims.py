"""Claims the first job that is ready or due. On one shard, that is one findAndModify.

A delayed job is claimed where it is, so it needs no promotion.

Simultaneous claims select the same job, and the server repeats the losers. A debug build of MongoDB
(`debug: true` in `buildInfo`) yields the CPU during each write, and so has far more conflicts.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from pymongo import ReturnDocument

from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity.py.api.queue.arguments import FOREVER
from velocity.py.api.queue.documents import DUE_INDEX, INDEXES, KEY_INDEX, SLOT_INDEX
from velocity.py.mongodb.layout import Stored, decode_record
from velocity.py.mongodb.queue.survey import Survey
from velocity.py.mongodb.queue.table import ORDER, UNFINISHED, JobTable, document, has_rules
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.writes import edits
from velocity.py.mongodb.writes.edits import Edit, Unsuitable
from velocity.py.mongodb.writes.locking import SPARE
from velocity.py.mongodb.writes.races import PausingRace
from velocity.py.mongodb.writes.rules import Rules
from velocity.py.mongodb.writes.single import SingleWrites

if TYPE_CHECKING:
    from velocity.py.mongodb.queue.store import MongoJobStore

TOPICS_MAX = 64  # in one query. Each has three index ranges, and MongoDB merges up to 200
_OWN_INDEXES = {*INDEXES, KEY_INDEX["name"], SLOT_INDEX["name"], DUE_INDEX["name"]}
_COUNTERS = "attempts", "claims"


class Terms(NamedTuple):
    lease: int
    time_limit: int
    max_attempts: int
    token: int
    worker: str | None

    def fields(self, now: int) -> dict[str, Any]:
        return {
            "state": "held",
            "due": now + min(self.lease, self.time_limit or self.lease),
            "deadline": now + self.time_limit if self.time_limit else None,
            "max_attempts": self.max_attempts,
            "token": self.token,
            "worker": self.worker,
        }


class LeaseEnded(Exception):
    """The first job is held, and its lease has ended. The argument is its id.

    The job is recovered separately, because the transaction of its dead worker may block it.
    """


class RulesAdded(Exception):
    """The queue has got its first rules since the survey."""


class Search:
    """The jobs that one call may claim.

    Attributes:
        timed: The states in which a job is found once it is due.
    """

    def __init__(
        self, store: MongoJobStore, table: JobTable, topics: Sequence[str], survey: Survey
    ) -> None:
        self._store, self._table, self.timed = store, table, ["delayed", "held"]
        self._has_rules, paused = survey.has_rules, survey.paused
        self._index = "queue_topics" if topics or paused else "queue_claims"
        self._groups: list[Stored] = [] if topics or paused else [{}]
        if not self._groups and None not in paused:
            names = sorted(set(topics or self._all_topics()) - paused)
            starts = range(0, len(names), TOPICS_MAX)
            self._groups = [{"topic": {"$in": names[at : at + TOPICS_MAX]}} for at in starts]

    def _all_topics(self) -> list[str]:
        """Excluding the paused topics in the query would read all their jobs."""
        source = self._table.source
        with source.call():
            documents = source.connection.collection(source.definition.stored_name)
            return documents.distinct("topic", UNFINISHED)

    def _query(self, group: Stored) -> Stored:
        due = {"state": {"$in": self.timed}, "due": {"$lte": self._store.time()}}
        return {"$or": [{"state": "ready", **group}, {**due, **group}]}

    def first(self) -> Stored | None:
        """Return the first job, without its body."""
        return next(iter(self._first(1)), None)

    def _first(self, count: int) -> list[Stored]:
        find, fields = self._table.find, ["state", *ORDER]
        queries = map(self._query, self._groups)
        found = [job for each in queries for job in find(self._index, each, ORDER, count, fields)]
        return sorted(found, key=_place)[:count]

    def claim(self, terms: Terms) -> Document | None:
        """Raises LeaseEnded or RulesAdded.

        Across shards, or if the first job has expired, it reads a job and writes it by id.
        """
        if len(self._groups) == 1 and not self._table.source.definition.sharded:
            with suppress(Unsuitable):
                query = self._query(self._groups[0])
                return self._modify(self._index, query, terms, sort=list(ORDER.items()))
        with PausingRace("claim", self._store.jobs) as race:
            while race.begin() and (found := self._first(SPARE if race.is_late else 1)):
                first = self._first_locked(found) if race.locked else found[0]
                if first is not None and (job := self._claim_candidate(first, terms)) is not None:
                    return job
                race.note_conflict(found[0]["_id"])
        return None

    def _first_locked(self, found: Sequence[Stored]) -> Stored | None:
        """Lock jobs, and return the first that no rival has taken, unless it has changed."""
        heads = self._store.heads([each["_id"] for each in found])
        for each in found:
            if (head := heads.get(each["_id"])) is not None and head._stamp == each["_v"]["m"]:
                return each
            if head is not None and head["state"] != "held":
                break
        return None

    def _claim_candidate(self, candidate: Stored, terms: Terms) -> Document | None:
        id, stamp, store = candidate["_id"], candidate["_v"]["m"], self._store
        if candidate["state"] == "held":
            raise LeaseEnded(id)
        with suppress(Unsuitable):
            return self._modify("_id_", {"_id": id, "_v.m": stamp}, terms)
        self._check_rules(self._table.source)
        if (job := store.jobs._tentative().get(id)) is None or job._stamp != stamp:
            return None
        now = store.time()
        changes = terms.fields(now) | {name: job.get(name, 0) + 1 for name in _COUNTERS}
        changes.update(claimed=max(now, job.get("claimed", 0)), position=job["due"])
        if not store._apply(store._without_expiry(job, **changes)):
            return None
        held = decode_record(candidate)._replace(fields=job.to_dict() | changes)
        return make_documents([held])[0]

    def _check_rules(self, source: Source) -> None:
        if has_rules(source) and not self._has_rules:
            raise RulesAdded

    def _modify(self, index: str, query: Stored, terms: Terms, **options: Any) -> Document | None:
        def modify(writes: SingleWrites) -> Document | None:
            self._check_rules(writes.source)
            pipeline, mark = _holding(writes.rules, terms, self._store.time()).pipeline()
            with writes.source.connection.call(writes=True):
                stored = writes.source.documents.find_one_and_update(
                    query,
                    pipeline,
                    hint=self._table.hint(index),
                    return_document=ReturnDocument.AFTER,
                    **options,
                )
            if stored is not None and stored["_v"].get("t") != mark:
                raise LeaseEnded(stored["_id"]) if stored["state"] == "held" else Unsuitable
            return None if stored is None else document(stored)

        return self._table.write(modify)


def _place(job: Stored) -> tuple[int, int, int]:
    return -job["priority"], job["due"], job["sequence"]


def _holding(rules: Rules, terms: Terms, now: int) -> Edit:
    """Return the write of a claim, which also removes the job's expiry."""
    computed: Stored = {name: {"$add": [{"$ifNull": [f"${name}", 0]}, 1]} for name in _COUNTERS}
    computed.update(claimed={"$max": ["$claimed", now]}, position="$due")
    # Any integer serves to check those against the schema and the indexes.
    edit = edits.merge(rules, "-", terms.fields(now) | dict.fromkeys(computed, now), None)
    if all(index.name in _OWN_INDEXES for index in rules.definition.indexes):
        edit = edit._replace(guards=[])  # any job fits those, and each conflict parses the guards
    is_live = {"$gt": [{"$ifNull": ["$_v.e", FOREVER]}, edit.now]}
    edit = edit.guarded([{"$in": ["$state", ["delayed", "ready"]]}, is_live])
    if rules.definition.unique_indexes:  # whose keys have the same expiry
        edit = edit.guarded([{"$not": ["$_v.e"]}])
    return edit._replace(
        parts=[*edit.parts, computed],
        metadata={"c": "$_v.c", "z": "$_v.z", **edit.metadata},
        keeps_metadata=False,
    )
