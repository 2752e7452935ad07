"""create_index, drop_index and indexes: definitions, errors and unique constraints."""

import threading

import pytest

from support.store import contents
from support.threads import run_threads
from support.waiting import eventually, run_async
from velocity import (
    BatchOperation,
    QueryError,
    SchemaError,
    UniqueError,
)


@pytest.fixture
def jobs(db):
    return db.create_collection("jobs")


@pytest.mark.needs("unique_indexes")
def test_create_index_is_idempotent_and_rejects_a_conflicting_definition(jobs):
    assert jobs.create_index("n") == jobs.create_index(["n"]) == "n_1"
    with pytest.raises(SchemaError, match="n_1"):
        jobs.create_index("n", unique=True)
    assert len(jobs.indexes) == 1


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        (([],), "1 to 32"),
        ((["a"] * 33,), "1 to 32"),
        ((["a", "a"],), "duplicate index field 'a'"),
        ((["a", "-a"],), "duplicate index field 'a'"),
        (("",), "path"),
        (("-",), "path"),
        (("a..b",), "path"),
        ((".".join("a" * 200),), "path"),
        ((7,), "fields must be a string or a list of strings, got int"),
        (([7],), "index field must be a string.*got 7"),
        (("\ud800",), "UTF-8"),
        (("a", 1), "unique"),
        (("a", False, None, ""), "empty"),
        (("a", False, None, 5), "int"),
        (("a", False, None, "x" * 1025), "1,024"),
    ],
)
def test_invalid_definition_is_rejected(jobs, arguments, named):
    with pytest.raises(SchemaError, match=named):
        jobs.create_index(*arguments)
    assert jobs.indexes == []


@pytest.mark.needs("atomic", "unique_indexes")
def test_unique_index_rejects_duplicates(db, jobs):
    jobs.create_index("email", unique=True)
    jobs.insert("a", {"email": "x"})
    for write in (
        lambda: jobs.insert("b", {"email": "x"}),
        lambda: jobs.put("b", {"email": "x"}),
        lambda: jobs.insert_many([("b", {"email": "y"}), ("c", {"email": "y"})]),
        lambda: db.batch([BatchOperation("put", "jobs", id="b", fields={"email": "x"})]),
    ):
        with pytest.raises(UniqueError, match="email"):
            write()
    assert contents(jobs) == {"a": (1, {"email": "x"})}
    with pytest.raises(
        UniqueError, match=r"collection 'jobs' \(on email\): document 'a' already has 'x'"
    ):
        jobs.put("b", {"email": "x"})
    jobs.put("b", {"email": "y"})
    with pytest.raises(UniqueError, match="'b'"):
        jobs.update("a", {"email": "y"})
    with pytest.raises(UniqueError):
        jobs.compare_and_swap("a", {"email": "x"}, {"email": "y"})
    jobs.put("a", {"email": "x", "again": 1})
    jobs.delete("b")
    jobs.update("a", {"email": "y"})


@pytest.mark.needs("unique_indexes")
def test_missing_counts_as_a_value_of_a_unique_index(jobs):
    jobs.create_index("email", unique=True)
    jobs.put("a", {})
    with pytest.raises(UniqueError, match="None"):
        jobs.put("b", {"email": None})


@pytest.mark.needs("unique_indexes")
def test_unique_multikey_and_compound_indexes(jobs):
    jobs.create_index("tags", unique=True)
    jobs.create_index(["a", "b"], unique=True)
    jobs.put("x", {"tags": [1, 1, 2], "a": 1, "b": 1})
    with pytest.raises(UniqueError, match="2"):
        jobs.put("y", {"tags": [2, 3], "a": 1, "b": 2})
    jobs.put("y", {"tags": [3], "a": 1, "b": 2})
    with pytest.raises(UniqueError, match=r"a, b.*\(1, 1\)"):
        jobs.put("z", {"tags": [4], "a": 1.0, "b": 1})


@pytest.mark.needs("unique_indexes")
def test_unique_index_over_duplicates_reports_the_documents(jobs):
    jobs.put_many([("a", {"v": 1}), ("b", {"v": 2}), ("c", {"v": 1.0})])
    with pytest.raises(UniqueError, match=r"documents '[ac]' and '[ac]' both have 1"):
        jobs.create_index("v", unique=True)
    assert jobs.indexes == []
    jobs.put("d", {"v": 1})
    jobs.delete_many(["a", "c"])
    jobs.create_index("v", unique=True)


@pytest.mark.needs("unique_indexes")
def test_expired_document_rewritten_in_a_batch_keeps_its_unique_key(db, jobs):
    """The batch changed no index entry for it, so the next operation treated the key as free."""
    jobs.create_index("v", unique=True)
    for _ in range(30):  # until it is put again before it has been removed
        jobs.put("old", {"v": 1}, ttl=1e-6)
        eventually(lambda: "old" not in jobs, every=0)
        with pytest.raises(UniqueError):
            db.batch(BatchOperation("put", "jobs", id=id, fields={"v": 1}) for id in ("old", "new"))
        assert len(jobs) == 0


@pytest.mark.parametrize("where", [{"a": {"$nope": 1}}, {"a": {"$regex": "x.*y+"}}, 5, {"$and": 1}])
def test_partial_index_rejects_an_unsupported_filter(jobs, where):
    with pytest.raises(QueryError):
        jobs.create_index("n", where=where)
    assert jobs.indexes == []


@pytest.mark.needs("unique_indexes")
def test_from_asyncio(store):
    async def main():
        async with store.open_async() as db:
            jobs = await db.create_collection("jobs")
            await jobs.put("a", {"n": 1})
            assert await jobs.create_index("n", unique=True) == "n_1"
            with pytest.raises(UniqueError):
                await jobs.put("b", {"n": 1})
            assert [info.name for info in await jobs.indexes()] == ["n_1"]
            assert await db.indexes("jobs") == await jobs.indexes()
            await db.drop_index("jobs", "n_1")
            assert await jobs.indexes() == []

    run_async(main())


def test_array_at_a_position_is_matched_as_one_value(users):
    users.put_many((f"z{n}", {"b": [3]}) for n in range(60))
    users.put("x", {"b": [[7, 8]]})
    users.put("y", {"b": [[7, 9]]})
    asked = [7, [7, 8], {"$gt": 6}, {"$in": [7, 8]}, {"$type": "array"}, 3]
    before = [users.count({"b.0": wanted}) for wanted in asked]
    assert before == [0, 1, 0, 0, 2, 60]
    users.create_index("b.0")
    assert [users.count({"b.0": wanted}) for wanted in asked] == before


def test_creating_a_partial_index_is_idempotent(users):
    for where in ({"s": {"$in": ("x", "y")}}, {"s": {"$in": ["x", "y"]}}):
        assert users.create_index("a", where=where) == "a_1"
    assert users.create_index("b", where={}) == users.create_index("b") == "b_1"
    with pytest.raises(SchemaError, match="a different definition"):
        users.create_index("a", where={"s": {"$in": ["x"]}})


@pytest.mark.slow
def test_partial_index_can_be_dropped_during_queries(db, users):
    """The index filter must stay alive until its last reader has finished."""
    users.put_many((f"u{n}", {"s": "ab"[n % 2], "n": n}) for n in range(2000))
    users.put("gone", {"s": "a", "n": 1}, ttl=3600)
    stop = threading.Event()

    def read(_):
        while not stop.is_set():
            assert len(users.find({"s": "a", "n": {"$gte": 0}}, sort="n").documents) == 1001

    def drop(_):
        try:
            for _ in range(3):
                users.create_index("n", where={"s": "a"})
                users.drop_index("n_1")
        finally:
            stop.set()

    for _ in range(50):  # each round has its own deadline
        stop.clear()
        run_threads(lambda number: (read, drop)[number == 0](number), 3)


@pytest.mark.needs("unique_indexes")
def test_definitions_are_compared_with_database_equality(jobs):
    """In Python True == 1 and NaN != NaN, so one index filter was mistaken for another."""
    jobs.create_index("k", unique=True, where={"live": 1}, name="p")
    with pytest.raises(SchemaError, match="a different definition"):
        jobs.create_index("k", unique=True, where={"live": True}, name="p")
    for _ in range(2):
        assert jobs.create_index("k", where={"k": float("nan")}, name="q") == "q"
