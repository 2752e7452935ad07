"""Full scans of collections that exceed the cache, which read the log in its order."""

import os
import random
from contextlib import contextmanager
from functools import partial
from itertools import islice
from pathlib import Path

import pytest

import velocity
from support import scan_memory
from support.crash.files import flip
from support.threads import running
from support.waiting import eventually
from velocity import CorruptionError
from velocity._core import engine
from velocity._core.usage import unchecked

COUNT = 12_000
ALL = {"n": {"$gte": 0}}  # an empty filter would walk the ids
SETTINGS = {"storage_mode": "persistent", "cache_size": 0.25}
THREAD_IO = Path("/proc/thread-self/io")


def document(n):
    return {"n": n, "kind": n % 100, "text": f"note {n} " * (n % 7)}


@pytest.fixture
def db(tmp_path):
    with velocity.open(tmp_path, **SETTINGS) as db:
        db.create_collection("jobs").put_many((f"j{n}", document(n)) for n in range(COUNT))
    with velocity.open(tmp_path, **SETTINGS) as db:
        yield db


@contextmanager
def log_reads():
    """Yield a list that gets an item for each read of a segment."""
    reads = []

    def watch(point, path, to, done, error):
        if done and path.endswith(".seg"):
            reads.append(path)

    engine.file_watch(watch, "read")
    try:
        yield reads
    finally:
        engine.file_watch(None)


def log_bytes(path):
    return sum(each.stat().st_size for each in path.glob("*.seg"))


SCANS = {
    "count": (lambda jobs: jobs.count({"kind": 5}), COUNT // 100),
    "find": (lambda jobs: len(jobs.find({"kind": 5})), COUNT // 100),
    "sort": (lambda jobs: jobs.find_one({"kind": 5}, sort="-n")["n"], COUNT - 95),
    "columns": (lambda jobs: len(jobs.column("n")), COUNT),
    "group": (lambda jobs: len(jobs.aggregate([{"$group": {"_id": "$kind"}}])), 100),
    "index": (lambda jobs: jobs.count({"kind": 5}) if jobs.create_index("kind") else 0, 120),
}


@pytest.mark.parametrize("compacted", [False, True])
@pytest.mark.parametrize("scan", SCANS)
def test_the_log_is_read_in_large_pieces(db, scan, compacted):
    call, expected = SCANS[scan]
    if compacted:
        db.compact()
    with log_reads() as reads:
        assert call(db["jobs"]) == expected
    assert 0 < len(reads) < COUNT / 100


@pytest.mark.parametrize("hash_mask", [0xFFFF_F000_FFFF_FFFF], indirect=True)
def test_a_scan_loads_neither_records_nor_the_keydir(hash_mask, db):
    """Some documents share their tag, as in any large collection."""
    before = db.stats().extra["record_memory"]
    assert db["jobs"].count({"kind": 5}) == COUNT // 100
    assert db.stats().extra["record_memory"] == before


def test_a_small_limit_reads_few_documents(db):
    with log_reads() as reads:
        assert len(db["jobs"].find({"kind": {"$gte": 50}}, limit=5)) == 5
    assert len(reads) < 100


FIRST_MATCHES = {
    "write": lambda jobs, query: jobs.update_where(query, {"seen": True}, limit=2),
    "cursor": lambda jobs, query: list(islice(jobs.cursor(query, batch_size=2), 2)),
}


def bytes_read():
    return int(THREAD_IO.read_text().split()[1])


@pytest.mark.skipif(not THREAD_IO.exists(), reason="requires /proc")
@pytest.mark.parametrize("call", FIRST_MATCHES)
def test_a_stream_that_stops_early_reads_little(db, call):
    run = partial(FIRST_MATCHES[call], db["jobs"], {"n": {"$gte": 0}})
    run()  # imports
    before = bytes_read()
    run()
    assert bytes_read() - before < 50_000


def test_empty_tags_are_skipped_after_the_first_pages_are_deleted(db):
    jobs = db["jobs"]
    order = [each.id for each in jobs.find(ALL, limit=COUNT)]
    for start, end in (0, 3000), (3000, 9000), (9000, COUNT - 1):
        jobs.delete_many(order[start:end])
        assert [each.id for each in jobs.find(ALL, limit=3)] == order[end : end + 3]
        assert jobs.explain(ALL, limit=1)["documents_examined"] < 1000
        assert sorted(each.id for each in jobs.cursor(ALL)) == sorted(order[end:])
    jobs.delete(order[-1])
    assert jobs.find_one(ALL) is None


@pytest.mark.slow
@pytest.mark.skipif(not scan_memory.STATUS.exists(), reason="requires /proc")
@pytest.mark.parametrize("text", [{"$exists": True}, {"$regex": "^(?!y)"}])
def test_memory_is_bounded_after_the_first_pages_stop_matching(tmp_path, text):
    with velocity.open(tmp_path, **SETTINGS) as db:
        jobs = db.create_collection("jobs")
        for n in range(3000):
            jobs.put(f"j{n}", {"text": "x", "data": bytes(50_000)})
        order = [each.id for each in jobs.find({"text": "x"}, limit=3000, fields=["text"])]
        jobs.put_many((id, {}) for id in order[:300])
        db.compact()
        Path("/proc/self/clear_refs").write_text("5")  # resets the peak
        before = scan_memory.peak()
        assert [each.id for each in jobs.find({"text": text}, limit=3)] == order[300:303]
        if not os.environ.get("VELOCITY_SANITIZE"):  # a sanitizer keeps freed memory
            assert scan_memory.peak() - before < 90 << 20  # the matches have 130 MiB
        assert [each.id for each in jobs.cursor({"text": text}, limit=3000)] == order[300:]


@pytest.mark.parametrize("compacted", [False, True])
def test_documents_of_all_sizes_between_those_of_another_collection(tmp_path, compacted):
    rng = random.Random(1)
    sizes = [rng.choice([0, 1, 90, 4000, 4096, 9000]) for _ in range(200)] + [300_000, 5, 140_000]
    with velocity.open(tmp_path, **SETTINGS) as db:
        ours, other = db.create_collection("ours"), db.create_collection("other")
        for n, size in enumerate(sizes):
            ours.put(str(n), {"n": n, "data": rng.randbytes(size)})
            other.put(str(n % 20), {"data": bytes(rng.choice([0, 200, 20_000]))})
        if compacted:
            db.compact()
    with velocity.open(tmp_path, **SETTINGS) as db:
        found = {each["n"]: len(each["data"]) for each in db["ours"].find({"n": {"$gte": 0}})}
    assert found == dict(enumerate(sizes))


@pytest.mark.parametrize("compacted", [False, True])
def test_corrupt_records_are_detected(tmp_path, db, compacted):
    if compacted:
        db.compact()
    segment = max(tmp_path.glob("*.seg"), key=lambda each: each.stat().st_size)
    at = segment.stat().st_size // 2
    flip(segment, at, 1)
    with pytest.raises(CorruptionError):
        db["jobs"].count({"kind": 5})
    flip(segment, at, 1)
    assert db["jobs"].count({"kind": 6}) == COUNT // 100


@pytest.mark.parametrize(
    "query", [{"kind": {"$lt": 4}}, {"kind": {"$lt": 4}, "text": {"$regex": "^(?!x)"}}]
)
def test_pages_do_not_overlap_whatever_happens_between_them(db, query):
    """A server still accepts such offsets from older clients."""
    jobs, rng, seen = db["jobs"], random.Random(2), []
    while page := unchecked(jobs.find, query, offset=len(seen), limit=rng.choice([1, 30, 90])):
        seen += [each.id for each in page]
        jobs.update(page[0].id, {"seen": True})
        jobs.get_many(f"j{n}" for n in rng.sample(range(0, COUNT, 100), 20))
        if len(seen) > 200 > len(seen) - len(page):
            db.compact()
    assert sorted(seen) == sorted(f"j{n}" for n in range(COUNT) if n % 100 < 4)
    assert [each.id for each in unchecked(jobs.find, query, offset=7)] == seen[7:]
    assert [each.id for each in unchecked(jobs.cursor, query, offset=7, limit=300)] == seen[7:307]


def test_an_idle_cursor_holds_only_the_files_of_its_own_state(tmp_path, db):
    jobs = db["jobs"]
    cursor = jobs.cursor({"kind": {"$lt": 50}}, batch_size=100)
    seen = [each.id for each in islice(cursor, 1000)]
    size = log_bytes(tmp_path)
    for turn in range(3):
        jobs.put_many((f"j{n}", document(n) | {"turn": turn}) for n in range(COUNT))
        db.compact()
    assert log_bytes(tmp_path) < 2 * size
    seen += [each.id for each in cursor if "turn" not in each]
    db.compact()
    assert log_bytes(tmp_path) < size
    assert sorted(seen) == sorted(f"j{n}" for n in range(COUNT) if n % 100 < 50)


@pytest.mark.slow
@pytest.mark.parametrize("read_only", [False, True])
def test_each_document_is_visited_once_during_writes_and_compaction(tmp_path, db, read_only):
    jobs, rng = db["jobs"], random.Random(3)

    def write():
        jobs.put_many((f"j{n}", document(n)) for n in rng.sample(range(COUNT), 500))
        jobs.put_many((f"new{n}", {"n": -1}) for n in rng.sample(range(1000), 100))
        jobs.delete_many(f"new{n}" for n in rng.sample(range(1000), 100))

    reader = velocity.open(tmp_path, read_only=True, **SETTINGS) if read_only else db
    with running(write, db.compact):
        for _ in range(15):
            found = reader["jobs"].find({"n": {"$gte": 0}})
            assert sorted(each["n"] for each in found) == list(range(COUNT))
    jobs.put("last", {})
    eventually(lambda: "last" in reader["jobs"])
    assert reader["jobs"].count({"n": {"$ne": 0}}) == len(jobs) - 1
    reader.close()
