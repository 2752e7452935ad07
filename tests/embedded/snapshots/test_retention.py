"""What snapshots retain, how it is reported, and when writers revoke them."""

import errno
import gc

import pytest

import velocity
from support.crash.files import image
from support.faults import fault
from support.snapshot_model import held_by_snapshots
from support.waiting import eventually
from velocity import HistoryLostError

pytestmark = pytest.mark.needs("snapshots")

COUNT = 3000


def rewrite(jobs, turn, size=1000, count=COUNT):
    for start in range(0, count, 100):
        fields = {"turn": turn, "pad": f"{turn}" * size}
        jobs.put_many((f"j{n}", fields | {"n": n}) for n in range(start, start + 100))


def filled(db, **shape):
    jobs = db.create_collection("jobs")
    jobs.create_index("n")
    rewrite(jobs, 0, **shape)
    return jobs


def retained(db):
    return db.stats().extra["snapshot_documents"]


def segment_bytes(path):
    return sum(file.stat().st_size for file in path.glob("*.seg"))


@pytest.mark.needs("single_node")  # a replica also retains its markers
def test_space_follows_the_changed_documents_and_is_shared(db):
    jobs = filled(db, size=10)
    old = [db.snapshot() for _ in range(20)]
    for turn in range(1, 30):
        with db.snapshot():
            rewrite(jobs, turn, count=100)
        jobs.delete(jobs.add({"n": -1}))
    assert retained(db) == 100
    assert all(each["jobs"].count({"turn": 0}) == COUNT for each in old)


def test_a_cursor_retains_only_its_collection(db):
    jobs, other = filled(db, size=10), db.create_collection("other")
    other.put("a", {})
    with jobs.cursor(batch_size=1):
        other.delete("a")
        jobs.delete("j1")
        assert retained(db) == 1
    assert not any(held_by_snapshots(db).values())


def test_the_last_reference_closes_a_snapshot_without_the_cycle_collector(db, backend):
    filled(db, size=10)
    gc.disable()
    try:
        jobs = db.snapshot()["jobs"]
        kept = [jobs["j1"], *jobs.find({"n": {"$lt": 5}, "turn": 0}), *jobs.scan(limit=3)]
        jobs.aggregate([{"$match": {"turn": 0}}, {"$sortByCount": "$turn"}])
        assert held_by_snapshots(db)["snapshots"] == 1
        del jobs
        if "same_process" in backend.lacks:  # a client only disconnects
            eventually(lambda: held_by_snapshots(db)["snapshots"] == 0)
        assert held_by_snapshots(db)["snapshots"] == 0
        assert kept[0]["n"] == 1
    finally:
        gc.enable()


@pytest.mark.needs("single_node")
def test_stats_and_health_show_what_is_held(persistent, small_segments):
    db = persistent.open()
    jobs = filled(db)
    with db.snapshot() as snapshot:
        rewrite(jobs, 1)
        db.compact()
        held, size = held_by_snapshots(db), segment_bytes(persistent.path)
        assert (held["snapshots"], held["snapshot_documents"]) == (1, COUNT)
        assert held["snapshot_age"] > 0
        assert 0 < held["snapshot_memory"] < 200 * COUNT
        assert 0 < held["snapshot_disk"] < db.stats().disk_usage
        assert "Retained documents: 3,000" in db.health().checks["snapshots"]
        assert snapshot["jobs"].count({"turn": 0}) == COUNT
    eventually(lambda: not any(held_by_snapshots(db).values()))
    assert db.health().checks["snapshots"] == "ok"
    db.close()
    assert segment_bytes(persistent.path) <= size - held["snapshot_disk"]


@pytest.mark.needs("directory")
@pytest.mark.parametrize("read_only", [False, True])
def test_an_old_snapshot_keeps_one_generation_of_files(persistent, read_only):
    db = persistent.open()
    jobs = filled(db)
    reader = velocity.open(**persistent.settings(read_only=read_only))
    with reader, reader.snapshot() as snapshot:
        sizes = []
        for turn in range(6):
            jobs.delete_many(f"j{n}" for n in range(turn, COUNT, 50))
            reader.refresh()
            db.compact()
            eventually(lambda: reader.stats().segments == db.stats().segments)
            sizes.append(held_by_snapshots(reader)["snapshot_disk"])
        assert 0 < sizes[2] == sizes[-1]
        assert snapshot["jobs"].count({"turn": 0}) == COUNT


@pytest.mark.needs("directory")
def test_retained_files_restore_nothing_after_a_crash(persistent, small_segments, tmp_path):
    db = persistent.open()
    jobs = filled(db)
    with db.snapshot():
        jobs.delete_where({"n": {"$gt": 0}})
        db.compact()
        assert held_by_snapshots(db)["snapshot_disk"]
        crashed = image(persistent.path, tmp_path / "image")
    for derived in [*crashed.glob("*.run"), *crashed.glob("RUNS*")]:
        derived.unlink()
    with velocity.open(crashed, read_only=True) as reader:
        assert list(reader["jobs"]) == ["j0"]
    with velocity.open(crashed) as recovered:
        assert list(recovered["jobs"]) == ["j0"]
    assert segment_bytes(crashed) < 100_000


READS = [
    len,
    list,
    lambda jobs: jobs.get("j1"),
    lambda jobs: "j1" in jobs,
    lambda jobs: jobs.get_many(["j1", "j2"]),
    lambda jobs: jobs.find_one({"n": 1}),
    lambda jobs: jobs.count({"n": {"$gt": 5}}),
    lambda jobs: jobs.count({"turn": 0}),
    lambda jobs: jobs.distinct("n"),
    lambda jobs: jobs.column("n"),
    lambda jobs: jobs.aggregate([{"$sortByCount": "$turn"}]),
]


def assert_revoked(jobs, cause):
    for read in READS:
        with pytest.raises(HistoryLostError, match=cause):
            read(jobs)


@pytest.mark.parametrize("evict", [False, True])
def test_max_memory_revokes_a_snapshot_and_no_write_fails(evict):
    with velocity.open(max_memory=5 << 20, evict=evict) as db:
        jobs, snapshot = filled(db), db.snapshot()
        old = snapshot["jobs"]
        for read in READS * 2:  # caches their plans and columns
            read(old)
        begun = [old.scan(), old.cursor(batch_size=1)]
        for each in begun:
            next(each)
        rewrite(jobs, 1, count=900)
        assert db.health().checks["snapshots"].startswith("warning")
        assert old.count({"turn": 0}) == COUNT
        rewrite(jobs, 2)
        assert_revoked(old, "max_memory")
        for each in begun:
            with pytest.raises(HistoryLostError):
                list(each)
        assert jobs.count({"turn": 2}) == COUNT
        assert (retained(db), held_by_snapshots(db)["snapshots_revoked"]) == (0, 1)


@pytest.mark.slow
def test_versions_are_bounded_when_the_cache_is(persistent):
    db, shape = persistent.open(), {"size": 1, "count": 700_000}
    jobs = filled(db, **shape)
    old, cursor = db.snapshot()["jobs"], jobs.cursor(fields=["n"])
    assert len(cursor.fetchmany(50_000)) == 50_000
    rewrite(jobs, 1, **shape)
    assert_revoked(old, "cache_size")
    assert not retained(db)
    with pytest.raises(HistoryLostError, match="cache_size"):
        list(cursor)


@pytest.mark.needs("single_node")
def test_a_rolled_back_sync_revokes_snapshots(persistent):
    db = persistent.open(sync_writes=True)
    jobs = filled(db, count=100)
    old = db.snapshot()["jobs"]
    with fault("sync", errno.EIO), pytest.raises(velocity.StorageError):
        rewrite(jobs, 1, count=100)
    assert_revoked(old, "failed sync")
    assert db.snapshot()["jobs"].count({"turn": 0}) == 100
    with pytest.raises(velocity.StorageError):
        db.close()


def test_a_drop_revokes_one_collection_and_a_rename_none(db):
    jobs = filled(db, size=10)
    db.create_collection("other").put("a", {})
    with db.snapshot() as snapshot:
        old, other = snapshot["jobs"], snapshot["other"]
        results = [repr(read(old)) for read in READS]
        jobs.delete("j1")
        db.drop_collection("other")
        db.rename_collection("jobs", "other")
        assert_revoked(other, "dropped")
        assert snapshot.list_collections() == ["jobs", "other"]
        for handle in old, snapshot["jobs"]:
            assert [repr(read(handle)) for read in READS[:-2]] == results[:-2]
            assert handle.explain({"n": {"$in": [1, 2]}})["plan"] == "index"
            assert (handle.name, len(handle.indexes), handle.schema) == ("jobs", 1, None)


def test_pages_do_not_overlap_while_the_table_changes(db):
    jobs = filled(db, size=10)
    with db.snapshot() as snapshot:
        found = []
        for offset in range(0, COUNT, 500):
            page = snapshot["jobs"].find({"turn": 0}, sort="turn", offset=offset, limit=500)
            found += [each["n"] for each in page]
            jobs.delete_many(each.id for each in page)
            jobs.add_many([{"turn": 0}] * 2000)
    assert sorted(found) == list(range(COUNT))


def test_an_index_that_cannot_hold_an_old_document_is_not_used(db):
    jobs = filled(db, size=2000, count=100)
    with db.snapshot() as snapshot:
        rewrite(jobs, 1, size=1, count=100)
        jobs.create_index("pad")
        assert snapshot["jobs"].count({"pad": {"$lt": "1"}}) == 100
