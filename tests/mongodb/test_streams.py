"""Queries stream in constant memory, close their cursors and never return expired documents."""

import json
import os
import subprocess
import sys
from datetime import UTC, datetime

import pymongo
import pytest

import velocity
from support import scan_memory
from support.mongodb import TIMEOUT, new_database, new_servers
from support.processes.children import TESTS
from support.processes.programs import Program
from support.waiting import eventually
from velocity import QueryError

SMALL, LARGE, DOCUMENT_BYTES = 2000, 20_000, 1500
EVERY = {"$expr": {"$gte": [{"$pow": ["$n", 1]}, 0]}}  # only our engine evaluates it
ALL = {"$match": scan_memory.ALL}


def fill(things, count):
    for first in range(0, count, 1000):
        things.put_many(
            (f"{n:05}", {"n": n, "bytes": b"%05d" % n, "text": "x" * DOCUMENT_BYTES})
            for n in range(first, first + 1000)
        )
    return things


def stored(things):
    """The driver's collection that has the documents."""
    return things._source.documents


@pytest.fixture(scope="module")
def shared_url():
    with new_database() as url:
        yield url


@pytest.fixture(scope="module")
def shop(shared_url):
    with velocity.connect(shared_url, timeout=TIMEOUT) as db:
        fill(db.create_collection("small"), SMALL)
        yield db


@pytest.mark.skipif(not scan_memory.STATUS.exists(), reason="requires /proc")
def test_memory_stays_flat_for_a_collection_ten_times_larger(shared_url, shop):
    fill(shop.create_collection("large"), LARGE)
    command = [sys.executable, "-m", "support.scan_memory", shared_url]
    env = os.environ | {"PYTHONPATH": os.pathsep.join([str(TESTS), str(TESTS.parent)])}
    with Program(command, stdout=subprocess.PIPE, env=env, text=True) as program:
        growth = json.loads(program.stdout.read())
    added = (LARGE - SMALL) * DOCUMENT_BYTES
    assert growth.pop("list") > added  # the control, which keeps all documents
    assert max(growth.values()) < added / 3, growth


def open_cursors(things) -> list:
    """The cursors of a collection on all shards."""
    idle = {"$currentOp": {"idleCursors": True}}
    own = {"$match": {"type": "idleCursor", "ns": stored(things).full_name}}
    return list(stored(things).database.client.admin.aggregate([idle, own]))


ABANDONED = {
    "scan": lambda things: next(things.scan()),
    "iteration": lambda things: next(iter(things)),
    "limit of our engine": lambda things: things.find(EVERY, sort="n", limit=1),
    "sort by our engine": lambda things: things.find(sort="bytes", limit=1),
    "later limit": lambda things: things.aggregate([ALL, {"$unset": "text"}, {"$limit": 1}]),
    "nested pipeline": lambda things: things.aggregate(
        [{"$limit": 1}, {"$unionWith": {"coll": "small", "pipeline": [ALL]}}, {"$limit": 2}]
    ),
    "group of our engine": lambda things: things.aggregate(
        [{"$group": {"_id": "$n", "first": {"$min": "$bytes"}}}]
    ),
}


@pytest.mark.parametrize("name", ABANDONED)
def test_an_abandoned_cursor_is_closed(shop, name):
    assert ABANDONED[name](shop["small"])
    eventually(lambda: not open_cursors(shop["small"]), every=0.1)


def test_a_failing_stage_closes_the_cursor_while_its_traceback_exists(shop):
    things = shop["small"]
    with stored(things).find(batch_size=2) as control:
        next(control)
        assert open_cursors(things)
    with pytest.raises(QueryError, match="must be a dict") as raised:
        things.aggregate([ALL, {"$replaceWith": "$n"}])
    eventually(lambda: not open_cursors(things), every=0.1)
    assert raised.traceback


def test_expired_documents_are_invisible_to_every_query(shop):
    things = shop.create_collection("expiring")
    things.create_index("n")
    things.put("live", {"n": 2, "same": 1})
    things.put("gone", {"n": 1, "same": 1}, ttl=3600)
    postponed = {"name": "expiry", "expireAfterSeconds": 2**31 - 1}  # so MongoDB keeps the document
    stored(things).database.command("collMod", stored(things).name, index=postponed)
    past = datetime(2020, 1, 1, tzinfo=UTC)
    expiry = {"_v.e": int(past.timestamp()) * 10**9, "_v.x": past}
    stored(things).update_one({"_id": "gone"}, {"$set": expiry})
    assert stored(things).count_documents({}) == 2
    assert list(things) == [each.id for each in things.scan(reverse=True)] == ["live"]
    assert len(things) == 1
    for filter in ({}, {"n": {"$lt": 5}}, {"_id": {"$in": ["gone", "live"]}}, {"same": 1}, EVERY):
        assert [each.id for each in things.find(filter)] == ["live"]
        assert (
            things.find_one(filter, sort="n").id == things.find_one(filter, sort="n.0").id == "live"
        )
        assert things.count(filter) == things.explain(filter)["returned"] == 1
        assert things.distinct("n", filter) == things.column("n", filter).tolist() == [2]
        for stage in (
            {"$count": "n"},
            {"$group": {"_id": None, "n": {"$sum": 1}}},
            {"$group": {"_id": None, "n": {"$sum": {"$abs": 1}}}},
        ):
            assert things.aggregate([{"$match": filter}, stage])[0]["n"] == 1
    for path in ("n", "same"):
        lookup = {"from": "expiring", "localField": "same", "foreignField": path, "as": "found"}
        [row] = things.aggregate([{"$lookup": lookup}])
        assert [each["_id"] for each in row["found"]] == ["live"] * (path == "same")


def test_a_sort_larger_than_the_memory_limit_of_mongodb():
    limits = "internalQueryMaxBlockingSortMemoryUsageBytes=500000", "allowDiskUseByDefault=false"
    with new_servers(*limits) as servers:
        [port] = servers.replica_set("rs")
        with velocity.connect(f"mongodb://127.0.0.1:{port}/shop", timeout=TIMEOUT) as db:
            things, descending = fill(db.create_collection("things"), 1000), [*range(999, -1, -1)]
            with pytest.raises(pymongo.errors.OperationFailure, match="exceeded memory limit"):
                list(stored(things).find(sort=[("n", -1)]))
            assert [each["n"] for each in things.find(sort="-n")] == descending
            assert [each["n"] for each in things.aggregate([{"$sort": {"n": -1}}])] == descending
            assert things.explain(sort="-n", limit=900)["returned"] == 900
            with db.transaction() as transaction:
                assert len(transaction.find("things", sort="-n", limit=900)) == 900
                transaction.put("things", "new", {"n": -1})
