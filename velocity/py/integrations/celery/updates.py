"""Follows the documents of results with a change stream."""

import contextlib
import time
from collections.abc import Callable, Collection, Generator, Iterator
from typing import Any

import velocity


def updates(
    results: velocity.Collection,
    keys: Collection[str],
    interval: float,
    end: float,
    retried: Callable[[Callable[[], Any]], Any],
) -> Generator[velocity.Document | None]:
    """Yield the current document of each key, and then each change.

    None is yielded before the first wait, and after every `interval` seconds. The caller removes
    the keys that it no longer needs. The iteration stops when none is left, or at the monotonic
    time `end`. `retried` repeats a call while the database is unavailable.
    """
    seen: dict[str, object] = {}

    def unseen(*documents: velocity.Document | None) -> Iterator[velocity.Document]:
        for document in documents:
            if document is not None and document.id in keys:
                if seen.get(document.id) != (value := document["value"]):
                    seen[document.id] = value
                    yield document
                if document.id not in keys:
                    del seen[document.id]

    def current() -> Iterator[velocity.Document]:
        return unseen(*retried(lambda: results.get_many(list(keys))))

    yield from current()
    tick = time.monotonic() + interval
    if keys:
        yield None
    while keys and time.monotonic() < end:
        # The filter is on a field, which the core can evaluate without Python.
        changes = retried(lambda: results.watch({"key": {"$in": list(keys)}}))
        with changes:
            changes._narrow(ids=list(keys))
            yield from current()  # now that no change can be missed
            with contextlib.suppress(velocity.HistoryLostError, velocity.UnavailableError):
                while keys and (now := time.monotonic()) < end:
                    if now >= tick:
                        tick = now + interval
                        yield None
                    elif (change := changes.next(min(tick, end) - now)) is not None:
                        yield from unseen(change.document)
        if keys:  # the last changes may have been missed
            yield from current()
