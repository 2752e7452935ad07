"""A query finds each document once while writes move its index entry, however long it takes."""

from __future__ import annotations

from contextlib import contextmanager

import pytest
from pymongo.errors import OperationFailure

import velocity
from support.mongodb import TIMEOUT, new_database, new_servers
from support.waiting import eventually
from velocity.py.mongodb.client.commands import Commands
from velocity.py.mongodb.pipelines import plans
from velocity.py.mongodb.reads import cursors, queries

COUNT, BATCH = 200, 10
IDS = [f"{n:03}" for n in range(COUNT)]
ALL = {"at": {"$gte": 0}}
POWER = {"$set": {"at": {"$pow": ["$at", 1]}}}
INEXACT = {**ALL, "$expr": {"$gte": [{"$pow": ["$at", 1]}, 0]}}


def ids(documents):
    return sorted(each["id"] for each in documents)


QUERIES = {
    "find": lambda c: ids(c.find(ALL)) == IDS,
    "sorted find": lambda c: ids(c.find(sort="at", limit=COUNT)) == IDS,
    "count": lambda c: c.count(INEXACT) == COUNT,
    "pipeline": lambda c: ids(c.aggregate([{"$match": ALL}, {"$unset": "at"}])) == IDS,
    "sorted pipeline": lambda c: ids(c.aggregate([{"$sort": {"at": 1}}, {"$unset": "at"}])) == IDS,
    "pipeline in the client": lambda c: ids(c.aggregate([{"$sort": {"at": 1}}, POWER])) == IDS,
    "distinct": lambda c: c.distinct("id", INEXACT) == IDS,
    "column": lambda c: sorted(c.column("n", ALL).tolist()) == list(range(COUNT)),
}


@pytest.fixture(scope="module")
def url():
    with new_database() as url:
        yield url


@pytest.fixture(scope="module", params=["sharded", "replica set"])
def forgetful(request):
    """The URL of a database whose snapshots expire after a second."""
    unbuffered = "internalDocumentSourceCursorBatchSizeBytes=1"  # or a pipeline reads all at once
    with new_servers("minSnapshotHistoryWindowInSeconds=1", unbuffered) as servers:
        if request.param == "sharded":
            yield f"mongodb://{servers.sharded_cluster()}/shop"
        else:
            yield f"mongodb://127.0.0.1:{servers.replica_set('rs')[0]}/shop"


@pytest.fixture(autouse=True)
def small_batches(monkeypatch):
    monkeypatch.setattr(queries, "BATCH", BATCH)
    monkeypatch.setattr(plans, "BATCH", BATCH)


def filled(db, level="local"):
    things = db.create_collection(level, consistency=level, if_not_exists=True)
    things.create_index("at")
    things.put_many((id, {"id": id, "n": n, "at": COUNT + n}) for n, id in enumerate(IDS))
    return things


@contextmanager
def in_each_cursor(action):
    """Call `action` before each cursor's second batch. Yield the cursors so far."""
    started, cursors, busy = Commands.started, [], []

    def interrupted(self, event):
        if event.command_name == "getMore" and not busy and event.command["getMore"] not in cursors:
            cursors.append(event.command["getMore"])
            busy.append(True)
            action()
            busy.clear()
        started(self, event)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Commands, "started", interrupted)
        yield cursors


def outlast_snapshots(things):
    stored = things._source.documents
    now = stored.database.command("dbStats")["operationTime"]

    def has_expired():
        things.update_where({}, {"$inc": {"writes": 1}})  # advances the time of all shards
        for id in IDS[:8]:  # both shards have some
            concern = {"level": "snapshot", "atClusterTime": now}
            try:
                stored.database.command(
                    "find", stored.name, filter={"_id": id}, readConcern=concern
                )
            except OperationFailure as error:
                assert error.code == 239
            else:
                return False
        return True

    eventually(has_expired, every=0.2)


def mover(things):
    """Return a function that reverses the order of the index."""
    ascending = [True]

    def move():
        ascending[0] = not ascending[0]
        sign = 1 if ascending[0] else -1
        things.put_many(
            (id, {"id": id, "n": n, "at": COUNT + sign * n}) for n, id in enumerate(IDS)
        )

    return move


@pytest.mark.parametrize("name", QUERIES)
def test_a_query_finds_each_document_once_while_its_entry_moves(db, other, name):
    things = filled(db)
    with in_each_cursor(mover(other["local"])) as cursors:
        assert QUERIES[name](things)
    assert len(cursors) == 1


@pytest.mark.parametrize("stage", [{"$count": "n"}, {"$group": {"_id": None, "n": {"$sum": 1}}}])
def test_a_summary_by_the_server_reads_a_snapshot_or_the_index_of_ids(db, monkeypatch, stage):
    things, started, sent = filled(db)._pinned(), Commands.started, []

    def record(self, event):
        if event.command_name == "aggregate" and event.database_name != "admin":
            sent.append((event.command["readConcern"]["level"], event.command.get("hint")))
        started(self, event)

    def summarize():
        assert things.aggregate([{"$match": ALL}, stage])[0]["n"] == COUNT
        if len(sent) == 1:
            things._state.abandon(things.name)
            raise cursors._ExpiredError("expired", "not-applied")

    monkeypatch.setattr(Commands, "started", record)
    cursors.repeating(summarize)
    assert sent == [("snapshot", None), ("majority", "_id_")]


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", ["find", "count", "sorted pipeline", "pipeline in the client", "distinct", "column"]
)
def test_a_query_outlasts_its_snapshot(forgetful, name):
    with velocity.connect(forgetful, timeout=TIMEOUT) as db:
        things = filled(db)
        move = mover(things)
        with in_each_cursor(lambda: (move(), outlast_snapshots(things))) as cursors:
            assert QUERIES[name](things)
        # A router fetches this small output of the shards at once, so that nothing expires.
        is_buffered = name == "sorted pipeline" and db._backend.connection.is_sharded
        assert len(cursors) == (1 if is_buffered else 2)


@pytest.mark.slow
def test_a_strong_query_fails_when_its_snapshot_expires(forgetful):
    with velocity.connect(forgetful, timeout=TIMEOUT) as db:
        things = filled(db, "strong")
        with (
            in_each_cursor(lambda: outlast_snapshots(things)) as cursors,
            pytest.raises(velocity.UnavailableError),
        ):
            things.find(ALL)
        assert len(cursors) == 1
