"""Stream: a MongoDB change stream of some collections, whose events are translated to ours."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from typing import NamedTuple

from velocity._core.engine import make_documents
from velocity._core.errors import (
    CorruptionError,
    HistoryLostError,
    VelocityError,
    collection_dropped_error,
)
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.client.errors import RejectedError
from velocity.py.mongodb.layout import Stored, decode_record
from velocity.py.mongodb.streams.clock import latest_tick
from velocity.py.mongodb.streams.sequences import (
    Numbering,
    Place,
    before,
    tick_of,
    time_of,
    time_of_token,
)
from velocity.py.records.change_event import ChangeEvent, ChangeKind

WATCH_AGAIN = "Read the collection again, then start a new change stream"
OVERHEAD = 300  # bytes of memory that a change takes in addition to its document
BATCH = 1000  # events per reply
HISTORY_LOST = {136, 286}  # the server's error codes: CappedPositionLost, ChangeStreamHistoryLost

# Times in seconds.
WAIT = 0.05  # of one read; a router also polls the shards at this interval
CLOSE_TIMEOUT = 1.0  # the server also closes a cursor that is not used

# An event is limited to 16 MiB, so it must contain the document only once. The offsets of its times
# are metadata too, and have no limit.
_PROJECTION = {
    **dict.fromkeys(("operationType", "ns.coll", "clusterTime", "wallTime"), 1),
    **dict.fromkeys(("lsid.id", "txnNumber", "documentKey._id", "fullDocument"), 1),
    **dict.fromkeys((f"fullDocumentBeforeChange._v.{name}" for name in "vmx"), 1),
    "size": {"$bsonSize": "$fullDocument"},
}


class Change(NamedTuple):
    """An event of a collection, or the error that its watches raise at this place."""

    stored_name: str
    place: Place
    outcome: ChangeEvent | VelocityError
    size: int


class Stream:
    """The changes from a tick on. After an error it must be closed.

    Attributes:
        names: The name of each collection, by its stored name.
        tick: All changes of earlier ticks have been returned.
    """

    def __init__(self, connection: Connection, names: Mapping[str, str], tick: int) -> None:
        self.names, self.tick = names, tick
        self._connection = connection
        self._returned: dict[str, Place] = {}  # the last change of each collection
        self._numberings: dict[str, Numbering] = defaultdict(Numbering)
        selected = [{"ns.coll": {"$in": list(names)}}, {"operationType": "invalidate"}]
        # The first batch may take a long scan of the oplog.
        with self._call(math.inf), ExitStack() as resources:
            self._session = resources.enter_context(
                connection.client.start_session(causal_consistency=False)
            )
            self._events = resources.enter_context(
                connection.database.watch(
                    [{"$match": {"$or": selected}}, {"$project": _PROJECTION}],
                    full_document="whenAvailable",
                    full_document_before_change="whenAvailable",
                    start_at_operation_time=time_of(tick),
                    max_await_time_ms=round(1000 * WAIT),
                    batch_size=BATCH,
                    session=self._session,
                )
            )
            self._resources = resources.pop_all()

    @property
    def alive(self) -> bool:
        """Whether it can be read. It ends where a database of this name was dropped."""
        return self._events.alive

    @property
    def latest_tick(self) -> int:
        """The cluster time of the last reply."""
        return latest_tick(self._session)

    def has_all_after(self, stored_name: str, place: Place) -> bool:
        """Whether further reads return every change of a collection after a place."""
        is_ahead = place < before(self.tick) or place < self._returned.get(stored_name, place)
        return stored_name in self.names and not is_ahead

    def read(self, seconds: float | None) -> Change | None:
        """Advance by one event or one wait, within a time limit as in `Connection.call`."""
        with self._call(seconds):
            event = self._events.try_next()
        if event is None:
            if token := self._events.resume_token:
                self.tick = max(self.tick, tick_of(time_of_token(token)))
            return None
        self.tick = tick_of(event["clusterTime"])
        if event["operationType"] == "invalidate":
            self.tick += 1
            return None
        stored_name = event["ns"]["coll"]
        transaction = (event["lsid"], event["txnNumber"]) if "txnNumber" in event else None
        place = self._numberings[stored_name].place(self.tick, transaction)
        outcome = _outcome(event, self.names[stored_name], place)
        if outcome is None:
            return None
        self._returned[stored_name] = place
        return Change(stored_name, place, outcome, OVERHEAD + (event.get("size") or 0))

    def close(self) -> None:
        with suppress(VelocityError), self._connection.call(CLOSE_TIMEOUT):
            self._resources.close()

    @contextmanager
    def _call(self, seconds: float | None) -> Iterator[None]:
        try:
            with self._connection.call(seconds):
                yield
        except RejectedError as error:
            if error.code not in HISTORY_LOST:
                raise
            raise HistoryLostError(
                f"the next changes are no longer in MongoDB's oplog. {WATCH_AGAIN}"
            ) from error


def is_probe(stored: Stored) -> bool:
    """Whether a document is a transaction's lock on an absent id."""
    metadata = stored.get("_v")
    return isinstance(metadata, dict) and "v" not in metadata


def _outcome(event: Stored, name: str, place: Place) -> ChangeEvent | VelocityError | None:
    """Translate an event. Return None if it changed no document, as the lock of a transaction."""
    operation = event["operationType"]
    if operation not in ("insert", "update", "replace", "delete"):
        return collection_dropped_error(name)
    old, new = event.get("fullDocumentBeforeChange"), event.get("fullDocument")
    if (old is None and operation in ("update", "delete")) or (not new and operation != "delete"):
        return HistoryLostError(
            f"MongoDB no longer has the document of the next change of collection {name!r} "
            f"(its pre-image). {WATCH_AGAIN}"
        )
    metadata = (old or {}).get("_v")
    previous = metadata if isinstance(metadata, dict) else {}
    try:
        return _write(event, previous, place) if new else _removal(event, previous, place)
    except CorruptionError as error:
        return error


def _write(event: Stored, previous: Stored, place: Place) -> ChangeEvent | None:
    stored = event["fullDocument"]
    if is_probe(stored):
        return None
    record = decode_record(stored)
    if (record.version, record.stamp) == (previous.get("v"), previous.get("m")):
        return None
    kind: ChangeKind = "insert" if record.version == 1 else "update"
    [document] = make_documents([record])
    return ChangeEvent(kind, record.id, document, record.version, *place)


def _removal(event: Stored, previous: Stored, place: Place) -> ChangeEvent | None:
    if "v" not in previous:
        return None
    expired = "x" in previous and previous["x"] <= event["wallTime"] and "txnNumber" not in event
    kind: ChangeKind = "expire" if expired else "delete"
    return ChangeEvent(kind, event["documentKey"]["_id"], None, int(previous["v"]), *place)
