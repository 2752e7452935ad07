"""Cursor: the results of a query or a pipeline, read one batch at a time."""

from __future__ import annotations

import sys
import threading
from collections import deque
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import closing
from itertools import islice
from typing import TYPE_CHECKING, Any, Protocol

from velocity._core.engine import decoded_size, detect_fork
from velocity._core.errors import QueryError
from velocity._core.foreign import plain
from velocity._core.limits import Growth, checked, within
from velocity._core.reprs import ITERATE
from velocity.py.language.arguments import checked_count, effective_sort, sort_of
from velocity.py.runtime.deferred import Deferred
from velocity.py.runtime.threads import released_on_fork
from velocity.py.values.equality import copied

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.api.methods import Timeout
    from velocity.py.api.reads import aggregation
else:
    aggregation = Deferred(globals(), "velocity.py.api.reads.aggregation")


BATCH_BYTES = 4 << 20  # a batch ends with the result that exceeds this

Batch = tuple[list[Any], bool]  # results, and whether more may follow


class Batches(Protocol):
    """The source of a cursor."""

    def fetch(self) -> Batch:
        """Return the next batch. It is not called again after the last one, or after an error."""

    def close(self) -> None:
        """Release all resources. Idempotent, and does not wait for a concurrent `fetch`."""


class Cursor[T](Iterator[T]):
    """An iterator over the results of a query or a pipeline, which reads them in batches.

    `Collection.cursor` and `Collection.aggregate_cursor` return it. It releases its resources after
    the last result. To stop earlier, call `close` or use it in a `with` block. Threads may share a
    cursor: each result goes to one of them.

    A cursor never ends early without an error. After an error or `close`, reading it raises
    `QueryError`.
    """

    _convert: Callable[[Any], T] | None = None

    def __init__(self, batches: Batches, timeout: Timeout = None) -> None:
        self._batches, self._timeout = batches, timeout
        self._ready: deque[Any] = deque()
        self._more, self._failed, self._abandoned = True, False, False
        self._released, self._growth = False, Growth()  # the caller may keep the results
        self._lock = released_on_fork(threading.RLock())  # held during a fetch
        self._fill()

    def __del__(self) -> None:
        self._batches.close()

    def __repr__(self) -> str:
        return f"<velocity.Cursor, {'closed' if self.closed else f'open. {ITERATE}'}>"

    def __reduce__(self) -> Any:
        raise TypeError("a cursor cannot be pickled or copied. Read its results into a list")

    def __enter__(self) -> Cursor[T]:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __next__(self) -> T:
        while (result := self._take()) is None:
            if not self._fill():
                raise StopIteration
        return result

    @property
    def closed(self) -> bool:
        """Whether the cursor has been closed, has failed, or has returned its last result."""
        return self._abandoned or (self._released and not self._ready)

    def fetchmany(self, size: int) -> list[T]:
        """Return the next results as a list, which is shorter than `size` only at the end.

        Args:
            size: The maximum number of results.
        """
        return list(islice(self, checked_size("size", size)))

    def close(self) -> None:
        """Discard the remaining results and release the cursor. Calling it again does nothing."""
        if self._more or self._ready:
            self._abandoned = True
        self._ready.clear()
        self._batches.close()

    def _take(self) -> T | None:
        """Return the next result if it has been fetched."""
        try:
            result: T = self._ready.popleft()
        except IndexError:
            return None
        return result if self._convert is None else self._convert(result)

    def _fill(self) -> bool:
        """Fetch a batch unless results are waiting. Return False after the last result."""
        detect_fork()
        with self._lock:
            if self._abandoned:
                raise QueryError("the cursor is closed")
            if self._failed:
                raise QueryError("the cursor has failed before its last result. Open a new one")
            if self._ready or not self._more:
                return bool(self._ready)
            self._growth.check()
            self._failed = True  # set first, so that an interrupt cannot lose a batch unnoticed
            try:
                results, more = within(self._timeout, self._batches.fetch)
                self._ready.extend(results)
                self._more, self._failed = more, False
            finally:
                if self._abandoned:  # by another thread
                    self._ready.clear()
                if self._failed or not self._more:
                    self._released = True
                    self._batches.close()
            return True


class LocalBatches:
    """Runs a query in this process.

    `query` has the arguments of `Collection.find`, or only "pipeline".
    """

    def __init__(self, collection: Collection, query: Mapping[str, Any], size: Any) -> None:
        self._size = checked_size("batch_size", size)
        run: Callable[..., Generator[Any]] = aggregation.stream if "pipeline" in query else _found
        self._results = run(collection, **query)
        self._measure: Callable[[Any], int] = decoded_size if "pipeline" in query else sys.getsizeof
        self._running = released_on_fork(threading.Lock())
        self._closed = False

    def fetch(self) -> Batch:
        batch, left = [], BATCH_BYTES
        try:
            with self._running:
                for result in checked(self._results):
                    batch.append(result)
                    left -= self._measure(result)
                    if len(batch) == self._size or left < 0:
                        return batch, True
                if self._closed:  # the results may have been cut short
                    raise QueryError("the cursor is closed")
                return batch, False
        finally:
            if self._closed:
                self.close()

    def close(self) -> None:
        self._closed = True
        if self._running.acquire(blocking=False):
            try:
                self._results.close()
            finally:
                self._running.release()


def checked_size(name: str, size: Any) -> int:
    size = plain(size)
    if isinstance(size, bool) or not isinstance(size, int) or size < 1:
        raise QueryError(f"{name} must be a positive integer, got {size!r:.80}")
    return min(size, sys.maxsize)


def _found(
    collection: Collection, filter: Any, sort: Any, limit: Any, offset: Any, fields: Any
) -> Generator[Any]:
    filter = copied(collection._plain_filter(filter))  # the caller may modify its own
    most, skipped = checked_count("limit", limit), checked_count("offset", offset) or 0
    project = collection._projector(fields, filter)
    order = sort_of(effective_sort(filter, sort))
    with closing(collection._stream_for(fields, filter, order, skipped, most)) as found:
        yield from found if project is None else map(project, found)
