"""A write beyond max_memory is rejected and changes nothing.

Reads continue, and deletes free memory.
"""

import pytest

import velocity
from support.store import Store, contents
from support.waiting import eventually
from velocity import BatchOperation, MemoryLimitError

LIMIT = 24 << 20


@pytest.fixture(params=["memory-only", "memory-first"])
def mode(request):
    return request.param


def fill(users, size=1000):
    """Insert documents until the limit is reached. Return their number."""
    for n in range(LIMIT // size * 2):
        try:
            users.insert(f"u{n:06}", {"n": n, "data": bytes(size)})
        except MemoryLimitError:
            return n
    pytest.fail("the limit was never reached")
    return None


@pytest.mark.parametrize("size", [100, 1000, 50_000])
def test_memory_usage_stays_within_the_limit(size, store):
    db = store.open(max_memory=LIMIT)
    users = db.create_collection("users")
    count = fill(users, size)
    stats = db.stats()
    assert stats.memory_usage <= LIMIT
    assert stats.documents == count == len(users)
    assert count * size > LIMIT / 4  # most of it is documents


@pytest.mark.parametrize("exists", [False, True])
def test_reading_documents_before_writing_them_requires_no_more_memory(exists, store):
    db = store.open(max_memory=LIMIT)
    users, ids = db.create_collection("users"), [f"u{n:04}" for n in range(3000)]
    users.create_index("n")
    for id in ids if exists else ids[:1]:
        users.insert(id, {"n": 0})
    assert users.find_one({}, sort="_id").id == ids[0]  # builds the tree of ids
    with db.transaction() as transaction:
        transaction.get_many("users", ids)
        for id in ids:
            transaction.put("users", id, {"n": 1})
    assert (users.count({"n": 0}), users.count({"n": 1})) == (0, len(ids))
    assert [each.id for each in users.find({}, sort="_id")] == ids


def test_rejected_write_changes_nothing(store):
    db = store.open(max_memory=LIMIT)
    users = db.create_collection("users")
    count = fill(users)
    big = {"data": bytes(3_000_000)}
    calls = {
        "insert": lambda: users.insert("new", big),
        "put": lambda: users.put("u000001", big),
        "update": lambda: users.update("u000001", big),
        "replace": lambda: users.replace("u000001", big),
        "put_many": lambda: users.put_many([("u000001", {}), ("new", big)]),
        "compare_and_swap": lambda: users.compare_and_swap("u000001", {"n": 1}, big),
        "batch": lambda: db.batch(
            [
                BatchOperation("put", "users", id=f"new{n}", fields={"data": bytes(1000)})
                for n in range(30_000)
            ]
        ),
    }
    for name, call in calls.items():
        with pytest.raises(MemoryLimitError) as caught:
            call()
        assert isinstance(caught.value, MemoryError)
        assert "max_memory" in str(caught.value), name
        assert str(LIMIT) in str(caught.value).replace(",", "").replace("_", "")
    assert len(users) == count
    assert users["u000001"].fields == {"n": 1, "data": bytes(1000)}
    assert users["u000001"].version == 1
    assert all(doc["n"] == n for n, doc in enumerate(users.scan()))


def test_deletes_free_memory(store):
    db = store.open(max_memory=LIMIT)
    users = db.create_collection("users")
    for _ in range(3):
        count = fill(users)
        assert count > 10_000
        assert users.delete_many(f"u{n:06}" for n in range(count)) == count
        assert len(users) == 0
    eventually(lambda: db.stats().memory_usage < LIMIT / 2)


@pytest.mark.parametrize("mode", ["memory-only", "memory-first"])
def test_memory_of_deleted_large_documents_is_freed_promptly(mode, tmp_path):
    with velocity.open(None if mode == "memory-only" else tmp_path, storage_mode=mode) as db:
        db.create_collection("small").put("a", {}, ttl=3600)
        large = db.create_collection("large")
        before = db.stats().memory_usage
        large.put("a", {"data": bytes(10_000_000)})
        assert db.stats().memory_usage > before + 10_000_000
        large.delete("a")
        eventually(lambda: db.stats().memory_usage < before + 1_000_000)
        large.put("a", {"data": bytes(10_000_000)})
        db.drop_collection("large")
        eventually(lambda: db.stats().memory_usage < before + 1_000_000)


def test_each_delete_frees_memory_for_one_insert(store):
    users = store.open(max_memory=LIMIT).create_collection("users")
    count = fill(users)
    for n in range(100):
        users.delete(f"u{n:06}")
        users.insert(f"v{n:06}", {"n": n, "data": bytes(1000)})
    assert len(users) == count


def test_same_size_updates_never_reach_the_limit(store):
    users = store.open(max_memory=LIMIT).create_collection("users")
    users.put_many((f"u{n}", {"data": bytes(1000)}) for n in range(10_000))
    for turn in range(5):
        for n in range(10_000):
            users.put(f"u{n}", {"turn": turn, "data": bytes(1000)})
    assert users["u9999"]["turn"] == 4


def test_a_database_too_large_for_the_limit_does_not_open(tmp_path):
    store = Store("memory-first", tmp_path / "data")
    users = store.open().create_collection("users")
    users.put_many((f"u{n}", {"data": bytes(1000)}) for n in range(40_000))
    with pytest.raises(MemoryLimitError, match=rf"data: .*max_memory \({LIMIT} bytes\)"):
        store.reopen(max_memory=LIMIT)
    assert len(store.open(max_memory=LIMIT * 4)["users"]) == 40_000
    store.finish()


def test_no_limit_by_default():
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put_many((f"u{n}", {"data": bytes(1000)}) for n in range(50_000))
        assert db.stats().memory_usage > 50_000_000


def test_reads_continue_at_the_limit(store):
    db = store.open(max_memory=LIMIT)
    users = db.create_collection("users")
    fill(users)
    for _ in range(3):
        with pytest.raises(MemoryLimitError):
            users.insert("huge", {"data": bytes(10_000_000)})
        assert len(contents(users)) == len(users)
    assert db.health().checks


def test_collections_count_until_they_are_dropped():
    limit = 4 << 20
    with velocity.open(max_memory=limit) as db:
        with pytest.raises(MemoryLimitError):
            for n in range(limit):
                db.create_collection(f"c{n}")
        count = len(db.list_collections())
        assert count > 1000
        assert db.stats().memory_usage <= limit
        for name in db.list_collections()[10:]:
            db.drop_collection(name)
        db.create_collection("again").put("a", {"n": 1})
        assert db.stats().memory_usage <= limit
