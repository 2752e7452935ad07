"""The changes that turn a scan without a snapshot into a consistent state of the database.

Each shard logs its part of a transaction at a time of its own, so a cut at one cluster time can
split a transaction. The later parts of such a transaction are therefore included. They depend on
nothing after the cut, because their documents were locked before any part was logged.
"""

import math
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from bson import Timestamp
from pymongo.errors import OperationFailure

from velocity._core.errors import BackupError
from velocity.py.external.primitives import Record
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.layout import Stored, decode_record
from velocity.py.mongodb.streams.changes import BATCH, HISTORY_LOST, is_probe
from velocity.py.mongodb.streams.clock import nudge
from velocity.py.mongodb.streams.sequences import tick_of, time_of_token

POLL_MS = 100
_HISTORY_LOST = HISTORY_LOST | {47}  # NoMatchingDocument: a pre-image is missing
_WRITES = ["insert", "update", "replace", "delete"]
_KEPT = "ns", "clusterTime", "lsid", "txnNumber", "documentKey", "fullDocument"


class Change(NamedTuple):
    stored_name: str
    id: str
    record: Record | None  # None for a deletion


def not_before(time: Timestamp) -> Stored:
    """Return a read concern that observes all commits up to a time, and waits for them."""
    return {"level": "majority", "afterClusterTime": time}


def changes(
    connection: Connection, stored_names: Sequence[str], start: Timestamp, end: Timestamp
) -> Iterator[Change]:
    """Yield the changes of collections between two times, with complete transactions."""
    last_transactions: dict[bytes, int] = {}  # by session
    with connection.call(math.inf):
        try:
            for event in _events(connection, stored_names, start, end):
                session = event["lsid"]["id"] if "lsid" in event else None
                if event["clusterTime"] <= end:
                    if session is not None:
                        last = last_transactions.get(session, -1)
                        last_transactions[session] = max(last, event["txnNumber"])
                elif session is None or event["txnNumber"] > last_transactions.get(session, -1):
                    continue
                yield _change(event)
        except OperationFailure as error:
            if error.code not in _HISTORY_LOST:
                raise
            raise BackupError(
                "the backup outlasted MongoDB's snapshot, and the changes since then are no longer "
                "available. Increase minSnapshotHistoryWindowInSeconds or oplogMinRetentionHours, "
                "drop no collection during the backup, and retry"
            ) from error


def _events(
    connection: Connection, stored_names: Sequence[str], start: Timestamp, end: Timestamp
) -> Iterator[Stored]:
    """Yield the writes from `start` until every transaction that committed by `end` is logged."""
    stop = _after_commits(connection, stored_names, end) if connection.is_sharded else end
    nudge(connection, tick_of(stop))
    pipeline: list[Stored] = [
        {"$match": {"ns.coll": {"$in": stored_names}, "operationType": {"$in": _WRITES}}},
        {"$project": dict.fromkeys(_KEPT, 1)},
    ]
    with connection.database.watch(
        pipeline,
        full_document="required",
        start_at_operation_time=start,
        max_await_time_ms=POLL_MS,
        batch_size=BATCH,
    ) as stream:
        while stream.resume_token is None or time_of_token(stream.resume_token) <= stop:
            if not stream.alive:
                raise BackupError("the database was dropped during the backup")
            if (event := stream.try_next()) is not None:
                yield event


def _after_commits(
    connection: Connection, stored_names: Sequence[str], time: Timestamp
) -> Timestamp:
    """Wait for the transactions that were prepared at `time`. Return a time after their commits.

    A read blocks at each document of a prepared transaction. This one examines all documents on the
    servers, and returns none.
    """
    everything = {"filter": {"_v.none": {"$exists": True}}, "readConcern": not_before(time)}
    for name in stored_names:
        reply = connection.database.command({"find": name, "singleBatch": True, **everything})
        time = max(time, reply["$clusterTime"]["clusterTime"])  # operationTime precedes the wait
    return time


def _change(event: Stored) -> Change:
    stored = event.get("fullDocument")
    record = None if stored is None or is_probe(stored) else decode_record(stored)
    return Change(event["ns"]["coll"], event["documentKey"]["_id"], record)
