"""The snapshots that a server keeps open for its clients.

A connection holds at most one, which ends with it. Any connection to the same server can read it by
its token, so threads do not wait for each other, and a cancelled read does not end it.
"""

import os
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress

from velocity._core.engine import after_fork
from velocity._core.errors import (
    DatabaseClosedError,
    HistoryLostError,
    NotFoundError,
    UnavailableError,
    collection_not_found,
)
from velocity.py.api.backend import BackendSnapshot
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.reads.one_state import one_state
from velocity.py.runtime.threads import native_lock

CLIENT_SNAPSHOTS_MAX = 100
SNAPSHOTS_MAX = 1000  # in one process

# The number and the level of each collection, or None if it cannot be read.
Catalog = dict[str, Sequence[int] | None]

_open: dict[bytes, ServedSnapshot] = {}  # by token
_open_lock = native_lock()
after_fork(_open.clear)


def lost_snapshot() -> DatabaseClosedError:
    return DatabaseClosedError(
        "the snapshot is closed, because its connection was lost or its server has changed",
        code="snapshot_lost",
        remedy="Open a new snapshot, and repeat its reads",
    )


class ImplicitSnapshot:
    """The BackendSnapshot of one call's collections."""

    def __init__(self, collections: Sequence[Collection]) -> None:
        self._held, self.closed = ExitStack(), False
        self._handles = self._held.enter_context(one_state(collections, idles=True))

    def close(self) -> None:
        self.closed = True
        self._held.close()

    def list_collections(self) -> list[str]:
        return sorted(self._handles)

    def collection(self, name: str) -> Collection:
        if name not in self._handles:
            raise collection_not_found(name)
        return self._handles[name]


class ServedSnapshot:
    """A client's snapshot. Raises UnavailableError if too many are open."""

    def __init__(self, db: VelocityDB, client: bytes, open: Callable[[], BackendSnapshot]) -> None:
        self.token, self._db, self._client = os.urandom(16), db, client
        self._handles: dict[str, Collection] = {}  # they keep the plans of their queries
        with ExitStack() as unless_admitted:
            self._source = unless_admitted.enter_context(closing(open()))
            with _open_lock:
                own = sum(each._client == client for each in _open.values())
                _check_limit("this client", own, CLIENT_SNAPSHOTS_MAX)
                _check_limit("the server", len(_open), SNAPSHOTS_MAX)
                _open[self.token] = self
            unless_admitted.pop_all()

    @staticmethod
    def find(db: VelocityDB, token: object) -> ServedSnapshot:
        """Return the open snapshot of this database that has this token."""
        found = _open.get(token) if isinstance(token, bytes) else None
        if found is None or found._db is not db:
            raise lost_snapshot()
        return found

    def catalog(self) -> Catalog:
        """Describe the collections, so that the client needs no request for a handle."""
        catalog: Catalog = dict.fromkeys(self._source.list_collections())
        for name in catalog:
            with suppress(HistoryLostError, NotFoundError):  # it was dropped concurrently
                handle = self.collection(name)
                catalog[name] = [handle._number, handle._level]
        return catalog

    def collection(self, name: str) -> Collection:
        if not isinstance(name, str) or name not in self._handles:
            self._handles[name] = self._source.collection(name)
        return self._handles[name]

    def close(self) -> None:
        """Release the snapshot. Idempotent and thread-safe."""
        with _open_lock:
            was_open = _open.pop(self.token, None)
        if was_open:
            self._source.close()


def _check_limit(holder: str, count: int, limit: int) -> None:
    if count >= limit:
        raise UnavailableError(
            f"{holder} has {limit} open snapshots, which is the limit",
            "not-applied",
            code="snapshot_limit",
            remedy="Close each snapshot after its last read, or share one between threads",
        )
