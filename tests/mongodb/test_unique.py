"""Unique indexes and upserts with concurrent clients on a sharded cluster."""

import contextlib

import pytest

import velocity
from support.interleaving import after, after_snapshot
from support.mongodb import TIMEOUT, new_database
from support.threads import run_threads
from support.waiting import after_expiry
from velocity import Schema, UniqueError
from velocity.py.mongodb.definitions.catalog import Catalog
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.schema_changes.job import MongoJob
from velocity.py.mongodb.writes.key_locks import KeyLocks

RACERS = 4


@pytest.fixture(scope="module")
def shared_url():
    with new_database() as url:
        with velocity.connect(url, timeout=TIMEOUT) as db:
            db.create_collection("users", Schema().add_field("mail", "string", unique=True))
            db.create_collection("plain")
        yield url


@pytest.fixture
def url(shared_url):
    with velocity.connect(shared_url, timeout=TIMEOUT) as db:
        for index in db["plain"].indexes:
            db["plain"].drop_index(index.name)
        db["users"].clear()
        db["plain"].clear()
    return shared_url


def holders(collection):
    """The ids in the entries of the collection's keys."""
    return sorted(each["holder"] for each in collection._source.keys.find())


def succeeds(call, *args, **kwargs) -> bool:
    with contextlib.suppress(UniqueError):
        call(*args, **kwargs)
        return True
    return False


def test_racing_writers_have_one_winner(db, other):
    def take(me):
        users = (db, other)[me % 2]["users"]
        return [succeeds(users.put, f"{n}/{me}", {"mail": f"m{n}"}) for n in range(5)]

    assert [sum(round) for round in zip(*run_threads(take, RACERS))] == [1] * 5
    assert sorted(each["mail"] for each in db["users"].scan()) == [f"m{n}" for n in range(5)]
    assert holders(db["users"]) == list(db["users"])


def test_a_value_that_is_taken_during_a_commit_is_rejected(db, other):
    with after_snapshot(lambda: other["users"].put("b", {"mail": "x"})):
        with pytest.raises(UniqueError, match="'b' already has 'x', so document 'a'"):
            db["users"].put("a", {"mail": "x"})
    assert list(db["users"]) == ["b"]


def test_an_expired_holder_gives_way_and_does_not_release_its_successor(db, other):
    users = db["users"]
    users.put("old", {"mail": "x"})
    expires = users.find_one_and_update({"_id": "old"}, {"n": 1}, ttl=0.05).expires
    assert after_expiry(expires, lambda: users.get("old")) is None
    other["users"].put("new", {"mail": "x"})
    assert not succeeds(users.put, "old", {"mail": "x"})
    users.put("old", {"mail": "y"})
    assert not succeeds(users.put, "third", {"mail": "x"})
    assert holders(users) == ["new", "old"]


def test_a_key_expires_with_its_holder(db):
    users = db["users"]
    for write in (
        lambda: users.put("a", {"mail": "x"}, ttl=1000),
        lambda: users.update("a", {"n": 1}, ttl=2000),
        lambda: users.update("a", {"$push": {"tags": 1}}, ttl=3000),
        lambda: users.compare_and_swap("a", {"n": 1}, {"n": 2}, ttl=4000),
        lambda: users.put("a", {"mail": "x"}),
    ):
        write()
        [key], stored = users._source.keys.find(), users._source.documents.find_one()
        assert key.get("x") == stored["_v"].get("x")


def test_a_value_that_moves_between_documents_while_a_batch_reads_them_is_no_duplicate(
    db, other, monkeypatch
):
    db["users"].put_many([("a", {"mail": "x"}), ("b", {"mail": "y"})])
    read = Source.read
    monkeypatch.setattr(
        Source, "read", lambda s, ids, *rest: [r for id in ids for r in read(s, [id], *rest)]
    )

    def move():
        other["users"].put_many([("a", {"mail": "z"}), ("b", {"mail": "x"})])

    with after(Source, "_read_one", move):
        assert db["users"].delete_many(["a", "b"]) == 2
    assert holders(db["users"]) == []


def test_a_new_index_covers_existing_documents_on_all_pages(db, other):
    plain = db["plain"]
    plain.put_many([(f"{n:03}", {"n": n}) for n in range(150)] + [("last", {"n": 0})])
    with pytest.raises(UniqueError, match="'000'.*'last'|'last'.*'000'"):
        plain.create_index("n", unique=True)
    assert plain.indexes == holders(plain) == []
    plain.update("last", {"n": 1})  # the failed index rejects nothing
    plain.delete("last")
    plain.create_index("n", unique=True)
    assert holders(plain) == list(plain)
    assert not any(succeeds(other["plain"].put, "new", {"n": n}) for n in (0, 75, 149))
    plain.drop_index("n_1")
    assert holders(plain) == []


STAGES = {
    "announced": (Catalog, "redefine"),
    "checked": (MongoJob, "_check"),
    "built": (MongoJob, "_build"),
}


@pytest.mark.parametrize("stage", STAGES)
def test_a_duplicate_that_is_written_during_a_build_fails_the_build(db, other, stage):
    old = other["plain"]
    old.put("a", {"n": 1})
    with after(*STAGES[stage], lambda: old.put("b", {"n": 1})), pytest.raises(UniqueError):
        db["plain"].create_index("n", unique=True)
    assert (list(old), old.indexes) == (["a", "b"], [])


def test_a_build_covers_the_writes_that_are_concurrent_with_it(db, other):
    old = other["plain"]
    old.put_many([("a", {"n": 1}), ("b", {"n": 2}), ("c", {"n": 3})])

    def write():
        old.update("a", {"n": 4})
        old.delete("b")
        old.put("d", {"n": 2})

    with after_snapshot(write):
        db["plain"].create_index("n", unique=True)
    assert [n for n in range(6) if not succeeds(old.put, f"new{n}", {"n": n})] == [2, 3, 4]


def test_an_expired_document_that_cannot_be_indexed_can_be_replaced(db):
    plain = db["plain"]
    plain.put("a", {"n": "x" * 2000})
    expires = plain.find_one_and_update({}, {"m": 1}, ttl=0.05).expires
    assert after_expiry(expires, lambda: plain.get("a")) is None
    plain.create_index("n", unique=True)
    assert plain.put("a", {"n": 1}) == 1


UPSERTS = {
    "claim": lambda c, filter: c.find_one_and_update(filter, {"$inc": {"n": 1}}, upsert=True),
    "update_where": lambda c, filter: c.update_where(filter, {"$inc": {"n": 1}}, upsert=True),
}


@pytest.mark.parametrize("upsert", UPSERTS)
@pytest.mark.parametrize("name, field", [("plain", "mail"), ("plain", "_id"), ("users", "mail")])
def test_racing_upserts_insert_one_document(db, other, upsert, name, field):
    def work(me):
        for value in "xy":
            UPSERTS[upsert]((db, other)[me % 2][name], {field: value})

    run_threads(work, RACERS)
    assert [each["n"] for each in db[name].scan()] == [RACERS] * 2


@pytest.mark.parametrize("upsert", UPSERTS)
@pytest.mark.parametrize("locks", [True, False])
def test_an_upsert_finds_what_another_inserts_during_its_commit(
    db, other, upsert, locks, monkeypatch
):
    """Without the locks, which is the control, both insert."""
    if not locks:
        monkeypatch.setattr(Catalog, "lock", lambda *_: True)
        monkeypatch.setattr(KeyLocks, "acquire", lambda *_: True)
    with after_snapshot(lambda: UPSERTS[upsert](other["plain"], {"mail": "x"})):
        UPSERTS[upsert](db["plain"], {"mail": "x"})
    assert [each["n"] for each in db["plain"].scan()] == ([2] if locks else [1, 1])


def test_the_error_names_the_same_holder_as_the_embedded_engine(db):
    def errors(db):
        things = db.create_collection("things", shard=False)
        for path in ("b", "-c", "a"):
            things.create_index(path, unique=True)
        things.put_many((f"t{n}", {"a": n, "b": n, "c": n}) for n in range(8))
        some = [5, 2, 7, 0, 3, 6, 1, 4]
        for fields in (
            {"a": some},
            {"c": some},
            {"a": some, "b": 7, "c": some},
            {"a": some, "c": 3},
        ):
            with pytest.raises(velocity.UniqueError) as raised:
                things.put("new", fields)
            yield str(raised.value)

    with velocity.open() as reference:
        assert list(errors(db)) == list(errors(reference))
