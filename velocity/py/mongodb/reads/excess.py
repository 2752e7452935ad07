"""Reports the calls that transfer far more than they return."""

import sys
from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sized
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.engine import QueryResult, decoded_size
from velocity._core.errors import PerformanceWarning, QueryTimeoutError
from velocity._core.plurals import counted
from velocity._core.usage import warn_application
from velocity.py.api.methods import CALL_CHECKS, METHODS, Call
from velocity.py.api.reads.cursor import Batch, Batches
from velocity.py.mongodb.client.transfer import Transfer, is_measuring
from velocity.py.monitoring.call_stats import SLOW_KEPT, report_slow_query

# A transfer is excessive if it exceeds one of these minimums, and RATIO times the result.
DOCUMENTS_MIN = 1000
BYTES_MIN = 4 << 20
RATIO = 10

_WARNINGS_MAX = 1000  # of one client
_UNFILTERED = "full collection scan (MongoDB can evaluate no part of the filter)"
_OTHER_CAUSE = {"the client computes the result": "Select fewer documents with a filter"}


class Subject(NamedTuple):
    """A call, as the slow query log describes it."""

    collection: str
    call: str
    query: Any
    sort: Any = None


class ExcessLog:
    """The slow query log of a client. It warns once for each collection, method and cause."""

    def __init__(self) -> None:
        self._entries: deque[dict[str, Any]] = deque(maxlen=SLOW_KEPT)
        self._warned: set[object] = set()

    def entries(self) -> list[dict[str, Any]]:
        """Return the most recent entries, newest first."""
        return [dict(entry) for entry in list(self._entries)]

    def run(self, call: Call) -> Any:
        """Run a public call, and measure it if it has a filter or a pipeline."""
        checks = CALL_CHECKS.get(name := call.method.name)
        if checks is None or checks.query is None or not call.method.bounded:
            return call.run()  # a cursor is measured in batches
        if name == "explain":
            return _explained(call.run)
        given = checks.by_name(call.args, call.kwargs)
        subject = Subject(call.handle.name, name, given.get(checks.query), given.get("sort"))
        return self.measure(subject, call.run)

    def measure[T](self, subject: Subject, run: Callable[[], T]) -> T:
        """Run a call and review its transfer, unless it is part of another."""
        if is_measuring():
            return run()
        transfer = Transfer()
        try:
            result = transfer.measure(run)
        except QueryTimeoutError:
            if transfer.remedies:
                self._log(subject, transfer, _excess(transfer, 0))
            raise
        size = None
        if transfer.bytes > BYTES_MIN:
            if isinstance(result, (list, QueryResult)):
                size = _size(result)
            elif result is None or isinstance(result, (int, Document)):
                size = _size([result])
        self.review(subject, transfer, _excess(transfer, _count(subject, transfer, result), size))
        return result

    def review(self, subject: Subject, transfer: Transfer, excess: str | None) -> None:
        self._log(subject, transfer, excess)
        if excess is not None and len(self._warned) < _WARNINGS_MAX:
            if (key := (subject.collection, subject.call, *transfer.remedies)) not in self._warned:
                message = f"{subject.call} on {subject.collection!r} {excess}"
                warn_application(message, PerformanceWarning)
                self._warned.add(key)  # not if a filter has made it an error

    def _log(self, subject: Subject, transfer: Transfer, excess: str | None) -> None:
        if excess is not None or transfer.is_unfiltered:
            name, call, query, sort = subject
            plan = excess or _UNFILTERED
            self._entries.appendleft(
                report_slow_query(name, call, transfer.seconds, query or {}, sort, plan)
            )


class MeasuredBatches:
    """The source of a cursor, which is reviewed once: at its first excess, or else at its end."""

    def __init__(
        self, batches: Batches, log: ExcessLog, collection: str, query: Mapping[str, Any]
    ) -> None:
        self._batches, self._log = batches, log
        if "pipeline" in query:
            self._subject = Subject(collection, "aggregate_cursor", query["pipeline"])
        else:
            self._subject = Subject(collection, "cursor", query["filter"], query["sort"])
        self._transfer, self._count, self._size = Transfer(), 0, 0
        self._is_reviewed = False

    def fetch(self) -> Batch:
        if self._is_reviewed or is_measuring():
            return self._batches.fetch()
        transfer = self._transfer
        results, more = transfer.measure(self._batches.fetch)
        self._count += len(results)
        self._size += _size(results)
        # Before the end, the bytes include those that were read ahead.
        excess = _excess(transfer, self._count, None if more else self._size)
        if excess is not None or not more:
            self._is_reviewed = True
            self._log.review(self._subject, transfer, excess)
        return results, more

    def close(self) -> None:
        self._batches.close()


def _explained(explain: Callable[[], dict[str, Any]]) -> dict[str, Any]:
    """Add the key `warning` to the report of an excessive call."""
    transfer = Transfer()
    report = transfer.measure(explain)
    count = report["returned"]
    if report.get("pipeline", {}).get("remaining"):  # these stages have not run
        transfer.documents, count = max(transfer.documents, report["mongodb"]["returned"]), None
    excess = _excess(transfer, count)
    return report if excess is None else {**report, "warning": f"the call {excess}"}


def _excess(transfer: Transfer, count: int | None, size: int | None = None) -> str | None:
    """Describe a transfer if it is excessive for a result with this count and size in bytes."""
    if transfer.documents > max(DOCUMENTS_MIN, RATIO * (count or 0)):
        amount = f"{transfer.documents:,} documents"
        result = "" if count is None else f" for {counted(count, 'results')}"
    elif transfer.remedies and size is not None and transfer.bytes > max(BYTES_MIN, RATIO * size):
        amount = f"about {transfer.bytes >> 20:,} MiB"
        result = f" for a result of {size >> 10:,} KiB"
    else:
        return None
    remedies = transfer.remedies or _OTHER_CAUSE
    advice = ". ".join(dict.fromkeys(remedies.values()))
    return f"transfers {amount} from MongoDB{result}, because {' and '.join(remedies)}. {advice}"


def _count(subject: Subject, transfer: Transfer, result: Any) -> int:
    """Return the number of results. A write that MongoDB evaluates may read each match's id."""
    if isinstance(result, int) and METHODS[subject.call].writes_documents and not transfer.remedies:
        return result
    if isinstance(result, Sized) and not isinstance(result, Document):
        return len(result)
    return int(result is not None)


def _size(results: Iterable[Any]) -> int:
    return sum(
        sys.getsizeof(each) if isinstance(each, Document) else decoded_size(each)
        for each in results
    )
