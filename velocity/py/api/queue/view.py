"""JobsView: the handle `Queue.jobs`, which shows only the jobs in a queue's collection."""

import inspect
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from functools import cache, partial
from types import SimpleNamespace
from typing import Any

from velocity._core.arguments import has_id_order, with_lists
from velocity._core.document import Document
from velocity._core.engine import QueryResult
from velocity._core.errors import NotFoundError, QueryError
from velocity._core.filter import Filter
from velocity._core.reprs import lazy_repr
from velocity.py.api.backend import DocumentScan
from velocity.py.api.collection import Collection
from velocity.py.api.handles import ProxyCollection
from velocity.py.api.methods import Call, Method
from velocity.py.api.queue.documents import OTHER_STATES, RESERVED
from velocity.py.api.queue.info import STATES
from velocity.py.api.writes.bulk import id_list
from velocity.py.language.arguments import ANY_ORDER, checked_count, has_operators
from velocity.py.language.id_field import ID

OTHERS = {"state": {"$in": OTHER_STATES}}
SUMMARIZING_STAGES = {"$count", "$group", "$sortByCount"}
SLICING_STAGES = ("$skip", "$limit", "$facet")
JOB_ONLY_FIELDS = ("body", "priority", "key", "attempts", "worker", "result", "error")


class JobsView(ProxyCollection):
    """Restricts each call in the caller's process, so servers and other handles see everything.

    A server cannot hide the other documents, because its clients read and write them.
    """

    def __init__(self, jobs: Collection) -> None:
        super().__init__(jobs, Call.run)

    def __bool__(self) -> bool:
        return self.find_one(ANY_ORDER, fields=["state"]) is not None

    def _estimated_count(self) -> int:
        return max(0, self._inner._estimated_count() - self._inner.count(OTHERS))

    def migrate_types(self, types: Mapping[str, str]) -> Collection:
        return JobsView(self._inner.migrate_types(types))

    def _intercept(
        self,
        method: Method,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
    ) -> Any:
        jobs, name = self._inner, method.name
        if name == "clear":  # it resets the queue, with its rules
            return method.invoke(jobs, *args, **kwargs)
        if method._is_composed:
            return function(self, *args, **kwargs)
        if method.is_property:
            return method.invoke(jobs)
        signature = _signature(name)
        given = signature.bind(self, *args, **kwargs).arguments
        del given["self"]
        if "filter" in signature.parameters or "pipeline" in given:
            _read_iterators(given)
        if name in _RESTRICTED:
            return _RESTRICTED[name](jobs, **given)
        if given.get("pipeline") is not None:
            return _aggregate(jobs, method, given)
        if method._has_id_order and has_id_order(given.get("filter"), given.get("sort")):
            if "sort" not in signature.parameters:  # columns, which then come from this view's scan
                return function(self, **{**given, "filter": None})
            given["sort"] = ID
        if "filter" in signature.parameters:
            return _query(jobs, method, given)
        if _is_hidden(jobs, given.get("id")):
            return _write_to_hidden(jobs, name, given)
        return method.invoke(jobs, **given)


@cache
def _signature(name: str) -> inspect.Signature:
    return inspect.signature(getattr(Collection, name))


# --- by filter ---


def _read_iterators(given: dict[str, Any]) -> None:
    """The checks of the call have done this for its filter or pipeline."""
    for name in given.keys() & {"sort", "fields"}:
        given[name] = with_lists(given[name])


def _only_jobs(
    jobs: Collection, filter: Mapping[str, Any], is_summary: bool = False
) -> Mapping[str, Any]:
    """Restrict a filter, in a form that keeps its plan.

    A summary, such as a count, needs no order, and `queue_topics` may answer it without documents.
    """
    deciding = {
        path: condition
        for path, condition in filter.items()
        if str(path).partition(".")[0] in ("state", *JOB_ONLY_FIELDS)
    }
    compiled = Filter(deciding)
    if not any(compiled.matches({"state": state}) for state in OTHER_STATES):
        return filter
    if is_summary and filter.keys() <= {"state", "topic"}:
        states = [state for state in STATES if compiled.matches({"state": state})]
        return {**filter, "state": {"$in": states}}
    if "$nor" in filter:
        filter = {"$and": [filter]}
    return {**filter, "$nor": [OTHERS]}  # which the planner ignores


def _query(jobs: Collection, method: Method, given: dict[str, Any]) -> Any:
    filter = jobs._plain_filter(given.get("filter"))
    restricted = _only_jobs(jobs, filter, method._summarizes)
    result = method.invoke(jobs, **{**given, "filter": restricted})
    if isinstance(result, QueryResult) and result.has_more:  # its `total` is a summary
        count = partial(JobsView(jobs).count, consistency=given.get("consistency"))
        counter: Any = SimpleNamespace(count=count)
        page = QueryResult(result.documents, True, None, counter, filter)
        page._set_staleness(result.staleness)
        return page
    return result


def _aggregate(jobs: Collection, method: Method, given: dict[str, Any]) -> Any:
    """Call a method that takes a pipeline. An invalid stage has its number in the caller's list."""
    try:
        stages = _pipeline(jobs, given["pipeline"])
        return method.invoke(jobs, **{**given, "pipeline": stages})
    except QueryError:
        from velocity.py.api.reads.aggregation import check_stages

        try:
            check_stages(jobs, given["pipeline"])
        except QueryError as error:
            raise error from None
        raise


def _pipeline(jobs: Collection, pipeline: Any) -> Any:
    if not isinstance(pipeline, (list, tuple)):
        return pipeline  # which the collection rejects
    stages = [jobs._plain(stage) for stage in pipeline]
    match stages:
        case [{"$documents": _}, *_]:  # which reads no collection
            return stages
        case [{"$match": Mapping() as filter} as first, *_] if len(first) == 1:
            del stages[0]
        case _:
            filter = {}
    is_summary = bool(stages) and _summarizes(stages[0])
    if not filter and _pages_in_id_order(stages):
        stages.insert(0, {"$sort": {ID: 1}})
    return [{"$match": _only_jobs(jobs, filter, is_summary)}, *stages]


def _pages_in_id_order(stages: list[Any]) -> bool:
    """Whether a pipeline without a filter can select by position before it changes the order."""
    names = (name for stage in stages if isinstance(stage, Mapping) for name in stage)
    deciding = (name for name in names if name in (*SLICING_STAGES, "$sort", *SUMMARIZING_STAGES))
    return next(deciding, None) in SLICING_STAGES


def _summarizes(stage: Any) -> bool:
    return isinstance(stage, Mapping) and stage.keys() <= SUMMARIZING_STAGES


def _watch(jobs: Collection, filter: Any = None, since: Any = None) -> Any:
    """Open a change stream. Only a top-level condition on the id applies to deletions."""
    filter = jobs._plain_filter(filter)
    ids = filter.get(ID, {"$exists": True})
    if not has_operators(ids):
        ids = {"$in": [ids]}
    excluded = ids.get("$nin", [])
    if isinstance(excluded, (list, tuple)):
        ids = {**ids, "$nin": [*excluded, re.compile(f"^{RESERVED}")]}
    return jobs.watch({**filter, ID: ids}, since)


def _search(jobs: Collection, text: str, fields: Any = None, limit: int | None = None) -> Any:
    if isinstance(fields, Iterator):
        fields = list(fields)
    hits = jobs.search(text, fields, limit)
    if limit and not all(_is_job(hit.document) for hit in hits):
        hits = jobs.search(text, fields, limit + jobs.count(OTHERS))
    return [hit for hit in hits if _is_job(hit.document)][:limit]


def _popitem(jobs: Collection) -> tuple[str, Document]:
    job = jobs.find_one_and_delete(_only_jobs(jobs, {}))
    if job is None:
        raise NotFoundError(f"collection {jobs.name!r} is empty")
    return job.id, job


# --- by id ---


def _is_job(document: Document) -> bool:
    """Decide by the state, because a job that 0.2.0 stored may have a reserved id."""
    return document.get("state") not in OTHER_STATES


def _shown(document: Document | None) -> Document | None:
    return document if document is not None and _is_job(document) else None


def _is_hidden(jobs: Collection, id: object) -> bool:
    return isinstance(id, str) and id.startswith(RESERVED) and _get(jobs, id) is None


def _get(jobs: Collection, id: str, default: Any = None, **options: Any) -> Any:
    job = _shown(jobs.get(id, **options))
    return default if job is None else job


def _get_many(jobs: Collection, **given: Any) -> list[Document | None]:
    return [_shown(document) for document in jobs.get_many(**given)]


def _delete_many(jobs: Collection, ids: Any, **options: Any) -> int:
    shown = [id for id in id_list(ids, "delete") if not _is_hidden(jobs, id)]
    return jobs.delete_many(shown, **options)


def _write_to_hidden(jobs: Collection, name: str, given: dict[str, Any]) -> Any:
    """Treat the document as missing for a removal, and reject any other write."""
    if name == "delete":
        return False
    if name != "pop":
        raise QueryError(f"id must not begin with {RESERVED!r}, got {given['id']!r:.80}")
    if "default" not in given:
        raise jobs._not_found(given["id"])
    return given["default"]


class _Scan(Iterator[Any]):
    """The jobs of a scan, or their ids. `show` returns an item as it appears, or None."""

    __repr__ = lazy_repr("Scan")

    def __init__(self, items: Any, show: Callable[[Any], Any], limit: int | None = None) -> None:
        self._items: DocumentScan = items
        self._show = show
        self._left = sys.maxsize if limit is None else limit
        self._deferred: list[Any] = []  # an item that `next_nowait` has left for `__next__`

    def __next__(self) -> Any:
        while self._left:
            item = self._deferred.pop() if self._deferred else next(self._items)
            if not _is_ordinary(item):
                item = self._show(item)
            if item is not None:
                self._left -= 1
                return item
        raise StopIteration

    def next_nowait(self) -> Any:
        if self._deferred or not self._left or (item := self._items.next_nowait()) is None:
            return None
        self._deferred.append(item)
        return next(self) if _is_ordinary(item) else None


def _is_ordinary(item: str | Document) -> bool:
    """Return whether an item of a scan appears as it is stored, so that it needs no other read."""
    if isinstance(item, str):
        return not item.startswith(RESERVED)
    return _is_job(item)


def _scan(jobs: Collection, limit: Any = None, **given: Any) -> _Scan:
    return _Scan(jobs.scan(**given), _shown, checked_count("limit", limit))


def _ids(jobs: Collection) -> _Scan:
    return _Scan(iter(jobs), lambda id: None if _is_hidden(jobs, id) else id)


_RESTRICTED: dict[str, Callable[..., Any]] = {
    "__iter__": _ids,
    "delete_many": _delete_many,
    "get": _get,
    "get_many": _get_many,
    "popitem": _popitem,
    "scan": _scan,
    "search": _search,
    "watch": _watch,
}
