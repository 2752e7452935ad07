"""The primitives of a StorageBackend, in the cases that public calls reach only in a race."""

import time
from dataclasses import replace

import pytest

from support.threads import run_threads
from support.waiting import attempts, eventually
from velocity.backend import Change, Record

pytestmark = pytest.mark.needs("storage_primitives")


@pytest.fixture
def storage(db):
    """The collections "first" and "second" each have the document "a"."""
    db.create_collection("first").put("a", {"n": 0})
    db.create_collection("second").put("a", {"n": 0})
    return db["first"].backend


def increment(storage, name):
    """A change of the document "a" whose conditions hold."""
    entry = storage.catalog_entry(name)
    [old] = storage.read_records(entry.number, ["a"])
    new = old._replace(fields={"n": old.fields["n"] + 1}, stamp=old.stamp + 1)
    return Change(
        entry.number, entry.metadata, stamps={"a": old.stamp}, puts=[new], stamp=new.stamp
    )


def contents(storage):
    return {
        entry: list(storage.scan_records(entry.number, b"", None, False, 10))
        for entry in storage.catalog()
    }


@pytest.mark.parametrize(
    "violate",
    [
        pytest.param(lambda c: replace(c, stamps={"a": c.stamps["a"] - 1}), id="rewritten"),
        pytest.param(lambda c: replace(c, stamps={"a": 0}), id="inserted"),
        pytest.param(lambda c: replace(c, stamps={**c.stamps, "b": 1}), id="deleted"),
        pytest.param(
            lambda c: replace(c, max_change_count=0),
            id="change count",
            marks=pytest.mark.needs("change_count"),
        ),
        pytest.param(lambda c: replace(c, metadata=c.metadata + b"x"), id="metadata"),
        pytest.param(lambda c: replace(c, number=c.number + 100), id="dropped"),
    ],
)
def test_an_unmet_condition_rejects_all_changes(storage, violate):
    before = contents(storage)
    first, second = increment(storage, "first"), increment(storage, "second")
    assert not storage.commit([first, violate(second)])
    assert contents(storage) == before
    assert storage.commit([first, second])
    assert contents(storage) != before


@pytest.mark.needs("change_count")
def test_a_commit_advances_the_change_count(storage):
    for stamp in (1, time.time_ns() + 10**12):
        before = storage.catalog_entry("first").change_count
        assert storage.commit([replace(increment(storage, "first"), stamp=stamp)])
        assert storage.catalog_entry("first").change_count == max(before + 1, stamp)


def test_concurrent_commits_lose_no_update(db, storage):
    def work(_):
        for _ in range(25):
            for _ in attempts():
                if storage.commit([increment(storage, "first")]):
                    break

    run_threads(work, 4)
    assert db["first"]["a"]["n"] == 100


@pytest.mark.slow
def test_a_worker_that_finds_no_job_purges_the_expired_ones(db, storage):
    queue = db.queue("jobs")
    id, number = queue.put(1, ttl=0.01), storage.catalog_entry("jobs").number
    eventually(lambda: queue.get(id) is None)
    eventually(lambda: queue.claim() is None and not list(storage.read_records(number, [id])), 0.1)


def test_a_record_is_kept_and_counted_until_it_expires(storage):
    entry, now = storage.catalog_entry("first"), time.time_ns()
    record = Record("b", {}, 1, now, now, expires=now + 3600 * 10**9)
    change = Change(entry.number, entry.metadata, stamps={"b": 0}, puts=[record], stamp=now)
    assert storage.commit([change])
    storage.purge(record.expires - 1)
    assert list(storage.read_records(entry.number, ["b"])) == [record]
    assert storage.count_records(entry.number, record.expires - 1) == 2
    assert storage.count_records(entry.number, record.expires) == 1


def test_a_dropped_collection_has_no_records_and_its_number_is_not_reused(storage):
    dropped = storage.catalog_entry("second")
    assert storage.remove_entry(dropped.number)
    assert not storage.remove_entry(dropped.number)
    assert storage.add_entry("second", dropped.level, dropped.metadata)
    assert not storage.add_entry("second", dropped.level, dropped.metadata)
    assert storage.catalog_entry("second").number != dropped.number
    assert list(storage.read_records(dropped.number, ["a"])) == []
    assert list(storage.scan_records(dropped.number, b"", None, False, 10)) == []
    assert storage.count_records(dropped.number, time.time_ns()) == 0


def test_the_write_lock_is_reentrant(storage):
    def work(_):
        with storage.write_lock(), storage.write_lock():
            return storage.commit([increment(storage, "first")])

    assert run_threads(work, 1) == [True]
