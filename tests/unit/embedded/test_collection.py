"""Collection methods above the core: chunked scans, views, pop, counts and handles."""

import threading

import pytest

import velocity
from support.waiting import join
from velocity import ConsistencyError, NotFoundError, QueryError
from velocity.py.api.writes import filtered_writes
from velocity.py.api.writes.bulk import DELETE_CHUNK as CHUNK
from velocity.py.embedded.collection import EmbeddedCollection


@pytest.fixture
def db():
    with velocity.open() as db:
        yield db


@pytest.fixture
def users(db):
    return db.create_collection("users")


def test_a_scan_over_several_chunks(users):
    count = 2 * CHUNK + 3
    users.put_many((f"u{n:05}", {"n": n}) for n in range(count))
    assert [doc["n"] for doc in users.scan()] == list(range(count))
    assert [doc["n"] for doc in users.scan(limit=CHUNK + 1)] == list(range(CHUNK + 1))
    assert [doc["n"] for doc in users.scan(reverse=True)] == list(reversed(range(count)))


def test_scan_skips_deleted_documents(users):
    users.put_many((f"u{n:05}", {"n": n}) for n in range(3 * CHUNK))
    scan = users.scan(limit=CHUNK + 10)
    assert next(scan)["n"] == 0
    users.delete_many(f"u{n:05}" for n in range(CHUNK, 2 * CHUNK))
    users.put("u99999", {"n": -1})
    rest = [doc["n"] for doc in scan]
    assert rest == [*range(1, CHUNK), *range(2 * CHUNK, 2 * CHUNK + 10)]


@pytest.mark.parametrize("limit", [-1, 1.5, "5", True])
def test_limit_must_be_a_non_negative_integer(limit, users):
    with pytest.raises(QueryError, match="limit"):
        users.scan(limit=limit)


def test_limit_of_zero(users):
    users.put("a", {})
    assert list(users.scan(limit=0)) == []


def test_views(users):
    users.put_many((f"u{n}", {"n": n}) for n in range(5))
    assert sorted(users.keys()) == [f"u{n}" for n in range(5)]
    assert sorted(doc["n"] for doc in users.values()) == list(range(5))
    items = users.items()
    assert {id: doc["n"] for id, doc in items} == {f"u{n}": n for n in range(5)}
    assert len(items) == len(users.values()) == 5
    values = iter(users.values())
    next(values)
    users.clear()
    assert len(list(values)) <= CHUNK


def test_pop_and_popitem(users):
    users.put("a", {"n": 1})
    assert users.pop("a")["n"] == 1
    assert users.pop("a", None) is None
    with pytest.raises(NotFoundError, match="'a'"):
        users.pop("a")
    users.put("b", {"n": 2})
    id, document = users.popitem()
    assert (id, document["n"]) == ("b", 2)
    with pytest.raises(NotFoundError, match="empty"):
        users.popitem()


def test_concurrent_popitem_returns_each_document_once(users):
    users.put_many((f"u{n}", {}) for n in range(300))
    taken = [[] for _ in range(4)]

    def take(own):
        while True:
            try:
                own.append(users.popitem()[0])
            except NotFoundError:
                return

    threads = [threading.Thread(target=take, args=(own,)) for own in taken]
    for thread in threads:
        thread.start()
    for thread in threads:
        join(thread)
    assert sorted(id for own in taken for id in own) == sorted(f"u{n}" for n in range(300))


def test_setdefault(users):
    assert users.setdefault("a", {"n": 1})["n"] == 1
    assert users.setdefault("a", {"n": 2}).version == 1
    assert users.setdefault("b").fields == {}


def test_count(users):
    users.put_many([("a", {"n": 1, "o": {"x": 1}}), ("b", {"n": 1.0}), ("c", {"n": True})])
    assert users.count() == users.count({}) == 3
    assert users.count({"n": 1}) == 2
    assert users.count({"o": {"x": 1}}) == 1
    assert users.count({"missing": None}) == 3
    assert users.count({"missing": 1}) == 0


def test_repr_of_collection_and_database(db, users):
    assert repr(users) == "<velocity.Collection 'users', local>"
    assert db["users"] is users
    assert repr(db) == "<velocity.VelocityDB 'memory', memory-only>"
    db.close()
    assert repr(db) == "<velocity.VelocityDB 'memory', closed>"


def test_unknown_consistency_level_lists_the_valid_ones(users):
    with pytest.raises(ConsistencyError, match="'local', 'eventual'.*got 'sometimes'"):
        users.get("a", consistency="sometimes")


def test_handle_is_invalid_after_its_collection_is_dropped(db, users):
    db.drop_collection("users")
    again = db.create_collection("users")
    assert again is not users
    assert db["users"] is again
    with pytest.raises(NotFoundError):
        users.put("a", {})


def test_pop_returns_what_it_deleted(users, monkeypatch):
    """pop must not lose a concurrent write between its read and its delete."""
    delete = filtered_writes.delete_if_unchanged
    rivals = [{"n": 2}]

    def delete_after_rival(self, document):
        if rivals:
            self.put(document.id, rivals.pop())
        return delete(self, document)

    monkeypatch.setattr(filtered_writes, "delete_if_unchanged", delete_after_rival)
    users.put("a", {"n": 1})
    assert users.pop("a")["n"] == 2
    assert "a" not in users


def test_handle_created_during_a_drop_is_not_returned(db, users, monkeypatch):
    db.drop_collection("users")
    db.create_collection("jobs")

    def make(engine, name):
        handle = EmbeddedCollection(engine, name)
        if moments:
            moments.pop()()
        return handle

    def drop_and_make():
        db.drop_collection("users")
        db.create_collection("users").put("a", {})

    moments = []
    monkeypatch.setattr(db._backend, "_collection_type", make)
    db._backend.engine.create_collection("users", 0)
    moments.append(drop_and_make)
    users = db["users"]
    assert users["a"].version == 1 and db["users"] is users
