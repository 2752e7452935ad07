"""Databases much larger than their cache.

Hash tables, indexes and expiry times are evicted while they are being written.
"""

import errno
import random
import threading

import pytest

import velocity
from support.faults import fault
from support.store import Store
from support.threads import run_threads
from support.waiting import eventually
from velocity import StorageError, UniqueError
from velocity._core import engine

CACHE = 100_000  # bytes
MANY = 6000


@pytest.fixture(params=[20_000, 0], ids=["many-runs", "one-write-buffer"])
def write_buffer_size(request):
    engine.write_buffer_size_set(request.param)
    yield
    engine.write_buffer_size_set(0)


def small(store, **more):
    return store.open(cache_size=CACHE / 2**20, **more)


def create(db, name="jobs"):
    jobs = db.create_collection(name)
    for fields in ("n", "tags", ["state", "-n"]):
        jobs.create_index(fields)
    jobs.create_index("name", unique=True)
    list(jobs.scan(limit=1))
    return jobs


def memory(db):
    extra = db.stats().extra
    return sum(extra[f"{kind}_memory"] for kind in ("record", "table", "index", "column"))


class Workload:
    """Random writes to a collection, mirrored in a dict of the expected documents."""

    def __init__(self, db, seed, collisions=False, name="jobs"):
        self.collisions = collisions  # documents with the same hash share index entries
        self.jobs, self.chance, self.expected = create(db, name), random.Random(seed), {}
        for _ in range(MANY // 300):
            self.put(300)

    def id(self):
        return f"job{self.chance.randrange(MANY)}"

    def document(self, id):
        some = self.chance.randrange
        tags = self.chance.choice([7, [7], [some(300), some(300)]])
        return {"n": some(500), "state": "abc"[some(3)], "tags": tags, "name": f"{some(3)} {id}"}

    def put(self, count):
        ids = [self.id() for _ in range(count)]
        items = [(id, self.document(id)) for id in ids + ids[:2]]
        self.jobs.put_many(items)
        self.expected.update(items)

    def step(self):
        self.put(self.chance.choice([1, 60]))
        for id in (self.id() for _ in range(10)):
            assert self.jobs.delete(id) == (self.expected.pop(id, None) is not None)
        taken = self.chance.choice(list(self.expected.values()))
        with pytest.raises(UniqueError):
            self.jobs.put_many([("new", self.document("new")), ("twin", taken)])
        query = {"state": "a", "n": {"$lt": self.chance.randrange(50, 500)}}
        claimed = self.jobs.find_one_and_update(query, {"state": "b"}, sort="-n")
        self.expected[claimed.id]["state"] = "b"

    def check_queries(self):
        n, first = self.chance.randrange(8, 300), self.id()
        for query, matches in [
            ({"n": {"$gte": n, "$lt": n + 3}}, lambda d: n <= d["n"] < n + 3),
            ({"tags": n}, lambda d: d["tags"] != 7 and n in d["tags"]),
            ({"state": {"$in": ["a", "c"]}, "n": n}, lambda d: d["n"] == n and d["state"] != "b"),
        ]:
            right = {id: d for id, d in self.expected.items() if matches(d)}
            assert self.jobs.count(query) == len(right) or self.collisions
            assert {doc.id: doc.fields for doc in self.jobs.find(query, sort="n")} == right
        ids = sorted(id for id in self.expected if id >= first)[:20]
        assert [doc.id for doc in self.jobs.scan(start=first, limit=20)] == ids

    def check(self):
        assert {doc.id: doc.fields for doc in self.jobs.find()} == self.expected
        assert list(self.jobs) == sorted(self.expected)
        self.check_queries()


@pytest.mark.slow
@pytest.mark.parametrize("mask", [2**64 - 1, 0xFFF8 << 48 | 1], ids=["hashes", "collisions"])
def test_random_workload_matches_the_model(persistent, write_buffer_size, mask):
    engine.hash_mask_set(mask)
    try:
        with small(persistent, flush_interval=0.005) as db:
            workload = Workload(db, 1, collisions=mask != 2**64 - 1)
            for turn in range(40):
                workload.step()
                workload.check_queries()
                if turn == 20:
                    db.compact()
            workload.check()
        with small(persistent) as db:
            workload.jobs = db["jobs"]
            workload.step()
            workload.check()
        persistent.finish()
    finally:
        engine.hash_mask_set(2**64 - 1)


@pytest.mark.slow
def test_many_indexes_share_one_write_buffer(persistent):
    """There are more trees than a reader sorts into the memtable one at a time."""
    with small(persistent) as db:
        workloads = [Workload(db, n, name=f"jobs{n}") for n in range(4)]
        for workload in workloads * 5:
            workload.step()
            workload.check_queries()


@pytest.mark.slow
def test_memory_stays_bounded_throughout(persistent):
    """Without eviction, these documents would take 6 MB."""
    chance, most = random.Random(2), 0
    with small(persistent) as db:
        jobs = create(db)
        for _ in range(300):
            ids = [str(chance.randrange(10**6)) for _ in range(100)]
            jobs.put_many(((id, {"n": int(id), "name": id}) for id in ids), ttl=3600)
            assert jobs.find_one({"n": int(ids[0])}).id == ids[0]
            most = max(most, memory(db))
        for n, _ in enumerate(jobs.scan()):
            most = most if n % 100 else max(most, memory(db))
    assert most < 1_200_000


def test_documents_expire_on_time_after_expiry_entries_are_evicted(persistent, write_buffer_size):
    with small(persistent) as db:
        jobs = db.create_collection("jobs")
        for hours in range(1, 41):
            jobs.put_many(((f"{hours}-{n}", {}) for n in range(500)), ttl=3600 * hours)
        assert db.stats().extra["index_memory"] < 20_000 * 24
        engine.clock_shift(3600 * 10 + 1800)
        try:
            eventually(lambda: len(jobs) == 15_000 and db.stats().expired == 5000)
        finally:
            engine.clock_shift(0)


def test_inserts_of_new_ids_rarely_read_runs(persistent):
    with persistent.open(cache_size=0.5) as db:
        db.create_collection("jobs").put_many((f"old{n}", {}) for n in range(30_000))
    reads = []
    with persistent.open(cache_size=0.5) as db:
        engine.file_watch(lambda point, path, to, done, error: done and reads.append(path))
        for n in range(5000):
            db["jobs"].insert(f"new{n}", {})
        engine.file_watch(None)
        assert all(f"old{n}" in db["jobs"] for n in range(0, 30_000, 7))
    assert 0 < sum(path.endswith(".run") for path in reads) < 1000


def test_write_buffer_stays_readable_when_its_flush_fails(persistent):
    with small(persistent, flush_interval=0.005) as db:
        workload = Workload(db, 3)
        workload.step()
        for number in range(1, 9):
            (persistent.path / f"{number:010x}.run").mkdir()
        engine.write_buffer_size_set(20_000)
        try:
            eventually(lambda: workload.step() or "directory" in db.health().checks["recovery"])
            for _ in range(20):
                workload.step()
                workload.check_queries()
        finally:
            engine.write_buffer_size_set(0)
        workload.check()
        assert "indexes were rebuilt" not in db.health().checks["recovery"]
        for run in persistent.path.glob("*.run"):
            run.rmdir()


@pytest.mark.slow
def test_blind_writes_roll_back_when_sync_fails(persistent, write_buffer_size):
    db = small(persistent, sync_writes=True)
    workload = Workload(db, 4)
    with fault("commit", errno.EIO), pytest.raises(StorageError):
        workload.put(4000)
    workload.check()
    with pytest.raises(StorageError):
        db.close()


def test_readers_miss_nothing_during_writes(persistent, write_buffer_size):
    with small(persistent, flush_interval=0.005) as db:
        jobs, ended = create(db), threading.Event()
        jobs.put_many((str(n), {"n": n, "name": n}) for n in range(MANY))

        def work(number):
            chance = random.Random(number)
            try:
                for _ in range(2000):
                    n = chance.randrange(MANY - 5)
                    if ended.is_set():
                        break
                    if number == 0:
                        jobs.update(str(n), {"tags": chance.random()})
                        jobs.put(f"new{n}", {"name": -1 - n})
                    elif number == 1:
                        assert jobs.count({"n": {"$gte": n, "$lt": n + 5}}) == 5
                    else:
                        assert jobs.find_one({"name": n}).id == str(n)
                        assert jobs[str(n + 1)]["n"] == n + 1
            finally:
                ended.set()

        run_threads(work, 4)


def test_backup_index_build_and_drop_cover_evicted_documents(persistent, tmp_path):
    with small(persistent) as db:
        workload = Workload(db, 5)
        workload.jobs.create_index("-name", name="later")
        assert {index.entries for index in workload.jobs.indexes if index.name == "later"} == {
            len(workload.expected)
        }
        db.backup(tmp_path / "backup")
        db.drop_collection("jobs")
        assert db.stats().live_bytes == 0
    restored = Store("persistent", tmp_path / "restored")
    velocity.restore(tmp_path / "backup", restored.path)
    with small(restored) as db:
        workload.jobs = db["jobs"]
        workload.check()


def test_cached_columns_count_against_cache_size(persistent):
    with persistent.open(cache_size=0.5) as db:
        jobs = db.create_collection("jobs")
        jobs.put_many((str(n), {"n": n, "m": 1, "text": "x" * 50}) for n in range(14_000))
        for turn in range(3):
            jobs.update(str(turn * 999), {"$inc": {"n": 20_000}})
            assert jobs.column("n").sum() == sum(range(14_000)) + 20_000 * (turn + 1)
            assert jobs.column("m").sum() == 14_000  # this column does not fit in the cache
        assert [doc["n"] for doc in jobs.find(sort="n", limit=3)] == [1, 2, 3]
        extra = db.stats().extra
        assert 14_000 * 13 < extra["column_memory"] < 2**18
        assert extra["column_memory"] + extra["cache_memory"] < 2**19
        with fault("read", errno.EIO):
            assert jobs.count({"n": {"$gte": 20_000}}) == 3
