"""`db.snapshot()` behaves the same on every backend that has it."""

import pickle
from dataclasses import dataclass

import pytest

from support.threads import run_threads
from velocity import DatabaseClosedError, NotFoundError, QueryError, ReadOnlyError
from velocity.py.api.methods import Access, Target, method_names

pytestmark = pytest.mark.needs("snapshots")

WRITES = {
    "add": ({},),
    "add_many": ([{}],),
    "insert put setdefault __setitem__": ("new", {}),
    "insert_many put_many": ({"new": {}},),
    "replace update": ("a", {"n": 5}),
    "delete __delitem__ pop": ("a",),
    "delete_many": (["a"],),
    "compare_and_swap": ("a", {"n": 1}, {"n": 5}),
    "popitem clear": (),
    "find_one_and_update update_where": ({}, {"$inc": {"n": 1}}),
    "find_one_and_delete delete_where": ({},),
    "evolve": (None,),
    "migrate_types": ({"n": "decimal"},),
    "create_index drop_index": ("n",),
}


@dataclass
class User:
    key: str
    n: int


@pytest.fixture
def snapshot(db, users):
    """Has the documents a and b, both of which have been changed since."""
    users.put_many({"a": {"n": 1}, "b": {"n": 2}})
    with db.snapshot() as snapshot:
        users.put_many({"a": {"n": 10}, "c": {"n": 30}, "d": {"n": 40}})
        users.delete("b")
        yield snapshot


def test_reads_ignore_later_writes(snapshot):
    users, default = snapshot["users"], object()
    assert {id: each["n"] for id, each in users.items()} == {"a": 1, "b": 2}
    assert users.get("c", default) is default and users["b"]["n"] == 2
    assert users.get("a", consistency="local")["n"] == 1
    assert users.find(sort="n", limit=1).total == 2


def test_a_later_collection_is_absent(db, snapshot):
    db.create_collection("later")
    assert "users" in snapshot and "later" not in snapshot
    assert list(snapshot) == snapshot.list_collections()
    with pytest.raises(NotFoundError, match="later"):
        snapshot["later"]


def test_typed_handles(snapshot, tmp_path):
    users = snapshot.collection("users", User, id_field="key")
    assert users.get("b") == User("b", 2)
    assert list(users.find(sort="n")) == list(users.scan()) == [User("a", 1), User("b", 2)]
    (file := tmp_path / "new.csv").write_text("key,n\nnew,1\n")
    for write in (
        lambda: users.put("a", User("a", 5)),
        lambda: users.add(User("new", 5)),
        lambda: users.update("a", {"$inc": {"n": 1}}),
        lambda: users.update("new", {"n": 1}, upsert=True),
        lambda: users.update_where({}, {"$mul": {"n": 2}}, batch_size=1),
        lambda: users.find_one_and_update({"n": 7}, {"$inc": {"n": 1}}, upsert=True),
        lambda: users.import_file(file, id_field="key"),
    ):
        with pytest.raises(ReadOnlyError):
            write()


def test_threads_share_it(snapshot):
    def read(_):
        return [each["n"] for each in snapshot["users"].cursor(sort="n", batch_size=1)]

    assert run_threads(read, 8) == [[1, 2]] * 8


def test_every_write_raises(snapshot, users, tmp_path):
    (tmp_path / "new.jsonl").write_text('{"_id": "new"}\n')
    calls = {name: args for names, args in WRITES.items() for name in names.split()}
    calls["import_file"] = (tmp_path / "new.jsonl",)
    calls["put_arrow"] = (pytest.importorskip("pyarrow").table({"_id": ["new"]}),)
    assert calls.keys() == method_names(
        target=Target.COLLECTION, access=Access.WRITE, internal=False
    )
    for name, args in [*calls.items(), ("aggregate", ([{"$out": "users"}],))]:
        options = {"id_field": "_id"} if name == "import_file" else {}
        with pytest.raises(ReadOnlyError):
            getattr(snapshot["users"], name)(*args, **options)
    assert {each.id: each["n"] for each in users.scan()} == {"a": 10, "c": 30, "d": 40}


def test_search_and_watch_raise(snapshot):
    with pytest.raises(QueryError, match="search"):
        snapshot["users"].search("word")
    with pytest.raises(QueryError, match="watch"), snapshot["users"].watch():
        pass


def test_reads_raise_after_close(snapshot):
    users = snapshot["users"]
    document, cursor = users["a"], users.cursor(batch_size=1)
    assert not snapshot.closed
    snapshot.close()
    snapshot.close()
    assert snapshot.closed and "closed" in repr(snapshot) and document["n"] == 1
    for read in (
        lambda: users.get("a"),
        lambda: list(users.scan()),
        lambda: snapshot["users"],
        users.find,
        users.count,
        snapshot.list_collections,
    ):
        with pytest.raises(DatabaseClosedError):
            read()
    cursor.close()


def test_closing_the_database_closes_it(db, snapshot):
    users = snapshot["users"]
    db.close()
    assert snapshot.closed
    for call in (users.count, db.snapshot):
        with pytest.raises(DatabaseClosedError):
            call()


def test_it_cannot_be_pickled(snapshot):
    for each in (snapshot, snapshot["users"]):
        with pytest.raises(TypeError, match="pickle"):
            pickle.dumps(each)
