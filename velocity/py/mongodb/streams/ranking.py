"""Ranking: finds the places of the events of a filtered stream.

A place depends on the earlier events of its tick, which the filter may have removed. So a second,
short stream lists the events of those ticks, without their documents.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from velocity._core.errors import UnavailableError
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.streams.sequences import (
    TICKS_PER_SECOND,
    Numbering,
    Place,
    tick_of,
    time_of,
    time_of_token,
)

BATCH_MIN = 100  # events per reply
WAIT_MS = 2  # a router waits this long for a shard that has no event
# A shard scans its oplog until a reply is full. Events of this many ticks later serve to fill it.
SCAN_MAX = 5 * TICKS_PER_SECOND


class Ranking:
    """Serves one stream, whose filtered collections have these stored names."""

    def __init__(self, connection: Connection, stored_names: Iterable[str]) -> None:
        self._connection, self._stored_names = connection, list(stored_names)
        self._numberings: dict[str, Numbering] = defaultdict(Numbering)
        self._last: Stored | None = None  # the resume token of the last event that has a place

    def places(self, events: Sequence[Stored]) -> list[Place]:
        """Return the places of the stream's next events. Use it within `Connection.call`."""
        if not events:
            return []
        times = sorted({event["clusterTime"] for event in events})
        beyond = time_of(tick_of(times[-1]) + SCAN_MAX)
        listed = [{"clusterTime": {"$in": times}}, {"clusterTime": {"$gt": beyond}}]
        continues = self._last is not None and time_of_token(self._last) == times[0]
        places: list[Place] = []
        with self._connection.database.watch(
            [
                {"$match": {"ns.coll": {"$in": self._stored_names}, "$or": listed}},
                {"$project": dict.fromkeys(("ns.coll", "lsid.id", "txnNumber"), 1)},
            ],
            resume_after=self._last if continues else None,
            start_at_operation_time=None if continues else times[0],
            max_await_time_ms=WAIT_MS,
            batch_size=max(len(events), BATCH_MIN),
        ) as stream:
            while len(places) < len(events):
                token = stream.resume_token
                if not stream.alive or (token and time_of_token(token) > times[-1]):
                    raise UnavailableError("MongoDB did not repeat a change", "not-applied")
                if (event := stream.try_next()) is not None:
                    tick = tick_of(time_of_token(event["_id"]))
                    place = self._numberings[event["ns"]["coll"]].place(tick, transaction_of(event))
                    if event["_id"] == events[len(places)]["_id"]:
                        places.append(place)
        self._last = events[-1]["_id"]
        return places


def transaction_of(event: Stored) -> object:
    return (event["lsid"], event["txnNumber"]) if "txnNumber" in event else None
