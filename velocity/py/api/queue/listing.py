"""Lists a queue's topics and jobs. Each query reads one range of an index, and stops at a limit."""

from __future__ import annotations

import heapq
import sys
from collections.abc import Iterator, Mapping
from itertools import groupby
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.errors import QueryError
from velocity.py.api.queue.arguments import integer
from velocity.py.api.queue.documents import BY_DUE, ORDER
from velocity.py.api.queue.info import STATES, JobInfo, Place, info_of
from velocity.py.api.queue.inspection import by_priority, expired, is_in
from velocity.py.language.arguments import any_ties

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.api.queue.store import JobStore

Filter = dict[str, Any]

ALL = sys.maxsize // 2  # a limit that no queue reaches, and that can still be increased
MERGED_MAX = 64  # topics whose ranges one query can merge in order
WITHOUT_BODIES = ["-body", "-result", "-next.body"]
BY_TOPIC = any_ties("topic")
REVERSED = ["priority", "-due", "-sequence", "-_id"]


def topics(jobs: Collection) -> list[str]:
    return list(topics_after(jobs, ""))


def topics_after(jobs: Collection, after: str) -> Iterator[str]:
    """Yield the topics in order."""
    merged = heapq.merge(*(_topics_in(jobs, state, after) for state in STATES))
    return (topic for topic, _ in groupby(merged))


def _topics_in(jobs: Collection, state: str, last: str = "") -> Iterator[str]:
    while True:
        job = jobs.find_one(
            {"state": state, "topic": {"$gt": last}}, sort=BY_TOPIC, fields=["topic"]
        )
        if job is None or not isinstance(last := job["topic"], str):
            return
        yield last


def page(
    store: JobStore,
    state: str | None,
    topic: Mapping[str, str],
    limit: int | None,
    after: str | None,
    bodies: bool = True,
    newest_first: bool = False,
) -> list[JobInfo]:
    """See `Queue.list`. `newest_first` reverses the order of the done and of the dead jobs."""
    if state is not None and state not in STATES:
        raise QueryError(f"state must be one of {', '.join(map(repr, STATES))}, got {state!r:.80}")
    limit = ALL if limit is None else integer("limit", limit, 1)
    start = None if after is None else Place.of_cursor(after)
    reader = _Reader(store, topic, bodies)
    found: dict[str, JobInfo] = {}  # a job that changes concurrently may be read twice
    for number, each in enumerate(STATES):
        if state in (None, each) and (start is None or start.state <= number):
            place = start if start and start.state == number else None
            for job in reader.read(each, place, limit, newest_first and each in ("done", "dead")):
                found.setdefault(job.id, job)
                if len(found) == limit:
                    return list(found.values())
    return list(found.values())


class _Reader:
    """Reads jobs by the state that they have now, which for a due job is not the stored one."""

    def __init__(self, store: JobStore, topic: Mapping[str, str], bodies: bool) -> None:
        self._fields = None if bodies else WITHOUT_BODIES
        self._jobs, self._topic, self._now = store.jobs, topic, store.time()
        self._expired = expired(self._jobs, topic, self._now)

    def read(self, state: str, start: Place | None, limit: int, reverse: bool) -> Iterator[JobInfo]:
        """Yield the next jobs of a state in order: at least `limit`, if there are as many."""
        found: dict[Place, Document | None] = {
            Place.of(job.id, fields): None
            for job, fields in self._expired
            if fields and fields["state"] == state and is_in(self._topic, fields)
        }
        if state == "held":  # a large job is in the range even if its lease has ended
            limit += sum(job["due"] > self._now for job, _ in self._expired)
        for source in self._sources(state):
            for job in self._first(source, start, limit, reverse):
                found[Place.of(job.id, job)._replace(state=STATES.index(state))] = job
        for place in sorted(found, reverse=reverse):
            if start is None or (place < start if reverse else place > start):
                stored = found[place] or self._jobs.find_one({"_id": place.id}, fields=self._fields)
                info = None if stored is None else info_of(self._jobs, stored, self._now)
                if info is not None and info.state == state:
                    yield info

    def _sources(self, state: str) -> Iterator[Filter]:
        """Yield filters whose jobs an index has in the order of claims."""
        if state == "ready":  # the delayed ones first, so that a promotion hides none
            due = {"state": "delayed", "due": {"$lte": self._now}}
            if self._jobs.find_one(due, sort=BY_DUE, fields=["due"]) is not None:
                yield from self._by_topics(due)
            yield {"state": "ready", **self._topic}
        elif state in ("delayed", "held"):
            yield from self._by_topics({"state": state, "due": {"$gt": self._now}})
        else:
            yield from self._by_topics({"state": state})

    def _by_topics(self, filter: Filter) -> Iterator[Filter]:
        names = list(self._topic.values() or _topics_in(self._jobs, filter["state"]))
        for first in range(0, len(names), MERGED_MAX):
            yield {**filter, "topic": {"$in": names[first : first + MERGED_MAX]}}

    def _first(
        self, source: Filter, start: Place | None, limit: int, reverse: bool
    ) -> list[Document]:
        found: list[Document] = []
        order = REVERSED if reverse else [*ORDER, "_id"]
        for filter in self._ranges(source, start, reverse):
            # MongoDB does not merge the ranges of topics for a sort by a field with one value.
            sort = [key for key in order if isinstance(filter.get(key.lstrip("-"), {}), dict)]
            found += self._jobs.find(
                filter, sort=sort, limit=limit - len(found), fields=self._fields
            )
            if len(found) == limit:
                break
        return found

    def _ranges(self, source: Filter, start: Place | None, reverse: bool) -> Iterator[Filter]:
        """Split the part of a source that follows `start` into ranges of the index, in order."""
        due = source.get("due", {})
        if start is not None:
            later, lower = ("$lt", "$gt") if reverse else ("$gt", "$lt")
            same = {**source, "priority": -start.rank}
            if due.get("$gt", start.due - 1) < start.due <= due.get("$lte", start.due):
                tied = {**same, "due": start.due}
                yield {**tied, "sequence": start.sequence, "_id": {later: start.id}}
                yield {**tied, "sequence": {later: start.sequence}}
            yield {**same, "due": {**due, later: max(start.due, due.get("$gt", start.due))}}
            source = {**source, "priority": {lower: -start.rank}}
        yield from by_priority(self._jobs, source) if due else [source]
