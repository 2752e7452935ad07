"""The slow query log: the queries for which MongoDB could evaluate no part of the filter."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from weakref import WeakKeyDictionary

from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.reads.queries import Query
from velocity.py.monitoring.call_stats import SLOW_KEPT, report_slow_query

_PLAN = "full collection scan (MongoDB can evaluate no part of the filter)"

_logs: WeakKeyDictionary[Connection, deque[dict[str, Any]]] = WeakKeyDictionary()


def recent(connection: Connection) -> list[dict[str, Any]]:
    """Return the most recent entries of a connection, newest first."""
    return [dict(entry) for entry in list(_logs.get(connection, ()))]


@contextmanager
def logging(query: Query, call: str) -> Iterator[None]:
    """Log the query that the block runs, if the client has to examine every document."""
    began = time.monotonic()
    try:
        yield
    finally:
        if not query.translation.exact and not query.translation.query:
            source, seconds = query.source, time.monotonic() - began
            sort = list(query.order) or None
            name = source.definition.name
            entry = report_slow_query(name, call, seconds, query.filter, sort, _PLAN)
            _logs.setdefault(source.connection, deque(maxlen=SLOW_KEPT)).appendleft(entry)
