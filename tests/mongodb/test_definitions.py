"""Collections, schemas and indexes that another client changes, or dies while changing."""

import contextlib
import itertools
import time
from types import SimpleNamespace

import pymongo
import pytest

import velocity
from support.interleaving import after, after_snapshot, dies_in
from support.mongodb import TIMEOUT, new_database
from support.threads import run_threads
from velocity import (
    CorruptionError,
    DuplicateKeyError,
    NotFoundError,
    Schema,
    SchemaError,
    UniqueError,
)
from velocity.py.external import leases
from velocity.py.mongodb.definitions import catalog, ddl, sealing
from velocity.py.mongodb.definitions.catalog import CATALOG

STRICT = Schema().add_field("n", "int").add_field("tag", "string", default="new")

# Each writes a value to the field n, of the existing document "a" or of a new one.
WRITES = {
    "put": lambda c, n: c.put("a", {"n": n}),
    "insert": lambda c, n: c.insert("new", {"n": n}),
    "replace": lambda c, n: c.replace("a", {"n": n}),
    "update": lambda c, n: c.update("a", {"n": n}),
    "$set": lambda c, n: c.update("a", {"$set": {"n": n}}),
    "pipeline": lambda c, n: c.update("a", [{"$set": {"n": {"$literal": n}}}]),
    "swap": lambda c, n: c.compare_and_swap("a", {"n": 1}, {"n": n}),
    "claim": lambda c, n: c.find_one_and_update({"n": 1}, {"$set": {"n": n}}, sort="n"),
    "upsert": lambda c, n: c.find_one_and_update({"m": 1}, {"$set": {"n": n}}, upsert=True),
    "put_many": lambda c, n: c.put_many([("a", {"n": n}), ("new", {"n": 5})]),
    "update_where": lambda c, n: c.update_where({"n": 1}, {"n": n}),
}
OTHER_CALLS = (
    lambda c: c.get("a"),
    lambda c: c.get_many(["a", "b"]),
    lambda c: c.find({"n": 1}),
    lambda c: c.find({"_id": {"$in": []}}),
    lambda c: c.aggregate([{"$group": {"_id": None, "n": {"$sum": 1}}}]),
    lambda c: list(c.scan()),
    len,
    lambda c: c.delete("a"),
    lambda c: c.find_one_and_delete({}),
    lambda c: c.create_index("n"),
    lambda c: c.evolve(STRICT),
)


@pytest.fixture
def server(url):
    """The database, through the driver."""
    with pymongo.MongoClient(url, timeoutMS=1000 * TIMEOUT) as client:
        yield client.get_default_database()


def contents(collection):
    return {each.id: each.to_dict() for each in collection.scan()}


def outdated(handle):
    """Return a function that resets the client to its present definition and returns the handle."""
    definitions = handle._backend.definitions
    known = definitions.current(handle._number)

    def reset():
        definitions._cache[known.number] = known
        definitions._read_at[known.number] = time.time()
        return handle

    return reset


def test_an_old_handle_fails_after_a_drop_and_does_not_reach_the_new_collection(db, other):
    db.create_collection("c").put("a", {"n": 1})
    old = outdated(other["c"])
    db.drop_collection("c")
    assert "c" not in other
    db.create_collection("c", shard=False).put("b", {"n": 1})
    for call in (*OTHER_CALLS, *(lambda c, w=w: w(c, 2) for w in WRITES.values())):
        with pytest.raises(NotFoundError, match="'c' was dropped"):
            call(old())
    assert contents(other["c"]) == {"b": {"n": 1}}


def test_a_busy_client_notices_a_dropped_database_within_a_second(db, server, monkeypatch):
    old, now = db.create_collection("c", shard=False), time.time()
    monkeypatch.setattr(catalog, "time", SimpleNamespace(time=lambda: now, sleep=time.sleep))
    server.client.drop_database(server.name)
    for _ in range(5):
        now += 0.1
        with contextlib.suppress(NotFoundError):
            old.put("a", {})
    now += 0.6
    for _ in range(2):
        with pytest.raises(NotFoundError, match="'c' was dropped"):
            old.put("a", {})
    with pytest.raises(NotFoundError):
        db["c"]


def test_a_second_client_that_finishes_a_drop_leaves_the_tombstone_in_place(db, other):
    old = db.create_collection("c", shard=False)
    stored_name, connection = old._source.definition.stored_name, db._backend.connection
    database = type(connection.database)

    def finish_first():
        assert other.list_collections() == []
        watching.enter_context(after(ddl, "_run", write))

    def write():
        with pytest.raises(pymongo.errors.OperationFailure, match="view"):
            connection.collection(stored_name).insert_one({})

    with contextlib.ExitStack() as watching, after(database, "list_collections", finish_first):
        db.drop_collection("c")


@pytest.mark.parametrize("shard", [True, False])
def test_an_old_handle_obeys_a_new_schema_and_a_new_unique_index(db, other, shard):
    new = db.create_collection("c", shard=shard)
    new.put_many([("a", {"n": 1}), ("b", {"n": 2})])
    old = outdated(other["c"])
    new.evolve(STRICT)
    new.create_index("n", unique=True)
    before = contents(new)
    for write in WRITES.values():
        with pytest.raises(SchemaError):
            write(old(), "one")
        with pytest.raises(UniqueError):
            write(old(), 2)
    assert contents(new) == before
    assert old().put("c", {"n": 3}) == 1
    assert old().delete("b")
    assert (old().schema, old().indexes) == (new.schema, new.indexes)
    new.put("d", {"n": 2})
    assert new["c"].to_dict() == {"n": 3, "tag": "new"}
    with pytest.raises(UniqueError):
        new.put("e", {"n": 3})


def test_without_the_validator_an_old_handle_escapes_a_new_schema(db, other, monkeypatch):
    """The control of the test above."""
    monkeypatch.setattr(ddl, "enforce", lambda *_: None)
    new = db.create_collection("c", shard=False)
    old = outdated(other["c"])
    new.evolve(STRICT)
    old().put("a", {"n": "one"})
    assert contents(new) == {"a": {"n": "one"}}


def test_another_clients_old_handle_cannot_write_after_a_rename(db, other):
    db.create_collection("c").put("a", {"n": 1})
    old = outdated(other["c"])
    db.rename_collection("c", "d")
    db.create_collection("c")
    for write in WRITES.values():
        with pytest.raises(NotFoundError):
            write(old(), 2)
    assert [each.to_dict() for each in db["d"].values()] == [{"n": 1}] and len(db["c"]) == 0


def test_an_old_handle_is_free_of_a_removed_schema_and_index(db, other):
    new = db.create_collection("c", STRICT, shard=False)
    new.create_index("n", unique=True)
    new.put("a", {"n": 1})
    old = outdated(other["c"])
    new.drop_index("n_1")
    new.evolve(None)
    for id, n in ("b", 1), ("c", "one"):
        old().put(id, {"n": n})
    assert contents(new) == {"a": {"n": 1, "tag": "new"}, "b": {"n": 1}, "c": {"n": "one"}}


def test_a_commit_obeys_a_definition_that_changes_after_its_snapshot(db, other):
    c = db.create_collection("c")
    batch = {str(n): {"n": "one"} for n in range(8)}
    with after_snapshot(lambda: other["c"].evolve(STRICT)), pytest.raises(SchemaError):
        c.put_many(batch.items())
    assert contents(c) == {}


def test_indexes_with_equivalent_filters_can_coexist(db):
    c = db.create_collection("c", shard=False)
    filters = {"a": 1, "b": {"$in": [1, 2]}}, {"b": {"$in": [2, 1, 2]}, "a": {"$in": [1]}}
    for number, where in enumerate(filters):
        c.create_index("n", where=where, name=str(number))
    c.drop_index("0")
    assert len(stored_indexes(c)) == 1


def stored_indexes(collection):
    names = collection._source.documents.index_information()
    return [name for name in names if name.startswith("velocity_")]


def test_clients_that_create_one_collection_at_once_share_it(db, other, server):
    def create(me):
        (db, other)[me].create_collection("c", if_not_exists=True).put(str(me), {})

    run_threads(create, 2)
    assert list(db["c"]) == list(other["c"]) == ["0", "1"]
    assert set(server.list_collection_names()) == {CATALOG, db["c"]._source.definition.stored_name}


def test_clients_that_change_one_definition_at_once_all_succeed(url, db):
    db.create_collection("c").put("a", {"n": 1})

    def change(me):
        with velocity.connect(url, timeout=TIMEOUT) as client:
            client["c"].evolve(STRICT) if me == 0 else client["c"].create_index("n", unique=True)

    run_threads(change, 3)
    assert (db["c"].schema, contents(db["c"])) == (STRICT, {"a": {"n": 1, "tag": "new"}})
    assert len(db["c"].indexes) == len(stored_indexes(db["c"])) == 1
    with pytest.raises(UniqueError):
        db["c"].put("b", {"n": 1})


def test_the_slower_of_two_creators_fails_and_leaves_nothing(db, other, server):
    def create_first():
        other.create_collection("c", shard=False).put("a", {})

    with after(ddl, "create_documents", create_first), pytest.raises(DuplicateKeyError):
        db.create_collection("c", STRICT, shard=False)
    assert contents(db["c"]) == {"a": {}}
    assert server[CATALOG].count_documents({}) == len(server.list_collection_names()) - 1 == 1


def test_a_catalog_entry_of_an_unknown_format_is_rejected_and_kept(db, other, server):
    db.create_collection("c", shard=False)
    db.create_collection("spare", shard=False)
    server[CATALOG].update_one({"name": "c"}, {"$set": {"format": 3}})
    server[CATALOG].insert_one({"format": 3, "state": "dropped", "since": 0.0})
    before = list(server[CATALOG].find({"format": 3}))
    for call in (other.collection, other.create_collection, other.drop_collection):
        with pytest.raises(CorruptionError, match="unknown format version 3"):
            call("c")
    with pytest.raises(CorruptionError, match="newer version of VelocityDB"):
        other.list_collections()
    other.drop_collection("spare")
    assert list(server[CATALOG].find({"format": 3})) == before


def test_a_drop_removes_old_tombstones_and_unfinished_collections(url, db, server):
    for name in "ab":
        db.create_collection(name, shard=False)
    assert dies_in(url, lambda db: db.create_collection("unfinished", shard=False), 5)
    db.drop_collection("a")
    assert server[CATALOG].count_documents({}) == 4  # with the lease of the creation
    server[CATALOG].update_many({}, {"$inc": {"since": -catalog.ABANDONED}})
    tombstone = db["b"]._source.definition.stored_name
    db.drop_collection("b")
    assert set(server.list_collection_names()) - {"system.views"} == {CATALOG, tombstone}
    assert server[CATALOG].count_documents({}) == 1


class TestAClientThatDies:
    """Each test lets a client die before each of its call's changes in turn."""

    @pytest.fixture(params=["replica set", pytest.param("sharded", marks=pytest.mark.slow)])
    def url(self, request, monkeypatch):
        monkeypatch.setattr(catalog, "PATIENCE", 0.0)
        monkeypatch.setattr(sealing, "OUTDATED", 0.0)
        monkeypatch.setattr(leases, "DURATION", 0.0)
        is_sharded = request.param == "sharded"
        with new_database(None if is_sharded else request.getfixturevalue("replica_set")) as url:
            yield url

    def deaths(self, url, call, prepare=None):
        """Yield the name of a new collection after each death in `call(db, name)`."""
        for step in itertools.count():
            name = f"c{step}"
            if prepare is not None:
                prepare(name)
            if not dies_in(url, lambda db, name=name: call(db, name), step):
                break
            yield name
        assert step >= 3

    def test_in_create_collection(self, url, db):
        def create(db, name):
            return db.create_collection(name, Schema().add_field("n", "int", unique=True))

        for name in self.deaths(url, create):
            (db[name] if name in db else create(db, name)).put("a", {"n": 1})
            with pytest.raises(UniqueError):
                db[name].put("b", {"n": 1})

    def test_in_drop_collection(self, url, db, other):
        handles = {}

        def prepare(name):
            handles[name] = db.create_collection(name)

        for name in self.deaths(url, velocity.VelocityDB.drop_collection, prepare):
            if name in other:
                other.drop_collection(name)
            with pytest.raises(NotFoundError):
                handles[name].put("a", {})
            assert contents(other.create_collection(name, shard=False)) == {}

    def test_in_create_index(self, url, db):
        def prepare(name):
            db.create_collection(name).put_many([("a", {"n": 1}), ("b", {"n": 2})])

        def index(db, name):
            db[name].create_index("n", unique=True)

        for name in self.deaths(url, index, prepare):
            c = db[name]
            if not c.indexes:
                c.put_many(
                    [("c", {"n": 3}), ("d", {"n": 3})] if int(name[1:]) % 2 else [("c", {"n": 1})]
                )
                c.put("long", {"n": "x" * 2000})
                c.delete_many(["c", "d", "long"])
            index(db, name)
            assert len(stored_indexes(c)) == 1
            for n in (1, 2):
                with pytest.raises(UniqueError):
                    c.put("c", {"n": n})

    @pytest.mark.parametrize(
        "before, schema", [(None, STRICT), (STRICT, None)], ids=["add", "drop"]
    )
    def test_in_evolve(self, url, db, other, before, schema):
        handles = {}

        def prepare(name):
            db.create_collection(name, before).put_many([("a", {"n": 1}), ("b", {"n": 2})])
            handles[name] = db[name], other[name]

        for name in self.deaths(url, lambda db, name: db[name].evolve(schema), prepare):
            repeating, old = handles[name]
            if repeating.schema is None and schema is not None:
                repeating.put("c", {"n": "three"})
                repeating.delete("c")
            repeating.evolve(schema)
            old.put("c", {"n": 3})
            assert old.schema == schema
            tags = [each.get("tag") for each in old.scan()]
            assert tags == ["new", "new", None if schema is None else "new"]
