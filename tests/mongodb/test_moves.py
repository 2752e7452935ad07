"""Calls during and after the commands with which an administrator moves data between shards."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.mongodb import TIMEOUT, new_database, new_servers
from support.mongodb_placement import primary_of, shards_of, stored_name
from support.stale_writes import WRITES, Subject, state
from velocity import UnavailableError
from velocity.py.mongodb.client import transactions

pytestmark = pytest.mark.slow

PAUSE = "hangBeforeCloningData"  # the donor already refuses writes
CALLS = WRITES | {
    "create_collection": lambda s: s.db.create_collection("new"),
    "queue": lambda s: s.db.queue("new"),
    "lock": lambda s: s.db.lock("report").acquire(0),
    "migrate_types": lambda s: s.db["spread"].migrate_types({"n": "decimal"}),
}


@pytest.fixture(scope="module")
def cluster():
    parameters = "enableTestCommands=1", "reshardingMinimumOperationDurationMillis=0"
    with new_servers(*parameters) as servers:
        yield servers, servers.sharded_cluster()


@pytest.fixture
def url(cluster):
    with new_database(cluster[1]) as url:
        yield url


def administer(db, *command, **options):
    return db._backend.connection.client.admin.command(*command, **options)


def move_primary(servers, db):
    [to] = servers.shards.keys() - {primary_of(db)}
    administer(db, "movePrimary", db._backend.connection.database.name, to=to)


@contextlib.contextmanager
def moving_primary(servers, db):
    with servers.client(servers.shards[primary_of(db)]) as donor, ThreadPoolExecutor() as pool:
        count = donor.admin.command("configureFailPoint", PAUSE, mode="alwaysOn")["count"]
        move = pool.submit(move_primary, servers, db)
        try:
            limit = 1000 * TIMEOUT
            donor.admin.command("waitForFailPoint", PAUSE, timesEntered=count + 1, maxTimeMS=limit)
            yield
        finally:
            donor.admin.command("configureFailPoint", PAUSE, mode="off")
        move.result(TIMEOUT)


def outcome_of(call, subject):
    try:
        return f"returned {call(subject)!r}"
    except UnavailableError as error:
        return error.outcome if error.outcome == "not-applied" else str(error)
    except velocity.VelocityError as error:
        return repr(error)


def test_writes_during_move_primary_are_not_applied(cluster, db, other, monkeypatch):
    subject, spread = Subject(db, "jobs"), db.create_collection("spread")
    zoned = db.create_collection("zoned", shard=False)
    with db.lock("report"):  # the third, so it is on the primary shard
        before = state(subject.c), db.list_collections()
    with moving_primary(cluster[0], other):
        assert spread.put("a", {"n": "1"}) == zoned.put("a", {}) == 1
        assert subject.c["a"]["n"] == 1
        with monkeypatch.context() as patch:
            patch.setattr(transactions, "BACKOFF_FIRST", TIMEOUT)  # no time for a second attempt
            outcomes = {name: outcome_of(call, subject) for name, call in CALLS.items()}
    wrong = [f"{name}: {each}" for name, each in outcomes.items() if each != "not-applied"]
    assert not wrong, "\n".join(wrong)
    assert (state(subject.c), db.list_collections()) == before
    subject.job.done()
    assert subject.queue.claim(renew=False).id == "ready"


def move_data(servers, db, name, command):
    namespace = f"{db._backend.connection.database.name}.{stored_name(db, name)}"
    to = min(servers.shards.keys() - {shards_of(db, name)[0]})
    if command == "moveCollection":
        if administer(db, "buildInfo")["versionArray"] < [8]:
            pytest.skip("moveCollection requires MongoDB 8.0")
        administer(db, command, namespace, toShard=to)
        return
    config = db._backend.connection.client.config
    for chunk in list(config.chunks.find({"uuid": config.collections.find_one(namespace)["uuid"]})):
        administer(db, command, namespace, bounds=[chunk["min"], chunk["max"]], to=to)


@pytest.mark.parametrize(
    "command, name",
    [
        ("movePrimary", "primary"),
        ("movePrimary", "zoned"),
        ("movePrimary", "spread"),
        ("moveCollection", "primary"),
        ("moveChunk", "zoned"),
        ("moveChunk", "spread"),
    ],
)
def test_handles_watches_and_validators_outlast_a_move(cluster, db, other, command, name):
    if name == "zoned":
        db.create_collection("primary", shard=False)
    things = db.create_collection(name, shard=name == "spread")
    things.create_index("n", unique=True)
    things.put_many((str(n), {"n": n}) for n in range(8))
    dropped = db.create_collection("dropped", shard=False)
    other.drop_collection("dropped")
    with things.watch() as changes:
        things.update("0", {"m": 1})
        last = changes.next(TIMEOUT)
        if command == "movePrimary":
            move_primary(cluster[0], other)
        else:
            move_data(cluster[0], other, name, command)
        assert things.find_one_and_update({"n": 1}, {"m": 2}).version == 2
        things.delete("2")
        with other[name].watch(since=last) as resumed:
            for stream in (changes, resumed):
                events = [stream.next(TIMEOUT) for _ in range(2)]
                assert [(e.kind, e.id) for e in events] == [("update", "1"), ("delete", "2")]
    assert len(things) == 7
    with pytest.raises(velocity.UniqueError):
        things.put("x", {"n": 3})
    other[name].evolve({"fields": {"n": "int", "m": {"type": "int", "required": False}}})
    with pytest.raises(velocity.SchemaError):
        things.update("3", {"m": "text"})
    with pytest.raises(velocity.NotFoundError):
        dropped.put("a", {})
    other.drop_collection(name)
    with pytest.raises(velocity.NotFoundError):
        things.put("a", {"n": 9})
