"""Follows the documents of results with a change stream."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Collection, Generator, Iterator

import velocity


def updates(
    results: velocity.Collection, keys: Collection[str], interval: float, end: float
) -> Generator[velocity.Document | None, None, None]:
    """Yield the current document of each key, and then each change.

    None is yielded before the first wait, and after every `interval` seconds. The caller removes
    the keys that it no longer needs. The iteration stops when none is left, or at the monotonic
    time `end`.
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

    yield from unseen(*results.get_many(list(keys)))
    tick = time.monotonic() + interval
    if keys:
        yield None
    while keys and time.monotonic() < end:
        # The filter is on a field, which the core can evaluate without Python.
        changes = results.watch({"key": {"$in": list(keys)}})
        with contextlib.suppress(velocity.HistoryLostError), changes:
            yield from unseen(*results.get_many(list(keys)))  # now that no change can be missed
            while keys and (now := time.monotonic()) < end:
                if now >= tick:
                    tick = now + interval
                    yield None
                elif (change := changes.next(min(tick, end) - now)) is not None:
                    yield from unseen(change.document)
        if keys:  # the caller may have been too slow to read the last changes
            yield from unseen(*results.get_many(list(keys)))
