"""Finds, counts and claims that the core executes without the GIL (serve/handlers/query_handler.h).

A Python thread executes the first call of each shape, which validates it and caches its plan. The
core then gets a copy of that plan as a prepared statement. It returns each call that it declines to
the Python threads, which prepare the statement again.
"""

import math
from typing import Any

from velocity._core.engine import Statements, query_call_parts
from velocity._core.errors import VelocityError
from velocity._core.loggers import logger
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import WIRE_METHODS
from velocity.py.embedded.backend import embedded_backend
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.embedded.queries import log_slow_query
from velocity.py.rpc.session import handle_of
from velocity.py.server.limits import query_memory
from velocity.py.wire.sorts import received_sort
from velocity.py.wire.values import decode_value, decoded

# Decoded documents count against `query_memory` with at most this many times their stored size.
MEMORY_FACTOR = 16


class PreparedQueries:
    """The prepared statements of a served database. Thread-safe."""

    def __init__(self, db: VelocityDB) -> None:
        self._db = db
        timeout, memory = db.config.query_timeout or math.inf, query_memory(db.config)
        self.statements = Statements(embedded_backend(db).engine, timeout, memory // MEMORY_FACTOR)

    def prepare(self, payload: bytes) -> None:
        """Prepare the statement for a CALL that has succeeded, if it is a query. Never raises."""
        try:
            if query := self._query_of(payload):
                self.statements.prepare(payload, *query)
        except Exception:
            logger.exception("unexpected error while preparing a client's query")

    def log_slow(self, payload: bytes, seconds: float) -> None:
        """Log a CALL that the core has executed as a slow query. Never raises."""
        try:
            if query := self._query_of(payload):
                collection, filter, sort, _ = query
                call = decoded(payload)
                name = WIRE_METHODS[call["method"]].metric or call["method"]
                log_slow_query(collection, name, seconds, filter, sort, _limit_of(call))
        except Exception:
            logger.exception("unexpected error while logging a client's slow query")

    def _query_of(self, payload: bytes) -> tuple[EmbeddedCollection, object, object, object] | None:
        """Return the collection, filter, sort and fields of a query on an embedded collection."""
        parts = query_call_parts(payload)
        if parts is None:
            return None
        collection, filter, sort, fields = map(decode_value, parts)
        try:
            handle = handle_of(self._db, *collection)
        except VelocityError:  # it was dropped, or the database was closed
            return None
        if sort is not None and WIRE_METHODS[decoded(payload)["method"]]._has_open_ties:
            sort = received_sort(sort)
        return (handle, filter, sort, fields) if isinstance(handle, EmbeddedCollection) else None


def _limit_of(call: dict[str, Any]) -> Any:
    """Return the number of documents that a decoded query needs, or None for all."""
    if call["method"] != "find":
        return None if call["method"] == "count" else 1
    args = call.get("args") or []
    return args[2] if len(args) > 2 else (call.get("kwargs") or {}).get("limit")
