"""Databases that are many times their cache: tables, trees and expiries leave memory while they are written."""

from __future__ import annotations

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


@pytest.fixture(params=[20_000, 0], ids=["many-runs", "one-journal"])
def journals(request):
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


class Life:
    """Random writes to a collection, and to a dict that says what it must hold."""

    def __init__(self, db, seed, twins=False, name="jobs"):
        self.twins = twins  # documents of one hash share the entries that an index counts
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

    def ask(self):
        n, first = self.chance.randrange(8, 300), self.id()
        for query, matches in [
            ({"n": {"$gte": n, "$lt": n + 3}}, lambda d: n <= d["n"] < n + 3),
            ({"tags": n}, lambda d: d["tags"] != 7 and n in d["tags"]),
            ({"state": {"$in": ["a", "c"]}, "n": n}, lambda d: d["n"] == n and d["state"] != "b"),
        ]:
            right = {id: d for id, d in self.expected.items() if matches(d)}
            assert self.jobs.count(query) == len(right) or self.twins
            assert {doc.id: doc.fields for doc in self.jobs.find(query, sort="n")} == right
        ids = sorted(id for id in self.expected if id >= first)[:20]
        assert [doc.id for doc in self.jobs.scan(start=first, limit=20)] == ids

    def check(self):
        assert {doc.id: doc.fields for doc in self.jobs.find()} == self.expected
        assert list(self.jobs) == sorted(self.expected)
        self.ask()


@pytest.mark.parametrize("mask", [2**64 - 1, 0xFFF8 << 48 | 1], ids=["hashes", "twins"])
def test_a_random_life(persistent, journals, mask):
    engine.hash_mask_set(mask)
    try:
        with small(persistent, flush_interval=0.005) as db:
            life = Life(db, 1, twins=mask != 2**64 - 1)
            for turn in range(40):
                life.step()
                life.ask()
                if turn == 20:
                    db.compact()
            life.check()
        with small(persistent) as db:
            life.jobs = db["jobs"]
            life.step()
            life.check()
        persistent.finish()
    finally:
        engine.hash_mask_set(2**64 - 1)


def test_many_trees_share_a_journal(persistent):
    """More than the reader sorts in one by one."""
    with small(persistent) as db:
        lives = [Life(db, n, name=f"jobs{n}") for n in range(4)]
        for life in lives * 5:
            life.step()
            life.ask()


def test_memory_is_bounded_all_the_time(bounded):
    """Else these would take 6 MB."""
    chance, most = random.Random(2), 0
    with small(bounded) as db:
        jobs = create(db)
        for _ in range(300):
            ids = [str(chance.randrange(10**6)) for _ in range(100)]
            jobs.put_many(((id, {"n": int(id), "name": id}) for id in ids), ttl=3600)
            assert jobs.find_one({"n": int(ids[0])}).id == ids[0]
            most = max(most, memory(db))
        for n, _ in enumerate(jobs.scan()):
            most = most if n % 100 else max(most, memory(db))
    assert most < 1_200_000


def test_expiries_that_have_left_come_in_time(persistent, journals):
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


def test_new_ids_seldom_read_the_runs(persistent):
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


def test_a_journal_that_cannot_be_written_is_still_read(persistent):
    with small(persistent, flush_interval=0.005) as db:
        life = Life(db, 3)
        life.step()
        for number in range(1, 9):
            (persistent.path / f"{number:010x}.run").mkdir()
        engine.write_buffer_size_set(20_000)
        try:
            eventually(lambda: life.step() or "directory" in db.health().checks["recovery"])
            for _ in range(20):
                life.step()
                life.ask()
        finally:
            engine.write_buffer_size_set(0)
        life.check()
        assert "built anew" not in db.health().checks["recovery"]
        for run in persistent.path.glob("*.run"):
            run.rmdir()


def test_blind_writes_are_undone_when_their_sync_fails(persistent, journals):
    db = small(persistent, sync_writes=True)
    life = Life(db, 4)
    with fault("sync", errno.EIO), pytest.raises(StorageError):
        life.put(4000)
    life.check()
    with pytest.raises(StorageError):
        db.close()


def test_readers_beside_a_writer_miss_nothing(persistent, journals):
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


def test_a_backup_an_index_and_a_drop_go_through_all(persistent, tmp_path):
    with small(persistent) as db:
        life = Life(db, 5)
        life.jobs.create_index("-name", name="later")
        assert {index.entries for index in life.jobs.indexes if index.name == "later"} == {
            len(life.expected)
        }
        db.backup(tmp_path / "backup")
        db.drop_collection("jobs")
        assert db.stats().live_bytes == 0
    restored = Store("persistent", tmp_path / "restored")
    velocity.restore(tmp_path / "backup", restored.path)
    with small(restored) as db:
        life.jobs = db["jobs"]
        life.check()


def test_columns_are_kept_within_the_cache(bounded):
    with bounded.open(cache_size=0.5) as db:
        jobs = db.create_collection("jobs")
        jobs.put_many((str(n), {"n": n, "m": 1, "text": "x" * 50}) for n in range(14_000))
        for turn in range(3):
            jobs.update(str(turn * 999), {"$inc": {"n": 20_000}})
            assert jobs.column("n").sum() == sum(range(14_000)) + 20_000 * (turn + 1)
            assert jobs.column("m").sum() == 14_000  # it finds no room
        assert [doc["n"] for doc in jobs.find(sort="n", limit=3)] == [1, 2, 3]
        extra = db.stats().extra
        assert 14_000 * 13 < extra["column_memory"] < 2**18
        assert extra["column_memory"] + extra["cache_memory"] < 2**19
        with fault("read", errno.EIO):
            assert jobs.count({"n": {"$gte": 20_000}}) == 3
