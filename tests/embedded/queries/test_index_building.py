"""Concurrent operations during create_index.

The build is paused while it reads a document from disk.
"""

import threading

import pytest

from support.backends import engine_collection
from support.held import Held
from support.models.index_model import expected, held
from support.store import contents
from support.waiting import DEADLINE, eventually, join
from velocity import DatabaseClosedError, NotFoundError, SchemaError, UniqueError
from velocity._core import engine

pytestmark = pytest.mark.needs("single_node")

COUNT = 3_000


@pytest.fixture
def db(persistent):
    """Return a database whose documents are all on disk, and none in memory."""
    with persistent.open() as db:
        db.create_collection("jobs").put_many(
            (f"j{n}", {"n": n, "tags": [n % 3]}) for n in range(COUNT)
        )
    return persistent.open()


@pytest.fixture
def jobs(db):
    return db["jobs"]


def check_indexes(jobs):
    documents = {id: doc[1] for id, doc in contents(jobs).items()}
    for info in jobs.indexes:
        assert held(jobs, info.name) == expected(documents, info.fields)
        assert info.entries == len(expected(documents, info.fields))


@pytest.mark.parametrize("unique", [False, True])
def test_writes_continue_during_the_build(jobs, unique):
    build = Held(lambda: jobs.create_index("n", unique=unique))
    assert jobs.indexes == []
    for n in range(0, COUNT, 3):
        jobs.put(f"j{n}", {"n": -n - 1})
        jobs.delete(f"j{n + 1}")
        jobs.update(f"j{n + 2}", {"n": n + 0.5})
    jobs.put_many((f"new{n}", {"n": f"new {n}"}) for n in range(500))
    assert jobs.find_one({"n": -1}).id == "j0"
    assert jobs.count({"n": {"$lt": 0}}) == COUNT // 3
    assert build.end() == "n_1"
    assert len(jobs.indexes) == 1
    check_indexes(jobs)


def test_duplicate_written_during_a_unique_build_fails_it(jobs):
    build = Held(lambda: jobs.create_index("n", unique=True))
    jobs.put("twin", {"n": 5})  # the constraint is not enforced yet
    error = build.end()
    assert isinstance(error, UniqueError) and "'j5'" in str(error) and "'twin'" in str(error)
    assert jobs.indexes == []
    jobs.delete("twin")
    jobs.create_index("n", unique=True)
    with pytest.raises(UniqueError):
        jobs.put("twin", {"n": 5})


def test_unindexable_document_is_rejected_during_the_build(jobs):
    build = Held(lambda: jobs.create_index(["tags", "n"]))
    with pytest.raises(SchemaError, match="lists"):
        jobs.put("lists", {"n": [1, 2], "tags": [1, 2]})
    jobs.put("list", {"n": [1, 2], "tags": 1})
    assert build.end() == "tags_1_n_1"
    check_indexes(jobs)


def test_unindexable_document_can_be_fixed_during_the_build(jobs):
    jobs.put("lists", {"n": [1, 2], "tags": [1, 2]})
    build = Held(lambda: jobs.create_index(["tags", "n"]))
    jobs.put("lists", {"n": 1, "tags": [1, 2]})
    assert build.end() == "tags_1_n_1"
    check_indexes(jobs)


def test_concurrent_builds_of_one_name_wait_for_the_first(jobs):
    build = Held(lambda: jobs.create_index("n"))
    asked, outcomes = threading.Barrier(3), {}

    def create(field):
        def fields():
            asked.wait(DEADLINE)
            yield field

        try:
            outcomes[field] = jobs.create_index(fields(), name="n_1")
        except SchemaError as error:
            outcomes[field] = str(error)

    others = [threading.Thread(target=create, args=(field,)) for field in ("n", "-n")]
    for other in others:
        other.start()
    asked.wait(DEADLINE)
    with pytest.raises(NotFoundError):
        jobs.drop_index("n_1")  # it does not exist yet
    assert jobs.create_index("-n", name="other") == "other"  # built completely during the pause
    assert build.end() == "n_1"
    for other in others:
        join(other)
    assert outcomes["n"] == "n_1" and "a different definition" in outcomes["-n"]
    assert jobs.create_index("n") == "n_1"
    assert [index.name for index in jobs.indexes] == ["other", "n_1"]
    check_indexes(jobs)


def test_dropping_the_index_aborts_the_build(jobs):
    build = Held(lambda: jobs.create_index("n"))
    assert engine.drop_index(engine_collection(jobs), "n_1")
    error = build.end()
    assert isinstance(error, NotFoundError) and "dropped while it was being built" in str(error)
    assert jobs.indexes == [] and not engine.drop_index(engine_collection(jobs), "n_1")
    jobs.create_index("n")
    check_indexes(jobs)


def test_dropping_the_collection_aborts_the_build(db, jobs):
    build = Held(lambda: jobs.create_index("n"))
    dropping = threading.Thread(target=db.drop_collection, args=("jobs",), daemon=True)
    dropping.start()
    eventually(lambda: "jobs" not in db.list_collections())
    assert isinstance(build.end(), NotFoundError)
    join(dropping)
    assert len(db.create_collection("jobs")) == 0
    assert db["jobs"].indexes == []


@pytest.mark.needs("same_process")
def test_closing_the_database_aborts_the_build(persistent, db, jobs):
    build = Held(lambda: jobs.create_index("n"))
    closing = threading.Thread(target=db.close, daemon=True)
    closing.start()

    def closed():
        try:
            jobs.get("j1")
        except DatabaseClosedError:
            return True
        return False

    eventually(closed)
    assert closing.is_alive()  # it waits for the builder
    assert isinstance(build.end(), DatabaseClosedError)
    join(closing)
    jobs = persistent.open()["jobs"]
    assert jobs.indexes == [] and len(jobs) == COUNT
