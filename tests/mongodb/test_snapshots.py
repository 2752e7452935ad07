"""A query finds each document once while writes move its index entry, or raises."""

from contextlib import contextmanager

import pytest
from pymongo.errors import OperationFailure

import velocity
from support.mongodb import TIMEOUT, new_database, new_servers
from support.waiting import eventually
from velocity.py.mongodb.client.commands import Commands
from velocity.py.mongodb.pipelines import plans
from velocity.py.mongodb.reads import queries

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


@pytest.mark.slow
@pytest.mark.parametrize("level", ["local", "strong"])
@pytest.mark.parametrize("name", ["find", "count", "pipeline in the client", "distinct", "column"])
def test_a_query_raises_when_its_snapshot_expires(forgetful, name, level):
    with velocity.connect(forgetful, timeout=TIMEOUT) as db:
        things = filled(db, level)
        with (
            in_each_cursor(lambda: outlast_snapshots(things)) as cursors,
            pytest.raises(velocity.HistoryLostError),
        ):
            QUERIES[name](things)
        assert len(cursors) == 1


@pytest.mark.slow
def test_the_search_of_a_write_outlasts_its_snapshot(forgetful):
    with velocity.connect(forgetful, timeout=TIMEOUT) as db:
        things = filled(db)
        move = mover(things)

        def in_the_search():
            if len(cursors) <= 2:  # later ones belong to the batches
                move()
                outlast_snapshots(things)

        with in_each_cursor(in_the_search) as cursors:
            assert things.update_where(INEXACT, {"$inc": {"updates": 1}}, batch_size=50) == COUNT
        assert len(cursors) >= 2 and things.count({"updates": 1}) == COUNT
