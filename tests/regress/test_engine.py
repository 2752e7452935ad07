"""Regression tests for the engine. Each docstring gives the bug's cause and effect."""

import errno
import os
import subprocess
import sys
import threading
import time
import timeit
from collections import OrderedDict
from datetime import timedelta
from types import MappingProxyType

import pytest
import xxhash

import velocity
from support.crash.files import segments
from support.faults import fault
from support.processes.children import run_in_fork
from support.waiting import DEADLINE, eventually, join
from velocity import BatchOperation, MemoryLimitError, StorageError
from velocity._core.engine import drop_index, fault_clear, fault_set, file_watch
from velocity._core.testing.storage import manifest_load


@pytest.fixture
def faults():
    yield fault_set
    fault_clear()


@pytest.mark.parametrize("point", ["sync_directory", "rename", "sync"])
def test_failed_write_does_not_reappear_after_a_reopen(tmp_path, faults, point):
    """The file was synced before the failing step and counted as durable, so the rolled-back write
    reappeared after a reopen."""
    db = velocity.open(tmp_path / "db", sync_writes=True)
    users = db.create_collection("users")
    faults(point, 0, 5)
    with pytest.raises(StorageError):
        users.put("refused", {})
    fault_clear()
    assert "refused" not in users
    with pytest.raises(StorageError):
        db.close()
    with velocity.open(tmp_path / "db") as db:
        assert "refused" not in db["users"]


@pytest.mark.parametrize("write", ["put", "update"])
def test_refreshing_an_expiry_takes_no_memory(write):
    """Every write of a document with a ttl left an entry in the heap of expiries until it was due."""
    with velocity.open(max_memory=8 << 20) as db:
        sessions = db.create_collection("sessions")
        sessions.put("s", {"n": 0}, ttl=3600)
        for n in range(200_000):
            if write == "put":
                sessions.put("s", {"n": n}, ttl=3600 + n / 1000)
            else:
                sessions.update("s", {"n": n})
        assert db.stats().memory_usage < 1 << 20


def test_deletes_succeed_at_the_memory_limit():
    """A rejected put left its new field names uncharged. Every later write, even a delete, was
    rejected because of them."""
    with velocity.open(max_memory=1 << 20) as db:
        users = db.create_collection("users")
        count = 0
        with pytest.raises(MemoryLimitError):
            while True:
                users.put(f"u{count}", {"text": "x" * 200, f"name{count}": count})
                count += 1
        assert users.delete_many(f"u{n}" for n in range(count)) == count
        users.put("again", {"text": "x"})


def test_field_names_over_the_memory_limit_are_rejected_on_retry():
    """A rejected put still charged its new names, so the retry succeeded."""
    with velocity.open(max_memory=1 << 20) as db:
        users = db.create_collection("users")
        users.put("known", {"n": 1})
        wide = {f"{n:0250}": n for n in range(6000)}
        for _ in range(3):
            with pytest.raises(MemoryLimitError):
                users.put("wide", wide)
            assert not users.delete("wide")
            users.put("known", {"n": 2})  # a write without new names still succeeds
        assert db.stats().memory_usage < 1 << 20


def test_files_do_not_use_the_standard_descriptors(tmp_path):
    """In a daemon that had closed them, the log got descriptor 2 and printed output
    overwrote it."""

    def daemon():
        for fd in range(3):
            os.close(fd)
        with velocity.open(tmp_path / "db", storage_mode="persistent") as db:
            db.create_collection("users").put("a", {"n": 1})
            for fd in range(3):
                with pytest.raises(OSError):
                    os.write(fd, b"a warning")
            db.flush()

    assert run_in_fork(daemon) == ""
    with velocity.open(tmp_path / "db") as db:
        assert db["users"]["a"]["n"] == 1


def test_dropped_collections_take_little_memory():
    """The names of dropped collections stayed, charged, until the database was closed."""
    with velocity.open(max_memory=4 << 20) as db:
        for n in range(3000):
            db.create_collection("users").put("u", {f"field{n}": 1})
            db.drop_collection("users")
        assert db.stats().memory_usage < 3000 * 576  # a small entry remains for each until close


@pytest.mark.slow
def test_dropped_collections_do_not_slow_down_listing():
    """Finding and listing collections iterated over every collection that was ever dropped."""

    def time_to_list():
        return min(timeit.repeat(db.list_collections, timer=time.thread_time, number=10, repeat=20))

    with velocity.open() as db:
        db.create_collection("users")
        before = time_to_list()
        for _ in range(20_000):
            db.create_collection("more")
            db.drop_collection("more")
        assert time_to_list() < 10 * before
        assert db.list_collections() == ["users"]


def test_failed_create_collection_leaks_no_memory(tmp_path):
    """Each create_collection that failed left a table and names until the database was closed."""
    with velocity.open(tmp_path / "db") as db:
        usage = []
        with fault("write", errno.ENOSPC):
            for _ in range(100):
                with pytest.raises(StorageError):
                    db.create_collection("users")
                usage.append(db.stats().memory_usage)
        assert usage[0] == usage[-1]


def test_a_document_outlives_its_collection():
    """Its names are kept as long as a document or handle can use them."""
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put("u", {"name": "x", "age": 3})
        doc = users["u"]
        del users
        db.drop_collection("users")
        db.create_collection("users").put("u", {"other": 1})
        assert doc.to_dict() == {"name": "x", "age": 3}
        assert doc["age"] == 3 and doc.get("other") is None


@pytest.mark.parametrize("mapping", [dict, OrderedDict, lambda d: MappingProxyType(dict(d))])
def test_operators_in_any_mapping(mapping):
    """Only exact dicts were checked for operators, so other mappings stored a field named
    `$inc`."""
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put("u", {"n": 1})
        users.update("u", mapping({"$inc": {"n": 1}}))
        assert users["u"].to_dict() == {"n": 2}


def test_a_ttl_counts_from_the_commit():
    """The TTL started before the caller's generator ran, so documents could be expired when they
    were written."""
    with velocity.open() as db:
        users = db.create_collection("users")

        def pairs():
            yield "a", {}
            began = time.monotonic()
            while time.monotonic() - began < 0.05:
                pass
            yield "b", {}

        users.put_many(pairs(), ttl=1000)
        for doc in users.get_many(["a", "b"]):
            assert doc.expires - doc.modified > timedelta(seconds=999.99)


def test_a_batch_that_alternates_between_many_collections():
    """Slots were reserved once per consecutive group of a collection's operations, and a second
    reservation replaced the first."""
    with velocity.open() as db:
        names = [f"c{n}" for n in range(7)]
        for name in names:
            db.create_collection(name)
        db.batch(
            [
                BatchOperation("insert", names[n % 7], id=f"i{n}", fields={"n": n})
                for n in range(7000)
            ]
        )
        assert [len(db[name]) for name in names] == [1000] * 7


def test_a_batch_that_alternates_logs_new_names_once(tmp_path):
    """A collection's new field names were logged again each time the batch returned to it. 16,000
    small documents made a batch of more than 1 GiB, which was rejected."""
    operations = [
        BatchOperation("put", name, id=f"{n}", fields={f"field {n}": n})
        for n in range(200)
        for name in "ab"
    ]
    sizes = []
    for order in (operations, sorted(operations, key=lambda operation: operation.collection)):
        data = tmp_path / f"{len(sizes)}"
        with velocity.open(data) as db:
            db.create_collection("a")
            db.create_collection("b")
            db.batch(order)
        sizes.append([path.stat().st_size for path in segments(data)])
    assert sizes[0] == sizes[1]


def test_compacting_only_dead_records_leaves_a_valid_directory(tmp_path):
    """Segments whose newest records were all dead left a gap in the sequence numbers that looked
    like data loss."""
    with velocity.open(tmp_path / "db") as db:
        users = db.create_collection("users")
        users.put_many((f"u{n}", {}) for n in range(1000))
        users.delete_many(f"u{n}" for n in range(1000))
        db.compact()
    assert velocity.verify(tmp_path / "db").ok
    with velocity.open(tmp_path / "db") as db:
        assert len(db["users"]) == 0
        db["users"].put("new", {})
    with velocity.open(tmp_path / "db") as db:
        assert list(db["users"]) == ["new"]


def test_documents_with_equal_tag_and_expiry_are_all_reaped(durable_mode, tmp_path):
    """Of two documents with the same tag and expiry, the second was mistaken for the first, and
    deleting that one again looped forever."""
    with velocity.open(tmp_path / "db", storage_mode=durable_mode) as db:
        users = db.create_collection("users")
        seed = manifest_load(str(tmp_path / "db"))["hash_seed"]
        seen, alike = {}, []
        for number in range(1_000_000):
            other = seen.setdefault(
                xxhash.xxh3_64_intdigest(f"u{number}".encode(), seed) >> 34, number
            )
            if other != number:
                alike += [f"u{other}", f"u{number}"]
                if len(alike) == 20:
                    break
        users.put("kept", {})
        users.put_many(((id, {}) for id in alike), ttl=0.05)
        eventually(lambda: db.stats().documents == 1)
        assert list(users) == ["kept"]


def test_a_collection_dropped_while_documents_expire(tmp_path):
    """Expired documents of all collections are deleted in one batch, which read the freed names of
    a collection that had just been dropped. Runs in a fork because the bug crashed the process."""
    count = 20

    def run():
        db = velocity.open(tmp_path / "db", storage_mode="persistent", cache_size=0.1)
        db.create_collection("dropped")
        db.create_collection("kept")
        drop = threading.Thread(target=db.drop_collection, args=("dropped",))
        reads = []

        def watch(point, path, to, done, error):
            """Each document is read when it is found, and again before the batch takes the lock."""
            if point == "read" and not done:
                reads.append(path)
                if len(reads) == count + 1:
                    drop.start()
                if len(reads) > count:
                    drop.join(0.02)  # the drop waits for earlier readers, such as this one

        file_watch(watch)
        documents = [("dropped", {}), *[("kept", {"data": bytes(20_000)})] * count]
        db.batch(
            BatchOperation("put", name, id=f"{n}", fields=fields, ttl=0.01)
            for n, (name, fields) in enumerate(documents)
        )
        eventually(lambda: db.stats().documents == 0)
        join(drop)
        db.close()

    assert run_in_fork(run) == ""


def test_collecting_a_filter_does_not_free_the_name_dictionary():
    """The collector cleared the filter's owner, so the filter treated the engine's names as its own
    and freed them. The database then used freed memory. Runs in a child because the bug crashed the
    process."""
    code = """
import gc, velocity
db = velocity.VelocityDB()
users = db.create_collection("users")
cycle = [users._filter({"n": 1})]
cycle.append(cycle)
del cycle
gc.collect()
for number in range(100):
    users.put(str(number), {f"field {number}": number})
    assert users[str(number)].fields == {f"field {number}": number}
db.close()
del users, db
gc.collect()
"""
    subprocess.run([sys.executable, "-c", code], check=True, timeout=DEADLINE)


def test_two_columns_of_one_field():
    """The first column was all nulls, because a name number mapped only to the last column."""
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put_many((f"u{n}", {"n": n}) for n in range(3))
        first, second = users._columns(["n", "n"])
        assert sorted(first.objects()) == sorted(second.objects()) == [0, 1, 2]


def test_cached_count_does_not_treat_a_dropped_index_as_empty():
    """Another thread can drop the index, or close the database, after the plan was looked up."""
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put_many((str(n), {"k": n % 50}) for n in range(5000))
        name = c.create_index("k")
        assert [c.count({"k": 3}) for _ in range(3)] == [100] * 3
        assert c._count_cached({"k": 3}) == 100
        drop_index(c, name)  # only in the core, so that the plan is still found
        assert c._count_cached({"k": 3}) is None
