"""Reads of documents, indexes and ids that are only on disk do not wait for the commit lock."""

import errno
import random
import threading

import pytest

import velocity
from support.faults import fault
from support.held import during_commit
from support.threads import run_threads
from support.waiting import DEADLINE, attempts, eventually
from velocity import DatabaseClosedError, NotFoundError, StorageError
from velocity._core import engine

CACHE = 0.1  # MB
MANY = 5000


@pytest.fixture(params=[20_000, 0], ids=["many-runs", "one-write-buffer"])
def write_buffer_size(request):
    engine.write_buffer_size_set(request.param)
    yield
    engine.write_buffer_size_set(0)


def evict_all(db):
    db._backend.engine.evict_all()


class Model:
    """Random writes to a collection, and the reads that must agree with them."""

    def __init__(self, db, seed):
        self.jobs, self.chance, self.expected = (
            db.create_collection("jobs"),
            random.Random(seed),
            {},
        )
        self.jobs.create_index("n")
        self.jobs.create_index(["state", "n"])
        self.hashes_differ = True
        for _ in range(10):
            self.put(MANY // 10)

    def id(self):
        return f"job{self.chance.randrange(MANY):04}"

    def put(self, count):
        some = self.chance.randrange
        items = [(self.id(), {"n": some(3000), "state": "abc"[some(3)]}) for _ in range(count)]
        self.jobs.put_many(items)
        self.expected.update(items)

    def write(self):
        self.put(self.chance.choice([1, 50, 1500]))
        first = self.id()
        gone = sorted(id for id in self.expected if id >= first)[: self.chance.choice([3, 600])]
        self.jobs.delete_many(gone)
        for id in gone:
            del self.expected[id]

    def check_ids(self, jobs):
        ids = [self.id() for _ in range(40)]
        wanted = [self.expected.get(id) for id in ids]
        assert [doc and doc.fields for doc in map(jobs.get, ids)] == wanted
        assert [doc and doc.fields for doc in jobs.get_many(ids)] == wanted
        assert [id in jobs for id in ids] == [fields is not None for fields in wanted]

    def check_indexes(self, jobs):
        low, limit = self.chance.randrange(3000), self.chance.choice([1, 7, 300])
        high = low + self.chance.choice([1, 30, 300])
        span = {"n": {"$gte": low, "$lt": high}}
        inside = {id: d for id, d in self.expected.items() if low <= d["n"] < high}
        assert {doc.id: doc.fields for doc in jobs.find(span)} == inside
        assert jobs.count(span) == len(inside) or not self.hashes_differ
        for query, states in [({}, "abc"), ({"state": {"$in": ["a", "c"]}}, "ac")]:
            values = sorted(d["n"] for d in inside.values() if d["state"] in states)
            for sort, wanted in [("n", values), ("-n", values[::-1])]:
                if self.hashes_differ:
                    found = jobs.find(query | span, sort=sort, limit=limit)
                    assert [doc["n"] for doc in found] == wanted[:limit]
                else:  # colliding documents are returned together, at the first one's entry
                    assert sorted(doc["n"] for doc in jobs.find(query | span, sort=sort)) == values

    def check_scans(self, jobs):
        first, limit = self.id(), self.chance.choice([1, 400])
        ids = sorted(self.expected)
        found = jobs.scan(start=first, limit=limit)
        assert [doc.id for doc in found] == [id for id in ids if id >= first][:limit]
        found = jobs.scan(end=first, limit=limit, reverse=True)
        assert [doc.id for doc in found] == [id for id in ids[::-1] if id < first][:limit]
        unindexed = {"state": {"$ne": "b"}, "absent": None}
        assert jobs.count(unindexed) == sum(d["state"] != "b" for d in self.expected.values())

    def check(self, jobs):
        self.check_ids(jobs)
        self.check_indexes(jobs)
        self.check_scans(jobs)
        assert len(jobs) == len(self.expected)


def test_no_cold_read_waits_for_the_commit_lock(persistent):
    with persistent.open(cache_size=CACHE) as db:
        model = Model(db, 0)
        evict_all(db)
        during_commit(db, lambda: model.check(model.jobs))
        assert during_commit(db, lambda: list(model.jobs)) == sorted(model.expected)


@pytest.mark.slow
@pytest.mark.parametrize("mask", [2**64 - 1, 0xFFF8 << 48 | 1], ids=["hashes", "collisions"])
def test_reads_during_a_commit_match_the_model(persistent, write_buffer_size, mask):
    engine.hash_mask_set(mask)
    try:
        with persistent.open(cache_size=CACHE, flush_interval=0.005) as db:
            model = Model(db, 1)
            model.hashes_differ = mask == 2**64 - 1  # colliding documents share entries
            for turn in range(12 if model.hashes_differ else 3):
                model.write()
                if turn == 2:
                    db.compact()
                if turn % 2:
                    evict_all(db)
                else:
                    model.check(model.jobs)  # loads some ranges
                during_commit(db, lambda: model.check(model.jobs))
        persistent.finish()
    finally:
        engine.hash_mask_set(2**64 - 1)


@pytest.mark.slow
@pytest.mark.parametrize("options", [{}, {"read_only": True}])
def test_reads_during_a_commit_after_opening(persistent, options):
    """A read-only process combines its loaded ranges with the runs."""
    with persistent.open(cache_size=CACHE) as db:
        model = Model(db, 2)
    with persistent.open(**options) as db:
        jobs = db["jobs"]
        jobs.find_one({"n": -1})  # looks up the indexes
        for _ in range(6):
            during_commit(db, lambda: model.check(jobs))
            model.check_indexes(jobs)
            assert jobs.get(first := model.id()) is None or list(jobs.scan(start=first, limit=1))


def test_ordered_scan_in_memory_does_not_wait():
    with velocity.open() as db:
        model = Model(db, 4)
        assert list(model.jobs) == sorted(model.expected)  # builds the tree of ids
        model.write()
        during_commit(db, lambda: model.check(model.jobs))


@pytest.mark.slow
def test_served_reads_do_not_wait(persistent, tmp_path):
    with persistent.open(cache_size=CACHE) as db:
        model = Model(db, 5)
        address = f"unix:{tmp_path}/socket"
        with velocity.serve(db, address), velocity.connect(address) as client:
            jobs = client["jobs"]
            for _ in range(4):  # repeated queries become prepared ones
                evict_all(db)
                during_commit(db, lambda: model.check(jobs))


@pytest.mark.slow
def test_reads_during_a_commit_after_a_rollback(persistent, write_buffer_size):
    db = persistent.open(cache_size=CACHE, sync_writes=True)
    model = Model(db, 6)
    with fault("commit", errno.EIO), pytest.raises(StorageError):
        model.put(3000)
    evict_all(db)
    during_commit(db, lambda: [model.check_ids(model.jobs), model.check_indexes(model.jobs)])
    with pytest.raises(StorageError):
        db.close()


def test_scan_sees_a_write_that_follows_a_read_during_a_commit(persistent):
    with persistent.open(cache_size=CACHE) as db:
        jobs = db.create_collection("jobs")
        jobs.put_many((id, {}) for id in "abdef")
        ids = iter(jobs)
        assert during_commit(db, lambda: next(ids)) == "a"
        jobs.put("c", {})
        jobs.delete("e")
        assert list(ids) == ["b", "c", "d", "f"]


# --- packed keydirs

DOCUMENTS = 40_000


def fill(db):
    jobs = db.create_collection("jobs")
    for first in range(0, DOCUMENTS, 4000):
        jobs.put_many((str(n), {"n": n, "text": "x" * 100}) for n in range(first, first + 4000))
    return jobs


def is_packed(db):
    """Nothing else in the table survives an eviction of everything."""
    evict_all(db)
    return db.stats().extra["table_memory"] >= 8 * DOCUMENTS


def read_until_packed(db, chance):
    for _ in attempts():
        for n in chance.sample(range(DOCUMENTS), 1000):
            assert db["jobs"][str(n)]["n"] == n
        if is_packed(db):
            return


@pytest.mark.slow
def test_packed_keydir_reads_no_run_and_yields_to_a_hot_set(persistent):
    with persistent.open(cache_size=0.6) as db:
        fill(db)
    with persistent.open(cache_size=0.6) as db:
        jobs, chance, files = db["jobs"], random.Random(7), set()
        read_until_packed(db, chance)
        jobs.update("1", {"n": -1})
        jobs.delete("2")
        evict_all(db)
        caller = threading.get_ident()
        engine.file_watch(
            lambda point, path, *_: threading.get_ident() == caller and files.add(path[-4:])
        )
        try:
            found = jobs.get_many([str(n) for n in range(4)] + ["absent"])
        finally:
            engine.file_watch(None)
        assert [doc and doc["n"] for doc in found] == [0, -1, None, 3, None]
        assert files and ".run" not in files

        def read_mostly_hot():
            for n in chance.sample(range(3, DOCUMENTS), 3000):
                assert all(jobs.get_many([str(n), "10", "11", "12", "13"]))
            return not is_packed(db)

        eventually(read_mostly_hot)


# --- beside writers


@pytest.mark.slow
@pytest.mark.parametrize("cache_size", [0.02, 0.6], ids=["runs", "packed"])
def test_cold_reads_are_linearizable(persistent, write_buffer_size, cache_size):
    """Each id passes through steps 0, 1, 2, ..., of which every third deletes it.

    A read must return a step from the last that any thread has seen to the last that was begun.
    """
    ids, ended = [f"hot{n}" for n in range(300)], threading.Event()
    begun, seen = dict.fromkeys(ids, 0), dict.fromkeys(ids, 0)
    with persistent.open(cache_size=cache_size, flush_interval=0.005) as db:
        jobs = fill(db)
        jobs.create_index("n")
        jobs.put_many((id, {"step": 0}) for id in ids)

        def write(chance):
            chosen = chance.sample(ids, chance.choice([1, 1, 100]))
            with db.transaction() as transaction:
                for id in chosen:
                    begun[id] += 1
                    if begun[id] % 3 == 2:
                        transaction.delete("jobs", id)
                    else:
                        transaction.put("jobs", id, {"step": begun[id]})
            seen.update((id, begun[id]) for id in chosen)
            n = chance.randrange(DOCUMENTS)
            jobs.put(str(n), {"n": n})

        def maintain(chance):
            evict_all(db)
            if chance.random() < 0.02:
                db.compact()
            during_commit(db, lambda: [read(chance) for _ in range(5)])

        def read(chance, latest=threading.local()):  # noqa: B008
            for id in chance.sample(ids, 10):
                least = max(seen[id], vars(latest).get(id, 0))
                document = jobs.get(id)
                possible = range(least, begun[id] + 1)
                if document is None:
                    assert any(step % 3 == 2 for step in possible)
                else:
                    assert document["step"] in possible
                    vars(latest)[id] = document["step"]
            n = chance.randrange(DOCUMENTS - 20)
            span = {"n": {"$gte": n, "$lt": n + 20}}
            assert [doc["n"] for doc in jobs.find(span, sort="n")] == list(range(n, n + 20))
            assert jobs.count(span) == 20

        def work(number):
            chance = random.Random(number)
            try:
                for _ in range(400 if number == 0 else 10**9):
                    if ended.is_set():
                        break
                    [write, maintain, read, read][number](chance)
            finally:
                ended.set()

        run_threads(work, 4)
        assert jobs.count({"text": {"$ne": "y"}, "step": None}) == DOCUMENTS


@pytest.mark.slow
@pytest.mark.parametrize("end", ["drop", "close"])
def test_cold_reads_end_cleanly(persistent, end):
    db = persistent.open(cache_size=0.02)
    model, reading = Model(db, 8), threading.Semaphore(0)

    def work(number):
        if number == 0:
            assert reading.acquire(timeout=DEADLINE) and reading.acquire(timeout=DEADLINE)
            return db.close() if end == "close" else db.drop_collection("jobs")
        with pytest.raises((NotFoundError, DatabaseClosedError)):
            for _ in attempts():
                model.check(model.jobs)
                reading.release()

    run_threads(work, 4)
