"""Stream: a MongoDB change stream of some collections, whose events are translated to ours."""

import math
from collections import defaultdict, deque
from collections.abc import Iterator, Sequence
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
from velocity.py.mongodb.definitions.catalog import CATALOG
from velocity.py.mongodb.layout import Stored, decode_record
from velocity.py.mongodb.reads.filters import SIZE_MAX
from velocity.py.mongodb.streams.clock import latest_tick
from velocity.py.mongodb.streams.ranking import Ranking, transaction_of
from velocity.py.mongodb.streams.selection import NEED_PRE_IMAGE, WRITES, Selection, union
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


class Demand(NamedTuple):
    """What one watch needs of a stream."""

    stored_name: str
    name: str
    selection: Selection


class Stream:
    """The demanded changes from a tick on. After an error it must be closed.

    Attributes:
        tick: All changes of earlier ticks have been returned.
    """

    def __init__(self, connection: Connection, demands: Sequence[Demand], tick: int) -> None:
        self.tick, self._connection = tick, connection
        self._names = {each.stored_name: each.name for each in demands}
        self._demanded = _identities(demands)
        self._filters = _filters(demands)
        self._ranking = Ranking(connection, self._filters)
        self._received: deque[tuple[Stored, Place | None]] = deque()
        self._returned: dict[str, Place] = {}  # the last change of each collection
        self._numberings: dict[str, Numbering] = defaultdict(Numbering)
        earlier = connection.documents_received
        # The first batch may take a long scan of the oplog.
        with self._call(math.inf), ExitStack() as resources:
            self._session = resources.enter_context(
                connection.client.start_session(causal_consistency=False)
            )
            self._events = resources.enter_context(
                connection.database.watch(
                    [{"$match": self._query()}, {"$project": _PROJECTION}],
                    full_document="whenAvailable",
                    full_document_before_change="whenAvailable",
                    start_at_operation_time=time_of(tick),
                    max_await_time_ms=round(1000 * WAIT),
                    batch_size=BATCH,
                    session=self._session,
                )
            )
            self._resources = resources.pop_all()
        self._buffered = connection.documents_received - earlier  # events in the driver

    def _query(self) -> Stored:
        whole = [name for name in self._names if name not in self._filters]
        selected: list[Stored] = [{"ns.coll": {"$in": whole}}, {"operationType": "invalidate"}]
        for name, queries in self._filters.items():
            drops = {"operationType": {"$nin": WRITES}}
            selected.append({"ns.coll": name, "$or": [*queries.values(), drops]})
        return {"$or": selected}

    @property
    def has_unread(self) -> bool:
        """Whether `read` has not returned all the events of the last reply."""
        return bool(self._received)

    @property
    def alive(self) -> bool:
        """Whether it can be read. It ends where a database of this name was dropped."""
        return self.has_unread or self._events.alive

    @property
    def latest_tick(self) -> int:
        """The cluster time of the last reply."""
        return latest_tick(self._session)

    def has_all_after(self, demand: Demand, place: Place) -> bool:
        """Whether further reads return every demanded change after a place."""
        stored_name, _, selection = demand
        is_ahead = place < before(self.tick) or place < self._returned.get(stored_name, place)
        queries = self._filters.get(stored_name)
        is_selected = queries is None or selection.key in queries
        return stored_name in self._names and is_selected and not is_ahead

    def was_opened_for(self, demands: Sequence[Demand]) -> bool:
        return self._demanded == _identities(demands)

    def read(self, seconds: float | None) -> Change | None:
        """Advance by one event or one wait, within a time limit as in `Connection.call`."""
        if not self._received:
            self._receive(seconds)
        if not self._received:
            if token := self._events.resume_token:
                self.tick = max(self.tick, tick_of(time_of_token(token)))
            return None
        event, place = self._received.popleft()
        self.tick = tick_of(event["clusterTime"])
        if event["operationType"] == "invalidate":
            self.tick += 1
            return None
        stored_name = event["ns"]["coll"]
        place = place or self._numberings[stored_name].place(self.tick, transaction_of(event))
        if event["operationType"] == "drop" and self._was_moved(stored_name):
            return None
        outcome = _outcome(event, self._names[stored_name], place)
        if outcome is None:
            return None
        self._returned[stored_name] = place
        return Change(stored_name, place, outcome, OVERHEAD + (event.get("size") or 0))

    def _receive(self, seconds: float | None) -> None:
        """Read a whole reply, so that one ranking serves all its events."""
        events = []
        earlier, self._buffered = self._connection.documents_received - self._buffered, 0
        with self._call(seconds):
            while (event := self._events.try_next()) is not None:
                events.append(event)
                if len(events) >= self._connection.documents_received - earlier:
                    break
        with self._call(math.inf):  # a tick can have any number of events
            places = iter(self._ranking.places(list(filter(self._is_filtered, events))))
        self._received += ((e, next(places) if self._is_filtered(e) else None) for e in events)

    def _was_moved(self, stored_name: str) -> bool:
        """On MongoDB 7.0, `movePrimary` reports the drop of the copy on the former primary shard.

        The catalog is not proof enough, because `dropDatabase` may drop it last.
        """
        connection, live = self._connection, {"stored_name": stored_name, "state": "live"}
        with connection.call():
            if connection.collection(CATALOG).find_one(live, {"_id": 1}) is None:
                return False
            return bool(connection.database.list_collection_names(filter={"name": stored_name}))

    def _is_filtered(self, event: Stored) -> bool:
        return event.get("ns", {}).get("coll") in self._filters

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


def _identities(demands: Sequence[Demand]) -> set[tuple[str, str, bytes]]:
    return {(each.stored_name, each.name, each.selection.key) for each in demands}


def _filters(demands: Sequence[Demand]) -> dict[str, dict[bytes, Stored]]:
    """Return the queries of each collection of which only some changes are needed."""
    selections = defaultdict(list)
    for demand in demands:
        selections[demand.stored_name].append(demand.selection)
    size_max = SIZE_MAX // len(selections)
    return {name: found for name, each in selections.items() if (found := union(each, size_max))}


def is_probe(stored: Stored) -> bool:
    """Whether a document is a transaction's lock on an absent id."""
    metadata = stored.get("_v")
    return isinstance(metadata, dict) and "v" not in metadata


def _outcome(event: Stored, name: str, place: Place) -> ChangeEvent | VelocityError | None:
    """Translate an event. Return None if it changed no document, as the lock of a transaction."""
    operation = event["operationType"]
    if operation not in WRITES:
        return collection_dropped_error(name)
    old, new = event.get("fullDocumentBeforeChange"), event.get("fullDocument")
    if (old is None and operation in NEED_PRE_IMAGE) or (not new and operation != "delete"):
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
