"""Reads and advances the cluster time of all shards.

A router returns a change only when the oplog of every shard has passed its time, and an idle shard
writes to its oplog only every 10 seconds. A nudge makes each shard write an empty entry at once.
"""

import math
import threading
import time
from copy import copy
from weakref import WeakSet

from pymongo.client_session import ClientSession
from pymongo.read_concern import ReadConcern

from velocity._core.engine import detect_fork
from velocity._core.errors import PermissionDeniedError, UnavailableError
from velocity.py.mongodb.client.connection import MAJORITY, Connection
from velocity.py.mongodb.client.errors import RejectedError
from velocity.py.mongodb.definitions.catalog import CATALOG
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.streams.sequences import before, tick_of, time_of
from velocity.py.runtime.forks import reset_on_fork

_unprivileged: WeakSet[Connection] = WeakSet()  # they may not run appendOplogNote


def current_sequence(connection: Connection) -> int:
    """Return a sequence number that separates the past from the future in all collections.

    It covers every acknowledged write. Later reads see all writes that it covers, and later writes
    get higher numbers.
    """
    tick = _visit_shards(connection)
    nudge(connection, tick)
    return before(tick + 1).sequence


class SharedClock:
    """Lets the threads that open watches of a collection at the same time share one reading."""

    def __init__(self) -> None:
        self._reset()
        reset_on_fork(self, SharedClock._reset)

    def _reset(self) -> None:
        self._lock = threading.RLock()
        self._reading: tuple[float, int | UnavailableError] = -math.inf, 0  # with its start

    def current_sequence(self, source: Source) -> int:
        """Raises NotFoundError if the collection was dropped before that sequence number."""
        detect_fork()
        asked = time.monotonic()
        with self._lock:
            if self._reading[0] <= asked:
                began = time.monotonic()
                try:
                    sequence = current_sequence(source.connection)
                    source.catalog.current(source.definition.number)
                    self._reading = began, sequence
                except UnavailableError as error:
                    self._reading = time.monotonic(), copy(error)  # for all that are waiting
                    raise
            _, outcome = self._reading
        if isinstance(outcome, UnavailableError):
            raise copy(outcome)
        return outcome


def nudge(connection: Connection, tick: int) -> int:
    """Make every server commit an oplog entry after a tick that this client has seen.

    Return the latest tick after that.
    """
    if connection not in _unprivileged:
        try:
            latest = _append_note(connection)
            # A note does not reach a dedicated config server, which also delays changes.
            return _visit_shards(connection, tick + 1) if connection.is_sharded else latest
        except PermissionDeniedError:
            _unprivileged.add(connection)
        except RejectedError:
            pass  # the command does not wait for locks
    return _nudge_by_reading(connection)


def latest_tick(session: ClientSession) -> int:
    """Return the cluster time of the last reply in a session."""
    if session.cluster_time is None:
        raise UnavailableError("MongoDB has not reported its cluster time yet", "not-applied")
    return tick_of(session.cluster_time["clusterTime"])


def _append_note(connection: Connection) -> int:
    note = {"appendOplogNote": 1, "data": {"velocity": 1}, "writeConcern": MAJORITY.document}
    with connection.call(), connection.client.start_session() as session:
        reply = connection.client.admin.command(note, session=session)
        if error := reply.get("writeConcernError"):
            raise UnavailableError(f"MongoDB is unavailable: {error['errmsg']}", "not-applied")
        return latest_tick(session)


def _nudge_by_reading(connection: Connection) -> int:
    """Needs only the read role, but waits for the periodic journal flush of the shards.

    A linearizable read writes an entry on one shard. Each other shard writes one when a read
    requires a time that it has not reached.
    """
    with connection.call(), connection.client.start_session() as session:
        connection.collection(CATALOG, "linearizable").find_one({"_id": 0}, session=session)
        tick = latest_tick(session)
    return _visit_shards(connection, tick)


def _visit_shards(connection: Connection, after: int | None = None) -> int:
    """Return the latest tick of any shard, once all have committed the tick `after`.

    Opening a change stream reaches exactly the servers that can delay one, which includes the
    config server and shards without documents.
    """
    with connection.call(), connection.client.start_session(causal_consistency=True) as session:
        if after is not None:
            session.advance_operation_time(time_of(after))
        database = connection.database.with_options(read_concern=ReadConcern("majority"))
        database.aggregate([{"$changeStream": {}}], session, batchSize=0).close()
        return latest_tick(session)
