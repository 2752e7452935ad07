"""create_index, drop_index and indexes: definitions, errors and unique constraints."""

from __future__ import annotations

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
def test_the_same_index_twice_is_one_and_another_of_its_name_is_refused(jobs):
    assert jobs.create_index("n") == jobs.create_index(["n"]) == "n_1"
    with pytest.raises(SchemaError, match="n_1"):
        jobs.create_index("n", unique=True)
    assert len(jobs.indexes) == 1


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        (([],), "1 to 32"),
        ((["a"] * 33,), "1 to 32"),
        ((["a", "a"],), "twice"),
        ((["a", "-a"],), "twice"),
        (("",), "path"),
        (("-",), "path"),
        (("a..b",), "path"),
        ((".".join("a" * 200),), "path"),
        ((7,), "int"),
        (([7],), "int"),
        (("\ud800",), "UTF-8"),
        (("a", 1), "unique"),
        (("a", False, None, ""), "empty"),
        (("a", False, None, 5), "int"),
        (("a", False, None, "x" * 1025), "1,024"),
    ],
)
def test_definitions_that_cannot_be(jobs, arguments, named):
    with pytest.raises(SchemaError, match=named):
        jobs.create_index(*arguments)
    assert jobs.indexes == []


@pytest.mark.needs("atomic", "unique_indexes")
def test_a_unique_value_is_held_once(db, jobs):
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
    with pytest.raises(UniqueError, match=r"email of collection jobs .*'x'.*'a'"):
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
def test_unique_lists_and_compounds(jobs):
    jobs.create_index("tags", unique=True)
    jobs.create_index(["a", "b"], unique=True)
    jobs.put("x", {"tags": [1, 1, 2], "a": 1, "b": 1})
    with pytest.raises(UniqueError, match="2"):
        jobs.put("y", {"tags": [2, 3], "a": 1, "b": 2})
    jobs.put("y", {"tags": [3], "a": 1, "b": 2})
    with pytest.raises(UniqueError, match=r"a, b.*\(1, 1\)"):
        jobs.put("z", {"tags": [4], "a": 1.0, "b": 1})


@pytest.mark.needs("unique_indexes")
def test_a_unique_index_over_duplicates_names_some(jobs):
    jobs.put_many([("a", {"v": 1}), ("b", {"v": 2}), ("c", {"v": 1.0})])
    with pytest.raises(UniqueError, match=r"1 of documents '[ac]' and '[ac]'"):
        jobs.create_index("v", unique=True)
    assert jobs.indexes == []
    jobs.put("d", {"v": 1})
    jobs.delete_many(["a", "c"])
    jobs.create_index("v", unique=True)


@pytest.mark.needs("unique_indexes")
def test_in_a_batch_an_expired_document_that_is_put_again_holds_its_value(db, jobs):
    """Seen once: the batch changed no entry for it, so its next operation took the value to be free."""
    jobs.create_index("v", unique=True)
    for _ in range(30):  # until it is put again before it has been removed
        jobs.put("old", {"v": 1}, ttl=1e-6)
        eventually(lambda: "old" not in jobs, every=0)
        with pytest.raises(UniqueError):
            db.batch(BatchOperation("put", "jobs", id=id, fields={"v": 1}) for id in ("old", "new"))
        assert len(jobs) == 0


@pytest.mark.parametrize("where", [{"a": {"$nope": 1}}, {"a": {"$regex": "x.*y+"}}, 5, {"$and": 1}])
def test_filters_that_no_partial_index_can_have(jobs, where):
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


def test_a_list_at_a_position_counts_as_a_whole(users):
    users.put_many((f"z{n}", {"b": [3]}) for n in range(60))
    users.put("x", {"b": [[7, 8]]})
    users.put("y", {"b": [[7, 9]]})
    asked = [7, [7, 8], {"$gt": 6}, {"$in": [7, 8]}, {"$type": "array"}, 3]
    before = [users.count({"b.0": wanted}) for wanted in asked]
    assert before == [0, 1, 0, 0, 2, 60]
    users.create_index("b.0")
    assert [users.count({"b.0": wanted}) for wanted in asked] == before


def test_the_same_partial_index_again(users):
    for where in ({"s": {"$in": ("x", "y")}}, {"s": {"$in": ["x", "y"]}}):
        assert users.create_index("a", where=where) == "a_1"
    assert users.create_index("b", where={}) == users.create_index("b") == "b_1"
    with pytest.raises(SchemaError, match="another definition"):
        users.create_index("a", where={"s": {"$in": ["x"]}})


def test_a_partial_index_goes_while_it_is_read(db, users):
    """What it is limited to is looked at until the last who reads it is done."""
    users.put_many((f"u{n}", {"s": "ab"[n % 2], "n": n}) for n in range(2000))
    users.put("gone", {"s": "a", "n": 1}, ttl=3600)
    stop = threading.Event()

    def read(_):
        while not stop.is_set():
            assert len(users.find({"s": "a", "n": {"$gte": 0}}, sort="n").documents) == 1001

    def drop(_):
        try:
            for _ in range(150):
                users.create_index("n", where={"s": "a"})
                users.drop_index("n_1")
        finally:
            stop.set()

    run_threads(lambda number: (read, drop)[number == 0](number), 3)


@pytest.mark.needs("unique_indexes")
def test_definitions_are_the_same_as_values_are(jobs):
    """For Python True is 1 and NaN is not NaN: a unique rule for one was taken for that of the other."""
    jobs.create_index("k", unique=True, where={"live": 1}, name="p")
    with pytest.raises(SchemaError, match="another definition"):
        jobs.create_index("k", unique=True, where={"live": True}, name="p")
    for _ in range(2):
        assert jobs.create_index("k", where={"k": float("nan")}, name="q") == "q"
