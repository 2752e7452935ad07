"""What a user with only the role readWrite can do, and what the other calls leave behind."""

import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from decimal import Decimal

import pytest

import velocity
from support.colonyos.processes import add, claim
from support.copying import contents, fill
from support.interleaving import after
from support.mongodb import TIMEOUT, ServersWithLogins, as_user, everything_in
from support.mongodb_dumps import dump, restored, stored_database
from support.threads import repeating
from support.waiting import DEADLINE
from velocity import (
    BatchOperation,
    NotFoundError,
    PermissionDeniedError,
    Schema,
    SchemaError,
    StorageError,
    UniqueError,
)
from velocity.py.colonyos import ColonyOSAdapter
from velocity.py.mongodb.definitions import catalog, sealing

pytestmark = pytest.mark.slow

TYPED = Schema().add_field("n", "int").add_field("m", "int", default=0)
SECRET = "zq9x"


@dataclass
class Database:
    """A database with the user "own", who has the role readWrite on it."""

    servers: ServersWithLogins
    address: str
    name: str

    def url(self, user="own"):
        source = "admin" if user == "root" else self.name
        return as_user(f"mongodb://{self.address}/{self.name}", user, source)

    def connect(self, user="own"):
        return velocity.connect(self.url(user), timeout=TIMEOUT)

    def stored(self):
        return stored_database(self.url("root"))

    def state(self):
        """The collections with their options and indexes, and the entries of the catalog."""
        with self.stored() as stored:
            options = {each["name"]: each["options"] for each in stored.list_collections()}
            indexes = {name: sorted(stored[name].index_information()) for name in options}
            return options, indexes, list(stored[catalog.CATALOG].find())

    def fences(self):
        indexes = self.state()[1].values()
        return [name for names in indexes for name in names if name.startswith("fence_")]


@pytest.fixture(scope="module")
def single():
    with ServersWithLogins() as servers:
        yield servers, servers.single_member()


@pytest.fixture(scope="module")
def cluster():
    with ServersWithLogins() as servers:
        yield servers, servers.sharded_cluster()


@pytest.fixture(params=["single", "cluster"])
def database(request):
    database = Database(*request.getfixturevalue(request.param), f"test_{uuid.uuid4().hex[:16]}")
    with database.stored() as stored:
        stored.command("createUser", "own", pwd="own", roles=["readWrite"])
        yield database
        stored.client.drop_database(database.name)


on_single = pytest.mark.parametrize("database", ["single"], indirect=True)
on_cluster = pytest.mark.parametrize("database", ["cluster"], indirect=True)


@pytest.fixture
def db(database):
    with database.connect() as db:
        yield db


@pytest.fixture
def root(database):
    with database.connect("root") as db:
        yield db


@pytest.fixture
def items(root, db):
    """A collection that is sharded if the deployment is."""
    root.create_collection("items").put_many({str(n): {"n": n} for n in range(20)})
    return db["items"]


def test_queues_and_locks(db, root):
    root.queue("shared").put("first")
    for name, before in (("own", []), ("shared", ["first"])):
        queue = db.queue(name)
        queue.put("a", key="k")
        queue.put("b", key="k")
        queue.configure(key_limit=1)
        queue.schedule("nightly", "report", every=24 * 3600)
        jobs = list(iter(queue.claim, None))
        assert [job.body for job in jobs if job.done()] == [*before, "a"]
        assert queue.claim(wait=DEADLINE).body == "b"
    with db.lock("report"):
        assert db.health().checks["definitions"] == "ok"


def test_the_colonyos_adapter(db, caplog):
    with ColonyOSAdapter(db) as adapter:
        added = add(adapter)
        assert claim(adapter).processid == added.processid
    assert ("enableSharding" in caplog.text) == db._backend.connection.is_sharded


def test_a_copy(database, db):
    with velocity.open() as source:
        fill(source)
        source.queue("jobs").put("a", key="k")
        if db._backend.connection.is_sharded:
            with pytest.raises(PermissionDeniedError, match=r"enableSharding.*`unsharded`"):
                velocity.copy(source, db)
            assert database.state() == ({}, {}, [])
        velocity.copy(source, db, unsharded=["things"])
        assert contents(db) == contents(source)


WRITES = {
    "put": lambda db, items, fields: items.put("new", fields),
    "update": lambda db, items, fields: items.update("1", fields),
    "put_many": lambda db, items, fields: items.put_many(dict.fromkeys("abcdef", fields)),
    "update_where": lambda db, items, fields: items.update_where({"n": {"$lt": 9}}, fields),
    "batch": lambda db, items, fields: db.batch(
        [BatchOperation("put", "items", id, fields) for id in "12"]
    ),
}


@pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)
def test_an_outdated_writer_follows_the_new_schema(root, items, write, monkeypatch):
    monkeypatch.setattr(catalog, "CACHE_MAX", 24 * 3600.0)
    monkeypatch.setattr(catalog, "NAME_LEASE", 24 * 3600.0)
    outdated = root["items"]
    items.evolve(TYPED)
    with pytest.raises(SchemaError) as caught:
        write(root, outdated, {"m": "text", "secret": SECRET})
    assert SECRET not in everything_in(caught.value)
    assert items.count({"m": 0}) == len(items) == 20
    items.create_index("m")
    write(root, outdated, {"m": 1})
    assert items.count({"m": 1}) > 0


def test_an_outdated_handle_cannot_delete_after_a_rename(db, root, items, monkeypatch):
    outdated = root["items"]
    monkeypatch.setattr(root._backend.definitions, "cached", root._backend.definitions.last_seen)
    db.rename_collection("items", "things")
    with pytest.raises(NotFoundError):
        outdated.delete("1")
    assert len(db["things"]) == 20


def test_a_write_just_before_the_fence_is_checked(root, items, monkeypatch):
    monkeypatch.setattr(catalog, "CACHE_MAX", 24 * 3600.0)
    outdated = root["items"]
    with after(sealing, "seal_outdated", lambda: outdated.put("late", {"n": "text"})):
        with pytest.raises(SchemaError, match="late"):
            items.evolve(TYPED)
    assert items.schema is None


@on_single
def test_a_unique_index_is_built_beside_a_writer(database, root, items):
    same = root["items"]
    with repeating(lambda n: same.put(f"w{n}", {"n": 100 + n})):
        items.create_index("n", unique=True)
    with pytest.raises(UniqueError):
        same.put("again", {"n": 100})
    assert len(database.fences()) == 1


@on_single
def test_the_validator_replaces_the_fence_index(database, root, items):
    items.create_index("n")
    assert len(database.fences()) == 1
    root["items"].drop_index("n_1")
    assert database.fences() == []


@on_single
def test_types_are_migrated(db, items):
    items.migrate_types({"n": "decimal"})
    assert repr(db["items"]["3"]["n"]) == repr(Decimal(3))


@on_single
def test_a_dump_is_restored_with_its_fence(database, items, replica_set, monkeypatch):
    items.create_index("n")
    items.put("new", {"n": 20})
    monkeypatch.setattr(catalog, "CACHE_MAX", 24 * 3600.0)
    with (
        restored(dump(database.url()), replica_set) as url,
        velocity.connect(url, timeout=TIMEOUT) as copy,
        stored_database(url) as stored,
    ):
        assert len(copy["items"]) == 21 and copy.health().checks["validators"] == "ok"
        documents = stored[items._source.definition.stored_name]
        assert set(database.fences()) < set(documents.index_information())


@on_single
def test_another_geospatial_index_is_not_taken_for_a_fence(items):
    items._source.documents.create_index([("place", "2dsphere")])
    with pytest.raises(StorageError, match="16755"):
        items.put("a", {"place": 1})


@on_single
def test_a_change_without_room_for_a_fence_is_denied(database, items):
    for n in range(62):
        items._source.documents.create_index(f"f{n}")
    before = database.state()
    with pytest.raises(PermissionDeniedError, match=r"collMod.*dbAdmin.*no room"):
        items.evolve(TYPED)
    assert database.state() == before


@on_single
def test_a_change_without_the_privilege_to_build_indexes_is_denied(database, items):
    actions = ["find", "insert", "update", "remove", "listIndexes", "dropIndex"]
    privilege = {"resource": {"db": database.name, "collection": ""}, "actions": actions}
    with database.stored() as stored:
        stored.command("createRole", "writer", privileges=[privilege], roles=[])
        stored.command("createUser", "writer", pwd="writer", roles=["writer"])
    before = database.state()
    with database.connect("writer") as db:
        for call in (lambda: db["items"].evolve(TYPED), lambda: db.queue("jobs")):
            with pytest.raises(PermissionDeniedError, match=r"createIndex.*readWrite"):
                call()
    assert database.state() == before


@on_cluster
def test_calls_that_would_shard_are_denied(database, db, items):
    before = database.state()
    for call in (lambda: db.create_collection("more"), lambda: items.create_index("n", True)):
        with pytest.raises(PermissionDeniedError, match="enableSharding"):
            call()
        assert database.state() == before


@on_cluster
def test_a_change_is_denied_while_a_shard_has_orphans(database, items):
    namespace = f"{database.name}.{items._source.definition.stored_name}"
    with database.stored() as stored:
        client = stored.client
        collection = client.config.collections.find_one({"_id": namespace})
        chunks = list(client.config.chunks.find({"uuid": collection["uuid"]}))
        target = chunks[0]["shard"]
        moved = next(each for each in chunks if each["shard"] != target)
        bounds = [moved["min"], moved["max"]]
        client.admin.command("moveChunk", namespace, bounds=bounds, to=target)
    before = database.state()
    with pytest.raises(PermissionDeniedError, match=r"collMod.*dbAdmin.*moved between shards"):
        items.evolve(TYPED)
    assert database.state() == before


@on_single
def test_clients_open_a_new_queue_at_once(database):
    start = threading.Barrier(3)

    def put(n):
        with database.connect() as db:
            start.wait(DEADLINE)
            db.queue("jobs").put(n, key=str(n))

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(put, range(3)))
    with database.connect() as db:
        assert sorted(job.body for job in iter(db.queue("jobs").claim, None)) == [0, 1, 2]
