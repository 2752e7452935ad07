"""rename_collection: everything stays but the name, and no old handle reaches the collection."""

import threading
from contextlib import suppress

import pytest

import velocity
from support.backends import BACKENDS
from support.store import contents
from support.threads import run_threads
from support.waiting import DEADLINE, run_async
from velocity import ConfigError, DuplicateKeyError, NotFoundError, Schema, SchemaError, UniqueError
from velocity.py.api.writes.filtered_writes import as_written

pytestmark = pytest.mark.needs("atomic")

SCHEMA = {"fields": {"n": "int"}}
READS = {
    "get": lambda c: c.get("a"),
    "get_many": lambda c: c.get_many(["a"]),
    "in": lambda c: "a" in c,
    "len": len,
    "scan": lambda c: list(c.scan()),
    "find": lambda c: c.find({"n": 1}),
    "find by id": lambda c: c.find_one({"_id": "a"}),
    "count": lambda c: c.count({"n": 1}),
}
WRITES = {
    "put": lambda c: c.put("a", {"n": 1}),
    "put_many": lambda c: c.put_many({"a": {"n": 1}}),
    "update": lambda c: c.update("a", {"$inc": {"m": 1}}),
    "upsert": lambda c: c.update("new", {"n": 5}, upsert=True),
    "swap": lambda c: c.compare_and_swap("a", {"n": 1}, {"m": 1}),
    "claim": lambda c: c.find_one_and_update({"n": 1}, {"m": 1}),
    "delete": lambda c: c.delete("missing"),
    "create_index": lambda c: c.create_index("n"),
}


@pytest.fixture(autouse=True)
def _needs_renames(backend, scratch):
    """Third-party backends may lack the optional call."""
    if backend.name not in BACKENDS:
        with scratch.open() as db:
            db.create_collection("probe")
            try:
                db.rename_collection("probe", "renamed")
            except ConfigError as error:
                pytest.skip(f"the backend does not support renames: {error}")
            db.drop_collection("renamed")


def state(collection):
    times = [(each.created, each.modified, each.expires) for each in collection.values()]
    indexes = [(each.name, each.unique) for each in collection.indexes]
    return contents(collection), times, indexes, collection.schema, collection.consistency


@pytest.mark.needs("all_permissions", "unique_indexes")
def test_a_collection_keeps_everything_but_its_name(durable):
    db = durable.open()
    old = db.create_collection("old", SCHEMA)
    old.create_index("n", unique=True)
    old.put_many({f"d{n}": {"n": n} for n in range(100)}, ttl=3600)
    old.update("d1", {"m": 1})
    before = state(old)
    db.rename_collection("old", "nëw name")
    for _ in range(2):
        assert db.list_collections() == ["nëw name"] and db["nëw name"].name == "nëw name"
        assert state(db["nëw name"]) == before
        assert db["nëw name"].find_one({"n": 7}).id == "d7"
        with pytest.raises(UniqueError, match="nëw name"):
            db.put("nëw name", "other", {"n": 7})
        with pytest.raises(NotFoundError):
            db["old"]
        db = durable.reopen(db)


@pytest.mark.parametrize("name_is_reused", [False, True])
def test_an_old_handle_reaches_no_collection(scratch, name_is_reused):
    db = scratch.open()
    old = db.create_collection("old")
    old.put("a", {"n": 1})
    old.create_index("n")
    for call in [*READS.values(), *WRITES.values()] * 3:  # a server now has prepared statements
        call(old)
    before = contents(old)
    db.rename_collection("old", "new")
    if name_is_reused:
        db.create_collection("old")
    succeeded = []
    for name, call in (READS | WRITES).items():
        with suppress(NotFoundError):
            call(old)
            succeeded.append(name)
    assert succeeded == [] and old.name == "old"
    assert contents(db["new"]) == before
    assert not name_is_reused or len(db["old"]) == 0


@pytest.mark.needs("space", "single_node")
def test_two_collections_swap_names_for_every_handle_of_the_database(durable):
    db, other = durable.open(), durable.open()
    for name in ("live", "staging"):
        db.create_collection(name).put("a", {"from": name})
        assert other.get(name, "a")["from"] == name
    for old, new in [("live", "spare"), ("staging", "live"), ("spare", "staging")]:
        db.rename_collection(old, new)
    with other.transaction() as tx:
        tx.put("live", "b", tx.get("live", "a").to_dict())
    assert other.get("staging", "a")["from"] == "live"
    assert [each["from"] for each in db["live"].values()] == ["staging"] * 2


@pytest.mark.needs("internals")
def test_a_write_that_was_applied_returns_its_document(db, users):
    version = users.insert("a", {"n": 1})
    db.rename_collection("users", "people")
    written = as_written(("insert", users, "a", {"n": 1}, None, None), version)
    assert (written.id, written.version, written.fields) == ("a", 1, {"n": 1})


def test_the_name_of_a_schema_need_not_match(db):
    db.create_collection("old", Schema("old").add_field("n", "int"))
    db.rename_collection("old", "new")
    db.create_collection("new", Schema("new").add_field("n", "int"), if_not_exists=True)
    with pytest.raises(SchemaError, match="different schema"):
        db.create_collection("new", Schema("new").add_field("m", "int"), if_not_exists=True)


def test_a_collection_gets_its_name_back(db, users):
    users.put("a", {})
    db.rename_collection("users", "people")
    db.rename_collection("people", "users")
    assert db.put("users", "a", {}) == 2 and db["users"] is db["users"]


@pytest.mark.needs("all_permissions")
def test_a_rename_that_fails_changes_nothing(db, users):
    db.create_collection("taken")
    for old, new, error in [
        ("users", "taken", DuplicateKeyError),
        ("users", "users", DuplicateKeyError),
        ("missing", "taken", NotFoundError),
        ("users", "", SchemaError),
        ("users", "x" * 256, SchemaError),
        ("users", None, SchemaError),
    ]:
        with pytest.raises(error):
            db.rename_collection(old, new)
    assert db.list_collections() == ["taken", "users"] and users.put("a", {}) == 1


def test_a_transaction_that_began_before_the_rename_writes_nothing(db, users):
    with pytest.raises(NotFoundError), db.transaction() as tx:
        tx.put("users", "a", {})
        db.rename_collection("users", "people")
        db.create_collection("users")
    assert len(db["people"]) == len(db["users"]) == 0


INSERTS = {
    "insert": lambda c, id: c.insert(id, {}),
    "setdefault": lambda c, id: c.setdefault(id),
    "upsert": lambda c, id: c.find_one_and_update({"_id": id}, {"n": 1}, upsert=True),
}


@pytest.mark.parametrize("insert", INSERTS)
@pytest.mark.needs("all_permissions")
def test_only_one_of_several_renames_succeeds_and_no_write_is_lost(scratch, insert):
    db = scratch.open()
    old, writing = db.create_collection("old"), threading.Event()

    def write():
        for count in range(10**9):
            try:
                INSERTS[insert](old, f"d{count}")
            except NotFoundError:
                return count
            writing.set()

    def rename(name):
        assert writing.wait(DEADLINE)
        with suppress(NotFoundError):
            db.rename_collection("old", name)
            return name

    written, *names = run_threads(lambda n: rename(f"new{n}") if n else write(), 4)
    [name] = filter(None, names)
    assert db.list_collections() == [name] and len(db[name]) == written


@pytest.mark.needs("internals")
@pytest.mark.parametrize("change", ["index", "schema"])
def test_a_concurrent_change_of_the_definition_is_finished_or_not_begun(scratch, change):
    db = scratch.open()
    db.create_collection("0").put_many((str(n), {"n": n}) for n in range(20_000))
    for step in range(6):
        old, field, ready = db[str(step)], f"f{step}", threading.Barrier(2)

        def work(n, old=old, field=field, ready=ready, step=step):
            ready.wait(DEADLINE)
            if n:
                return db.rename_collection(str(step), str(step + 1))
            with suppress(NotFoundError):
                if change == "index":
                    old.create_index(field)
                else:
                    old.evolve(Schema().add_field(field, "int", default=1, indexed=True))
                return True

        finished, new = bool(run_threads(work, 2)[0]), db[str(step + 1)]
        assert any(each.name == f"{field}_1" for each in new.indexes) == finished
        assert new.count({field: 1}) == (20_000 if finished and change == "schema" else 0)
        new.create_index(field)  # fails if a build was abandoned


@pytest.mark.needs("watch")
def test_a_change_stream_ends_as_after_a_drop(db, users):
    with users.watch() as changes:
        db.rename_collection("users", "people")
        with db["people"].watch() as new_changes:
            db.put("people", "a", {})
            assert new_changes.next(DEADLINE).id == "a"
        with pytest.raises(NotFoundError):
            changes.next(DEADLINE)


def test_a_queue_keeps_its_jobs(scratch):
    db = scratch.open()
    old = db.queue("old")
    old.put("work")
    db.rename_collection("old", "new")
    for call in (old.claim, lambda: old.put("more")):
        with pytest.raises(NotFoundError):
            call()
    assert db.list_queues() == ["new"] and db.queue("new").claim().body == "work"


@pytest.mark.needs("search")
def test_full_text_search(db):
    pytest.importorskip("tantivy")
    users = db.create_collection("users", Schema().add_field("text", "string", fulltext=True))
    users.put("a", {"text": "red fox"})
    assert len(users.search("fox")) == 1
    db.rename_collection("users", "people")
    db.put("people", "b", {"text": "blue fox"})
    assert len(db.search("people", "fox")) == 2


@pytest.mark.needs("sole_writer", "backup", "directory")
def test_an_incremental_backup_has_the_new_name(durable, tmp_path):
    db, files = durable.open(), [tmp_path / "full", tmp_path / "later"]
    db.create_collection("old").put("a", {})
    db.backup(files[0])
    db.rename_collection("old", "new")
    db.create_collection("old").put("b", {})
    db.backup(files[1], since=files[0])
    velocity.restore(files, tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as restored:
        assert {name: list(restored[name]) for name in restored} == {"new": ["a"], "old": ["b"]}


def test_with_asyncio(store):
    async def main():
        async with store.open_async() as db:
            old = await db.create_collection("old")
            await db.put("old", "a", {})
            await db.rename_collection("old", "new")
            assert await db.put("new", "a", {}) == 2
            for call in (
                lambda: old.put("a", {}),
                lambda: db.get("old", "a"),
            ):
                with pytest.raises(NotFoundError):
                    await call()

    run_async(main())
