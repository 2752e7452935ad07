"""Bugs of the engine that reviews found: each test says the cause and the harm."""

from __future__ import annotations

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
def test_a_refused_write_does_not_come_back(tmp_path, faults, point):
    """The file was synced before the step that failed, and counted as durable: the undone write was there after reopening."""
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


def test_deletes_are_let_through_at_the_limit():
    """A refused put left its new field names uncharged, and every later write, deletes too, was refused for them."""
    with velocity.open(max_memory=1 << 20) as db:
        users = db.create_collection("users")
        count = 0
        with pytest.raises(MemoryLimitError):
            while True:
                users.put(f"u{count}", {"text": "x" * 200, f"name{count}": count})
                count += 1
        assert users.delete_many(f"u{n}" for n in range(count)) == count
        users.put("again", {"text": "x"})


def test_refused_field_names_stay_refused():
    """A refused put charged its new names all the same, so that its next attempt went through."""
    with velocity.open(max_memory=1 << 20) as db:
        users = db.create_collection("users")
        users.put("known", {"n": 1})
        wide = {f"{n:0250}": n for n in range(6000)}
        for _ in range(3):
            with pytest.raises(MemoryLimitError):
                users.put("wide", wide)
            assert not users.delete("wide")
            users.put("known", {"n": 2})  # without new names it is not their fault
        assert db.stats().memory_usage < 1 << 20


def test_files_stay_out_of_the_standard_streams(tmp_path):
    """In a daemon that closed them the log got descriptor 2, and what was printed overwrote it."""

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
        assert db.stats().memory_usage < 3000 * 500  # what stands for each until the end


def test_dropped_collections_are_not_looked_through():
    """Finding and listing collections passed over all that were ever dropped."""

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


def test_refused_collections_take_no_memory(tmp_path):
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
    """Only an exact dict was looked through: other mappings stored a field named `$inc`."""
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put("u", {"n": 1})
        users.update("u", mapping({"$inc": {"n": 1}}))
        assert users["u"].to_dict() == {"n": 2}


def test_a_ttl_counts_from_the_commit():
    """It counted from before the caller's generator ran: documents could be born expired."""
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
    """Slots were reserved once per run of one collection, and a second reservation replaced the first."""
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
    """The new field names of a collection were logged again whenever the batch came back to it:
    16,000 small documents made a batch of more than 1 GiB, which was refused."""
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


def test_compacting_everything_away_leaves_a_sound_directory(tmp_path):
    """Segments whose newest records were all dead left a gap in the sequences that looked like a loss."""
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


def test_expired_documents_whose_slots_look_alike(durable_mode, tmp_path):
    """The second of two with one tag and one expiry was taken for the first: deleting that twice never ended."""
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
    """Expired documents of all collections are deleted in one batch. It looked at the names of one
    that had just been dropped, which were gone. In a fork: it ended the process."""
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
                    drop.join(0.02)  # it waits for readers from before, such as this one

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


def test_a_filter_in_a_cycle_frees_no_names_of_its_database():
    """The collector cleared the filter's owner, by which it told whether the names were its own: it freed those
    of the engine, and whatever the database did next was with freed memory. In a child: it ended the process."""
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
    """The first of them was all nulls: a name's number led to the last column alone."""
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put_many((f"u{n}", {"n": n}) for n in range(3))
        first, second = users._columns(["n", "n"])
        assert sorted(first.objects()) == sorted(second.objects()) == [0, 1, 2]


def test_a_cached_count_does_not_take_a_removed_index_for_an_empty_one():
    """Another thread can drop the index, or close the database, after the plan was looked up."""
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put_many((str(n), {"k": n % 50}) for n in range(5000))
        name = c.create_index("k")
        assert [c.count({"k": 3}) for _ in range(3)] == [100] * 3
        assert c._count_cached({"k": 3}) == 100
        drop_index(c, name)  # only in the core, so that the plan is still found
        assert c._count_cached({"k": 3}) is None
