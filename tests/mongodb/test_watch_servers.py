"""Change streams on servers with particular settings: expiry, a short oplog and idle shards."""

import pymongo
import pytest

import velocity
from examples.sharded.servers import HOST, set_address
from support.mongodb import new_database, new_servers
from support.waiting import DEADLINE, eventually
from support.watching import drain, plain, take
from velocity.py.mongodb.streams import clock
from velocity.py.mongodb.streams.sequences import RANKS, tick_of


@pytest.fixture(scope="module")
def replica_set():
    """Its oplog has 1 MB."""
    with new_servers("ttlMonitorSleepSecs=1") as servers:
        port = servers.mongod("--replSet", "small", "--oplogSize", "1")
        servers.initiate("small", [port])
        yield f"{HOST}:{port}"


@pytest.fixture(scope="module")
def quiet_cluster():
    """It has a dedicated config server, and its idle servers never write to their oplogs."""
    with new_servers("ttlMonitorSleepSecs=1", "writePeriodicNoops=false") as servers:
        config = servers.replica_set("config", "--configsvr")
        router = servers.start("mongos", "--configdb", set_address("config", config))
        with servers.client(router) as client:
            for name in ("shard0", "shard1"):
                shard = servers.replica_set(name, "--shardsvr")
                client.admin.command("addShard", set_address(name, shard))
        yield f"{HOST}:{router}"


@pytest.fixture
def url(request):
    with new_database(request.getfixturevalue(getattr(request, "param", "replica_set"))) as url:
        yield url


QUIET = pytest.param("quiet_cluster", marks=pytest.mark.slow)


@pytest.mark.parametrize("url", ["replica_set", QUIET], indirect=True)
def test_a_removal_by_the_ttl_monitor_is_an_expiry(db):
    users = db.create_collection("users")
    with users.watch() as watch:
        users.put_many([(id, {}) for id in "abcd"], ttl=1000)
        users.delete("a")
        users.delete_many(["b", "c"])
        users.put("d", {}, ttl=0.05)
        events = plain(take(watch, 9))
        assert watch.next(0) is None
    removals = [event for event in events if event[2] is None]
    assert sorted(removals) == [
        *(("delete", id, None, 1) for id in "abc"),
        ("expire", "d", None, 2),
    ]


@pytest.mark.slow
def test_a_position_before_the_oplog_raises(db):
    users, ballast = db.create_collection("users"), db.create_collection("ballast")
    with users.watch() as watch:
        users.put("a", {})
        old = watch.next(DEADLINE)
    client, current = db._backend.connection.client, users.watch()
    written = client.admin.command("ping")["operationTime"]

    def is_truncated():
        ballast.put("a", {"text": "x" * 500_000})
        ballast.delete("a")
        client.admin.command("fsync")  # the oplog is kept up to the last checkpoint
        assert current.next(0) is None
        return client.local.oplog.rs.find_one()["ts"] > written

    eventually(is_truncated)
    for since in (old, old.sequence, 0):
        with pytest.raises(velocity.HistoryLostError, match="no longer in MongoDB's oplog"):
            users.watch(since=since)
    users.put("b", {})
    assert [event.id for event in drain(current)] == ["b"]


def test_a_missing_pre_image_raises_instead_of_skipping_the_change(db):
    users = db.create_collection("users")
    users.put("a", {})
    with users.watch() as watch:
        users.put("b", {})
        db._backend.connection.database.command(
            "collMod",
            users._source.definition.stored_name,
            changeStreamPreAndPostImages={"enabled": False},
        )
        users.delete("a")
        users.put("c", {})
        assert watch.next(0).id == "b"
        for _ in range(2):
            with pytest.raises(velocity.HistoryLostError, match="pre-image"):
                watch.next(0)


@pytest.mark.parametrize("may_append_notes", [True, False])
@pytest.mark.parametrize("url", [QUIET], indirect=True)
def test_idle_servers_hold_back_no_change(may_append_notes, db, other):
    if not may_append_notes:
        clock._unprivileged.add(other._backend.connection)
    queue = db.create_collection("queue", shard=False)
    with other["queue"].watch() as watch:
        for n in range(6):
            version = queue.put("a", {})
            if n % 2:
                eventually(lambda: watch._poll() is None)  # waits as `next` does without a timeout
            assert watch.next(0).version == version
    client = other._backend.connection.client
    tick = clock.current_sequence(other._backend.connection) // RANKS
    for address in client.admin.command("getShardMap")["map"].values():
        with pymongo.MongoClient(address.partition("/")[2], directConnection=True) as server:
            assert tick_of(server.local.oplog.rs.find_one(sort=[("$natural", -1)])["ts"]) > tick
