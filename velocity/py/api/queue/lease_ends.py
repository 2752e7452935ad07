"""Makes queries of `Queue.jobs` see the end of a large job's lease as its `due`.

A renewal writes only the lease document of such a job, whose stored `due` is therefore later.
"""

import heapq
import sys
from collections.abc import Generator, Mapping, Set
from functools import cached_property, partial
from itertools import islice, takewhile
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import QueryResult
from velocity.py.api.collection import Collection, Level
from velocity.py.api.dataframes.columns import names_needed
from velocity.py.api.handles import CollectionHandle
from velocity.py.api.methods import Method
from velocity.py.api.queue.info import lease_end
from velocity.py.api.queue.inspection import LEASES
from velocity.py.api.reads.cursor import Cursor
from velocity.py.api.transactions.overlay import Page
from velocity.py.language.arguments import Sort, sort_of
from velocity.py.language.id_field import ID
from velocity.py.language.projections import part_of

LINK_FIELDS = {"state", "lease_id", "token"}  # with which `with_lease_end` finds a lease
SELECTING_STAGES = {"$match", "$sort", "$skip", "$limit", "$sample"}
SUMMARIZING_STAGES = {"$count", "$group", "$sortByCount"}


def without(filter: Mapping[str, Any], excluded: Mapping[str, Any]) -> dict[str, Any]:
    """Return a narrower filter with the same plan: the planner ignores `$nor`."""
    if "$nor" in filter:
        filter = {"$and": [filter]}
    return {**filter, "$nor": [excluded]}


def has_lease_document(job: Document) -> bool:
    return bool(job.get("lease_id")) and job.get("state") == "held"


def with_lease_end(jobs: Collection, job: Document) -> Document:
    """Return a job whose `due` is the end of its lease, if it is held."""
    if not has_lease_document(job) or "due" not in job:
        return job
    fields = {**job.to_dict(), "due": lease_end(jobs, job)}
    return part_of(job, lambda _: fields)


class LeaseEnds:
    """Adapts one query. It reads the lease documents only if the result can depend on them."""

    def __init__(self, jobs: Collection, consistency: Level = None) -> None:
        self._jobs, self._consistency = jobs, consistency

    @cached_property
    def _leases(self) -> list[Document]:
        return self._jobs.find(LEASES, consistency=self._consistency).documents

    def query(self, method: Method, given: dict[str, Any]) -> Any:
        """Call a method that takes a filter."""
        given = {**given, "filter": self._filter(given["filter"])}
        if _sorts_or_extracts_due(method, given) and self._leases:
            large = _held([lease["job"] for lease in self._leases])
            return method.invoke(_LocalQueries(self._jobs, large, self._consistency), **given)
        result = method.invoke(self._jobs, **given)
        corrected = partial(with_lease_end, self._jobs)
        if isinstance(result, Document):
            return corrected(result)
        if isinstance(result, QueryResult):
            result.documents[:] = map(corrected, result.documents)
            result._documents_changed()
        elif isinstance(result, Cursor):
            result._convert = corrected
        return result

    def pipeline(self, filter: Mapping[str, Any], stages: list[Any]) -> list[Any]:
        """Return a pipeline for a filter's matches. It sets `due` before any stage can read it."""
        leading = list(takewhile(_selects_without_due, stages))
        rest = stages[len(leading) :]
        drops_due = rest and summarizes(rest[0]) and not _names_due(rest[0])
        if not drops_due and self._leases:
            leading.append(self._set_due())
        return [{"$match": self._filter(filter)}, *leading, *rest]

    def _set_due(self) -> dict[str, Any]:
        ids = [lease.id for lease in self._leases]
        ends = [lease["due"] for lease in self._leases]
        has_lease = {"$and": [{"$eq": ["$state", "held"]}, {"$in": ["$lease_id", ids]}]}
        end = {"$arrayElemAt": [ends, {"$indexOfArray": [ids, "$lease_id"]}]}
        return {"$set": {"due": {"$cond": [has_lease, end, "$due"]}}}

    def _filter(self, filter: Mapping[str, Any]) -> Mapping[str, Any]:
        """Add or exclude the jobs for which the stored `due` gives the wrong answer."""
        if not _names_due(filter) or not self._leases:
            return filter
        stored = self._large_jobs({"$match": filter})
        actual = self._large_jobs(self._set_due(), {"$match": filter})
        if extra := sorted(stored - actual):
            filter = without(filter, _held(extra))
        if missing := sorted(actual - stored):
            filter = {"$or": [filter, _held(missing)]}
        return filter

    def _large_jobs(self, *stages: Mapping[str, Any]) -> set[str]:
        """Return the ids of the large held jobs that pass these stages."""
        large = _held([lease["job"] for lease in self._leases])
        pipeline = [{"$match": large}, *stages, {"$project": {ID: 1}}]
        return {job[ID] for job in self._jobs.aggregate(pipeline, consistency=self._consistency)}


def summarizes(stage: Any) -> bool:
    return isinstance(stage, Mapping) and stage.keys() <= SUMMARIZING_STAGES


def _selects_without_due(stage: Any) -> bool:
    return isinstance(stage, Mapping) and stage.keys() <= SELECTING_STAGES and not _names_due(stage)


def _held(ids: list[str]) -> dict[str, Any]:
    return {ID: {"$in": ids}, "state": "held"}


def _names_due(value: Any) -> bool:
    """Return whether a filter, a stage or a list of paths may refer to `due`."""
    if isinstance(value, str):
        return value in ("due", "$due") or value.startswith(("$$ROOT", "$$CURRENT"))
    if isinstance(value, Mapping):
        return any(map(_names_due, value.items()))
    return isinstance(value, (list, tuple, Set)) and any(map(_names_due, value))


def _sorts_or_extracts_due(method: Method, given: Mapping[str, Any]) -> bool:
    """Return whether it is too late to correct `due` in the result of a read."""
    if method.writes_documents or method.name == "explain":
        return False
    fields = given.get("fields")
    is_projected = fields is not None or method._makes_table
    if is_projected and names_needed(fields) is None:
        return True
    return _names_due([sort_of(given.get("sort")), fields, given.get("field"), given.get("path")])


class _LocalQueries(CollectionHandle):
    """Runs the general query methods on corrected jobs. `large` selects those that need it."""

    _intercepts = False

    def __init__(self, jobs: Collection, large: Mapping[str, Any], consistency: Level) -> None:
        super().__init__(jobs._backend, jobs.name, jobs._number, jobs.level, jobs._native_types)
        self._jobs, self._large, self._consistency = jobs, large, consistency

    def _count(self, filter: Mapping[str, Any]) -> int:
        return self._jobs.count(filter, consistency=self._consistency)

    def _find_for(
        self, fields: Any, filter: Mapping[str, Any], sort: Any, skip: int, limit: int | None
    ) -> list[Document]:
        return list(self._stream("find", filter, sort_of(sort), skip, limit, names_needed(fields)))

    def _stream(
        self,
        call: str,
        filter: Mapping[str, Any],
        order: Sort = (),
        skip: int = 0,
        limit: int | None = None,
        names: Set[str] | None = None,
    ) -> Generator[Document]:
        page = Page(order, limit, skip)
        options: dict[str, Any] = {"consistency": self._consistency}
        if names is not None:
            sorted_by = {path.partition(".")[0] for path, _ in order}
            options["fields"] = sorted({*names, *sorted_by, *LINK_FIELDS} - {ID})
        corrected = partial(with_lease_end, self._jobs)
        moved: list[Document] = []
        if _names_due(order):
            large = self._jobs.find({"$and": [self._large, filter]}, **options)
            moved = sorted(map(corrected, large), key=page.key)
            filter = without(filter, {ID: {"$in": [job.id for job in moved]}})
        end = None if page.end is None else min(page.end, sys.maxsize)
        with self._jobs.cursor(filter, order or None, end, **options) as others:
            yield from islice(heapq.merge(moved, map(corrected, others), key=page.key), skip, end)
