"""Sorted runs (SSTables) store indexes and ordered ids, so that open need not rebuild them."""

import errno
import random
import threading

import pytest

import velocity
from support.crash.files import flip, image
from support.faults import fault
from support.store import Store, contents
from support.waiting import eventually
from velocity._core import engine

EMPTY = 2048  # bytes of an index with no keys in memory


@pytest.fixture
def small_write_buffer():
    engine.write_buffer_size_set(20_000)
    yield
    engine.write_buffer_size_set(0)


def document(n):
    return {"n": n % 97, "state": "abc"[n % 3], "tags": [n % 5, n % 7], "name": f"name {n:06}"}


def fill(db, count=3000):
    jobs = db.create_collection("jobs")
    jobs.create_index("n")
    jobs.create_index(["state", "-n"])
    jobs.create_index("name", unique=True)
    jobs.create_index("n", where={"state": "a"}, name="some")
    jobs.put_many((f"job{n}", document(n)) for n in range(count))
    jobs.create_index("-name", name="later")
    return jobs


def runs(path):
    return sorted(path.glob("*.run"))


def memory(jobs):
    return {index.name: index.memory for index in jobs.indexes}


def check(jobs, expected):
    """Check each index against the expected documents."""
    assert contents(jobs).keys() == expected.keys()
    for query, matches in [
        ({"n": 5}, lambda d: d["n"] == 5),
        ({"n": {"$gte": 90}}, lambda d: d["n"] >= 90),
        ({"state": "b", "n": {"$lt": 9}}, lambda d: d["state"] == "b" and d["n"] < 9),
        ({"state": "a", "n": 12}, lambda d: d["state"] == "a" and d["n"] == 12),
        ({"name": "name 000077"}, lambda d: d["name"] == "name 000077"),
        ({"n": {"$in": [3, 50, 96]}}, lambda d: d["n"] in (3, 50, 96)),
    ]:
        found = {doc.id for doc in jobs.find(query)}
        assert found == {id for id, d in expected.items() if matches(d)}, query
        assert jobs.count(query) == len(found)
    names = sorted(d["name"] for d in expected.values())
    assert [doc["name"] for doc in jobs.find(sort="name", limit=5)] == names[:5]
    assert [doc["name"] for doc in jobs.find(sort="-name", limit=5)] == names[::-1][:5]


def test_indexes_open_without_a_rebuild(durable):
    with durable.open() as db:
        fill(db)
    with durable.open() as db:
        jobs = db["jobs"]
        assert set(memory(jobs).values()) == {EMPTY}
        assert [index.entries for index in jobs.indexes] == [3000, 3000, 3000, 1000, 3000]
        assert {doc.id for doc in jobs.find({"n": 5, "state": "c"})} == {
            f"job{n}" for n in range(3000) if n % 97 == 5 and n % 3 == 2
        }
        check(jobs, {f"job{n}": document(n) for n in range(3000)})


def test_multikey_index_opens_without_a_rebuild(durable):
    with durable.open() as db:
        fill(db).create_index("tags")
    with durable.open() as db:
        assert memory(db["jobs"])["tags_1"] == EMPTY
        assert db["jobs"].count({"tags": 6}) == 3000 // 7


def test_opening_reads_one_page_of_a_run(durable):
    """The size of the run does not matter."""
    with durable.open() as db:
        list(fill(db, 5000).scan(limit=1))
    read, opener = [], threading.get_ident()  # memory-first also reads in the background

    def watch(point, path, to, done, error):
        if done and point == "read" and threading.get_ident() == opener:
            read.append(path)

    engine.file_watch(watch)
    try:
        db = durable.open()
    finally:
        engine.file_watch(None)
    assert [path for path in read if path.endswith(".run")] == [
        str(path) for path in runs(durable.path)
    ]
    assert memory(db["jobs"])["n_1"] == EMPTY


def test_first_scan_reads_ordered_ids_from_runs(durable):
    with durable.open() as db:
        jobs = fill(db)
        ids = list(jobs)
        assert ids == sorted(ids)
    with durable.open() as db:
        before = db.stats().extra["index_memory"]
        assert [doc.id for doc in db["jobs"].scan(limit=3)] == ids[:3]
        if durable.mode != "memory-first":  # which loads the rest in the background
            assert db.stats().extra["index_memory"] < before + 50_000
        assert list(db["jobs"]) == ids


def test_loaded_index_pages_are_evicted(persistent):
    """Loaded index pages use at most a fraction of the cache."""
    with persistent.open() as db:
        list(fill(db, 20_000).scan(limit=1))
    with persistent.open(cache_size="1MB") as db:
        jobs = db["jobs"]

        def read_all():
            assert len(list(jobs)) == 20_000
            assert jobs.count({"name": {"$gte": ""}}) == 20_000
            assert [doc["name"] for doc in jobs.find(sort="name")] == [
                f"name {n:06}" for n in range(20_000)
            ]
            return db.stats().extra["index_memory"]

        read_all()
        eventually(lambda: db.stats().extra["index_memory"] < 512 << 10)
        jobs.put("job7", document(7) | {"name": "name 000007"})
        read_all()


def test_indexes_stay_correct_across_many_flushes_and_merges(durable, small_write_buffer):
    """Runs are flushed and merged during writes, and across many short sessions."""
    chance = random.Random(f"{durable.mode} runs")
    expected = {}
    for turn in range(12):
        with durable.open(flush_interval=0.001) as db:
            jobs = db["jobs"] if turn else fill(db, 0)
            for _ in range(chance.choice([1, 30, 1500])):
                n = chance.randrange(2000)
                if chance.random() < 0.3:
                    jobs.delete(f"job{n}")
                    expected.pop(f"job{n}", None)
                else:
                    fields = document(n) | {"n": chance.randrange(97)}
                    jobs.put(f"job{n}", fields)
                    expected[f"job{n}"] = fields
            if turn % 3 == 0:
                check(jobs, expected)
        assert len(runs(durable.path)) <= 12
    with durable.open() as db:
        check(db["jobs"], expected)


def test_many_short_sessions_leave_few_runs(durable):
    with durable.open() as db:
        fill(db, 100)
    for n in range(40):
        with durable.open() as db:
            db["jobs"].put(f"more{n}", document(1000 + n))
    assert len(runs(durable.path)) < 10


def test_unique_constraint_checks_keys_on_disk(durable):
    with durable.open() as db:
        fill(db)
    with durable.open() as db:
        with pytest.raises(velocity.UniqueError):
            db["jobs"].put("other", document(1234))
        db["jobs"].delete("job1234")
        db["jobs"].put("other", document(1234))


def test_documents_that_expired_while_closed_leave_the_indexes(durable):
    with durable.open() as db:
        jobs = fill(db, 50)
        for n in range(50, 60):
            jobs.put(f"job{n}", document(n), ttl=0.01)
    with durable.open() as db:
        jobs = db["jobs"]
        eventually(lambda: jobs.indexes[0].entries == 50)
        check(jobs, {f"job{n}": document(n) for n in range(50)})


def test_runs_are_adopted_in_every_storage_mode(durable):
    with durable.open() as db:
        fill(db)
    for mode in ("persistent", "memory-first", "persistent"):
        with Store(mode, durable.path).open() as db:
            assert memory(db["jobs"])["n_1"] == EMPTY
            db["jobs"].put("job1", document(1) | {"n": 50})
            assert "job1" in {doc.id for doc in db["jobs"].find({"n": 50})}


def test_recovery_only_applies_the_log_tail_to_indexes(durable):
    with durable.open() as db:
        list(fill(db, 500))
    expected = {f"job{n}": document(n) for n in range(500)}
    chance = random.Random(f"{durable.mode} crash")
    for turn in range(4):
        with durable.open() as db:
            jobs = db["jobs"]
            for _ in range(100):
                id = f"job{chance.randrange(700)}"
                if id in expected and chance.random() < 0.5:
                    jobs.delete(id)
                    del expected[id]
                else:
                    expected[id] = document(int(id[3:])) | {"n": chance.randrange(97), "tags": "x"}
                    jobs.put(id, expected[id])
            if turn == 2:
                db["jobs"].create_index("tags")
            db.flush()
            crashed = image(durable.path, durable.path.parent / f"crashed{turn}")
        durable = Store(durable.mode, crashed)
        with durable.open() as db:
            assert memory(db["jobs"])["n_1"] == EMPTY
            check(db["jobs"], expected)


def test_run_manifest_is_stored_during_writes(durable, small_write_buffer):
    """The log tail stays short, whenever the process is killed."""
    with durable.open(flush_interval=0.001) as db:
        jobs = fill(db, 0)
        for n in range(3000):
            jobs.put(f"job{n}", document(n))
        eventually(lambda: (durable.path / "RUNS").exists())
        db.flush()
        crashed = image(durable.path, durable.path.parent / "crashed")
    with Store(durable.mode, crashed).open() as db:
        assert memory(db["jobs"])["n_1"] == EMPTY
        check(db["jobs"], {f"job{n}": document(n) for n in range(3000)})


def damages(path):
    """Yield (description, function) for each way to corrupt the stored indexes."""
    first = runs(path)[0]
    pages = first.stat().st_size // 4096
    yield "missing run manifest", lambda to: (to / "RUNS").unlink()
    yield "missing run", lambda to: (to / first.name).unlink()
    yield "truncated run", lambda to: (to / first.name).write_bytes(first.read_bytes()[:-4096])
    for page in range(pages):
        place = page * 4096 + (page * 977) % 4096
        yield f"page {page}", lambda to, place=place: flip(to / first.name, place, place % 8)


@pytest.mark.slow
def test_corrupt_runs_are_rebuilt_without_data_loss(durable):
    with durable.open() as db:
        list(fill(db, 1200))
    expected = {f"job{n}": document(n) for n in range(1200)}
    copy = durable.path.parent / "copy"
    for what, damage in damages(durable.path):
        image(durable.path, copy)
        damage(copy)
        assert velocity.verify(copy).ok == (what == "missing run manifest"), what
        with Store(durable.mode, copy).open() as db:
            jobs = db["jobs"]
            for index in jobs.indexes:  # reads every page
                assert len(engine.find_index(jobs, index.name).scan()) == index.entries
            check(jobs, expected)
            jobs.put("job7", document(7) | {"n": 50})
            assert ("indexes were rebuilt" in db.health().checks["recovery"]) == (
                what != "missing run manifest"
            )
        assert velocity.verify(copy).ok
        with Store(durable.mode, copy).open() as db:
            assert memory(db["jobs"])["n_1"] == EMPTY, what
            check(db["jobs"], expected | {"job7": document(7) | {"n": 50}})


def crashed_with_a_tail(store):
    """Return a crash image with changes after the last checkpoint, and its documents."""
    with store.open() as db:
        fill(db, 500)
    expected = {f"job{n}": document(n) for n in range(500)}
    with store.open() as db:
        for n in range(0, 600, 3):
            expected[f"job{n}"] = document(n) | {"n": n % 50, "name": f"again {n:06}"}
            db["jobs"].put(f"job{n}", expected[f"job{n}"])
        db.flush()
        return Store(store.mode, image(store.path, store.path.parent / "crashed")), expected


def test_opening_when_no_run_can_be_written(durable):
    """All writes fail from the nth of the open on. Indexes are correct, or open raises."""
    crashed, expected = crashed_with_a_tail(durable)
    recoveries = []
    for after in range(8):
        copy = Store(durable.mode, image(crashed.path, durable.path.parent / f"copy{after}"))
        with fault("write", errno.ENOSPC, after):
            try:
                db = copy.open()
            except velocity.StorageError:
                continue
            check(db["jobs"], expected)
            recoveries.append(db.health().checks["recovery"])
        db.close()
    assert any("indexes were rebuilt" in recovery for recovery in recoveries)


def test_read_only_process_adopts_runs_after_a_crash(durable):
    """It writes no file and rebuilds no index."""
    crashed, expected = crashed_with_a_tail(durable)

    def files():  # without the access time, which reading changes
        stats = {path.name: path.stat() for path in crashed.path.iterdir()}
        return {name: (s.st_ino, s.st_size, s.st_ctime_ns) for name, s in stats.items()}

    before = files()
    with crashed.open(read_only=True) as db:
        assert memory(db["jobs"])["n_1"] == EMPTY
        check(db["jobs"], expected)
        assert files() == before


def test_a_kill_just_after_segments_were_replaced(durable):
    """Compaction stores the run manifest before the manifest lists its output."""
    images = []

    def watch(point, path, to, done, error):
        if point == "remove" and not done and path.endswith(".seg") and not images:
            images.append(image(durable.path, durable.path.parent / "killed"))

    with durable.open() as db:
        fill(db)
        db["jobs"].delete_many([f"job{n}" for n in range(0, 3000, 2)])
        expected = {f"job{n}": document(n) for n in range(1, 3000, 2)}
        engine.file_watch(watch)
        try:
            db.compact()
        finally:
            engine.file_watch(None)
    with Store(durable.mode, images[0]).open() as db:
        assert memory(db["jobs"])["n_1"] == EMPTY
        check(db["jobs"], expected)


@pytest.mark.parametrize("listed", [True, False])
def test_first_scan_does_not_build_the_id_tree(durable, listed):
    with durable.open() as db:
        db.create_collection("jobs")
    with durable.open() as db:
        db["jobs"].put_many((f"job{n:05}", {}) for n in range(20_000))
    if not listed:
        (durable.path / "RUNS").unlink()
    with durable.open() as db:
        db["jobs"].delete("job00001")
        db["jobs"].put("job", {})
    with Store("persistent", durable.path).open() as db:
        assert [doc.id for doc in db["jobs"].scan(limit=3)] == ["job", "job00000", "job00002"]
        assert db.stats().extra["index_memory"] < 60_000  # all ids take 200,000
