"""Multikey indexes: plans for scalar values stay valid until a document has a list."""

import errno
import random

import pytest

from support.faults import fault
from support.waiting import eventually
from velocity import BatchOperation, DuplicateKeyError, SchemaError, StorageError, UniqueError

QUEUE = {"state": "new"}, "-priority"


@pytest.fixture
def jobs(db):
    jobs = db.create_collection("jobs")
    jobs.create_index(["state", "-priority"])
    jobs.create_index("slot", unique=True)
    jobs.put_many((f"j{n:03}", {"state": "new", "priority": n % 7, "slot": n}) for n in range(300))
    return jobs


def has_lists(jobs):
    """Return whether the queue index is multikey, in which case it cannot provide the sort."""
    info = jobs.indexes[0]
    assert (jobs.explain(QUEUE[0], sort=QUEUE[1], limit=1)["order"] == "sort") == info.multikey
    return info.multikey


@pytest.mark.needs("atomic", "unique_indexes")
def test_rejected_document_does_not_make_the_index_multikey(db, jobs):
    listed = {"state": "new", "priority": [1, 2]}
    assert jobs.find_one_and_update(QUEUE[0], {"seen": True}, sort=QUEUE[1])["priority"] == 6
    with pytest.raises(DuplicateKeyError):
        jobs.insert("j000", listed)
    with pytest.raises(UniqueError):
        jobs.insert("other", listed | {"slot": 5})
    with pytest.raises(SchemaError):
        jobs.put("other", listed | {"state": ["new"]})  # two lists
    with pytest.raises(DuplicateKeyError):
        db.batch(
            [
                BatchOperation("put", "jobs", id="other", fields=listed),
                BatchOperation("insert", "jobs", id="j000", fields={}),
            ]
        )
    assert not has_lists(jobs)


@pytest.mark.needs("unique_indexes")
@pytest.mark.parametrize("how", ["delete", "scalar", "same key", "other path", "expires"])
def test_removing_the_last_list_clears_multikey(how, jobs):
    for id in "a", "b":
        jobs.put(
            id,
            {"state": "new", "priority": [9], "slot": id},
            ttl=0.02 if how == "expires" else None,
        )
    jobs.delete("b")
    if how == "expires":
        eventually(lambda: not jobs.indexes[0].multikey)
    else:
        assert has_lists(jobs)
        assert jobs.find_one(QUEUE[0], sort=QUEUE[1]).id == "a"
    if how == "delete":
        jobs.delete("a")
    elif how == "scalar":
        jobs.update("a", {"priority": 3})
    elif how == "same key":
        jobs.update("a", {"priority": 9})
    elif how == "other path":
        jobs.put("a", {"state": ["new"], "priority": 9})
        assert has_lists(jobs)
        jobs.clear()
    assert not has_lists(jobs)
    jobs.put("c", {"state": "new", "priority": [10, 0], "slot": "c"})
    assert has_lists(jobs)


@pytest.mark.slow
def test_queries_stay_correct_as_lists_are_added_and_removed(store):
    db = store.open()
    jobs = db.create_collection("jobs")
    jobs.create_index(["state", "-priority"])
    chance = random.Random(5)
    for _turn in range(400):
        id = f"j{chance.randrange(12)}"
        priority = chance.choice([chance.randrange(5), [chance.randrange(5)], [1, 4], []])
        if chance.random() < 0.6:
            jobs.delete(id)
        else:
            jobs.put(id, {"state": "new", "priority": priority})
        documents = list(jobs.scan())
        assert has_lists(jobs) == any(isinstance(doc["priority"], list) for doc in documents)
        found = jobs.find({"state": "new", "priority": {"$gte": 2}})
        wanted = {
            doc.id
            for doc in documents
            if any(
                n >= 2
                for n in (
                    doc["priority"] if isinstance(doc["priority"], list) else [doc["priority"]]
                )
            )
        }
        assert sorted(doc.id for doc in found) == sorted(wanted)
        assert jobs.count({"state": "new", "priority": {"$gte": 2}}) == len(wanted)


def test_multikey_state_survives_reopening(durable):
    db = durable.open()
    jobs = db.create_collection("jobs")
    jobs.put("a", {"tags": ["x", "y"]})
    jobs.put("b", {"tags": "x"})
    jobs.create_index("tags")
    jobs = durable.reopen(db)["jobs"]
    assert jobs.indexes[0].multikey
    jobs.delete("a")
    assert not jobs.indexes[0].multikey


@pytest.mark.needs("single_node")
def test_rolled_back_write_restores_multikey_state(durable):
    db = durable.open(sync_writes=True)
    jobs = db.create_collection("jobs")
    jobs.create_index("tags")
    jobs.put("a", {"tags": ["x", "y"]})
    with fault("commit", errno.EIO), pytest.raises(StorageError):
        jobs.update("a", {"tags": "z"})
    assert jobs.indexes[0].multikey
    assert [doc.id for doc in jobs.find({"tags": "y"})] == ["a"]
    with pytest.raises(StorageError):
        db.close()
    durable.close()
