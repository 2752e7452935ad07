"""Writes the matches of `update_where` and `delete_where` while others write them, too."""

from __future__ import annotations

import time

from velocity.py.api.filtered_writes import FilteredWrite
from velocity.py.mongodb.querying import QueryingCollection


def write(collection: QueryingCollection, call: FilteredWrite) -> int:
    """Return the number of documents written. Retry for the timeout after the first conflict."""
    backend, deadline = collection._backend, None
    timeout = backend.connection.timeout
    while deadline is None or time.monotonic() < deadline:
        found = backend.find(collection, call.filter, limit=call.limit)
        if (count := call.attempt(found, backend.apply)) is not None:
            return count
        deadline = deadline or time.monotonic() + timeout
    raise call.given_up(f"all attempts within the timeout of {timeout:g} s")
