"""The keydir: the runs store each document's log address, so that opening reads no documents."""

import errno
import threading

import pytest

import velocity
from support.crash.files import image
from support.faults import fault
from support.store import Store, contents
from support.waiting import eventually
from velocity._core import engine

MANY = 3000  # documents: enough for several partitions


def fill(db, count=MANY):
    """Create collections of many sizes, with replaced, deleted, expiring and large documents."""
    users = db.create_collection("users")
    users.put_many((f"u{n}", {"n": n}) for n in range(count))
    users.put_many((f"u{n}", {"n": -n}) for n in range(0, count, 7))
    users.delete_many([f"u{n}" for n in range(0, count, 5)])
    db.create_collection("empty")
    db.create_collection("dropped").put("a", {})
    db.create_collection("one").put("a", {"data": bytes(300_000)})
    timed = db.create_collection("timed")
    for n in range(min(50, count)):
        timed.put(f"t{n}", {"n": n}, ttl=1000 + n)
    db.drop_collection("dropped")


def everything(db):
    return {name: contents(db[name]) for name in db.list_collections()}


def closed(store, count=MANY):
    """Fill and close a database. Return its contents."""
    with store.open() as db:
        fill(db, count)
        expected = everything(db)
    return expected


def reads_of(work):
    """Return the file name of each read that this thread makes during `work`."""
    reads, reader = [], threading.get_ident()

    def watch(point, path, to, done, error):
        if done and point == "read" and threading.get_ident() == reader:
            reads.append(path.rpartition("/")[2])

    engine.file_watch(watch)
    try:
        work()
    finally:
        engine.file_watch(None)
    return reads


def test_open_reads_few_pages_regardless_of_size(durable):
    """Open reads a page or two of each run, and no document."""
    closed(durable, 20_000)
    opened = []
    assert len(reads_of(lambda: opened.append(durable.open()))) < 20
    opened[0].close()


def test_sequential_reads_share_compressed_blocks(persistent):
    closed(persistent)
    with persistent.open() as db:
        db.compact()
    with persistent.open() as db:
        users = db["users"]
        reads = reads_of(lambda: [users[f"u{n}"] for n in range(MANY) if n % 5 and n % 7])
        assert 0 < sum(name.endswith(".seg") for name in reads) < MANY / 10


def test_stats_are_the_same_with_and_without_runs(durable):
    """Compaction uses these statistics to pick segments."""
    closed(durable)
    fields = ("documents", "live_bytes", "garbage_bytes", "segments", "sequence")
    copy = image(durable.path, durable.path.parent / "copy")
    (copy / "RUNS").unlink()
    with durable.open() as db, Store(durable.mode, copy).open() as other:
        for field in fields:
            assert getattr(db.stats(), field) == getattr(other.stats(), field), field
        assert everything(db) == everything(other)


def test_writes_and_compaction_work_across_reopens(durable):
    closed(durable)
    for n in range(3):
        with durable.open() as db:
            users = db["users"]
            assert users.get("u0") is None
            assert ("u1" in users) == (n < 2)
            users.put_many((f"u{k}", {"round": n}) for k in range(n, MANY, 11))
            users.delete_many([f"u{k}" for k in range(n, MANY, 3)])
            if n == 1:
                db.compact()
            expected = everything(db)
        durable.verify()
        with durable.open() as db:
            assert len(db["users"]) == len(expected["users"])
            assert everything(db) == expected


def test_recovery_replays_the_log_tail(durable):
    """Recovery replays the log tail, whatever it changes."""
    closed(durable)
    with durable.open() as db:
        db["users"].put("u1", {"newer": True})
        db["users"].delete("u2")
        db["users"].put("u2", {"again": True})
        db["users"].delete("u3")
        db["users"].put("new", {"name": "is new, too"})
        db["timed"].put("soon", {}, ttl=2000)
        db.create_collection("later").put("a", {"b": 1})
        db.flush()
        crashed = image(durable.path, durable.path.parent / "crashed")
        expected = everything(db)
    with Store(durable.mode, crashed).open() as db:
        assert everything(db) == expected
        assert db["timed"]["soon"].expires is not None
    Store(durable.mode, crashed).verify()


@pytest.mark.slow
def test_recovery_loads_only_changed_partitions(tmp_path):
    """The number of unchanged documents does not matter."""
    store = Store("persistent", tmp_path / "data")
    closed(store, 20_000)
    with store.open() as db:
        db["users"].put_many((f"u{n}", {"changed": n}) for n in range(0, 20_000, 500))
        db.flush()
        crashed = image(store.path, tmp_path / "crashed")
        expected = everything(db)
    with Store("persistent", crashed).open() as db:
        few = db.stats().extra["table_memory"]
        assert everything(db) == expected
        assert db.stats().extra["table_memory"] > 10 * few


def test_crash_during_compaction_leaves_a_usable_run_manifest(durable, small_segments):
    """This also holds if a writer rolls the segment concurrently, which stores a manifest."""
    closed(durable)
    images, begun, removed = [], [], []

    def copy(point, path, to, done, error):
        if done and point == "sync" and path.endswith("RUNS.tmp") and len(begun) < 2:
            begun.append(db["one"].put("a", {"data": bytes(300_000)}))
            db.flush()
        if done and point == "rename":
            images.append(
                image(
                    durable.path,
                    durable.path.parent / f"crashed{threading.get_ident()}-{len(images)}",
                )
            )

    with durable.open() as db:
        expected = contents(db["users"])
        engine.file_watch(copy)
        db["one"].put("a", {})  # creates garbage even if compaction has already run
        db.compact()
        engine.file_watch(
            lambda point, path, *_: (
                point == "remove" and path.endswith("RUNS") and removed.append(path)
            )
        )
    assert begun and any((crashed / "RUNS.tmp").exists() for crashed in images)
    for crashed in images:
        with Store(durable.mode, crashed).open() as db:
            assert contents(db["users"]) == expected
    assert not removed, "the runs were rebuilt from the log"


def test_the_staged_run_manifest_of_a_killed_process_is_synced_before_its_rename(durable):
    closed(durable)
    (durable.path / "RUNS").rename(durable.path / "RUNS.tmp")
    points = []
    engine.file_watch(
        lambda point, path, to, done, _: done and path.endswith("RUNS.tmp") and points.append(point)
    )
    durable.open()
    assert "sync" in points[: points.index("rename")]


@pytest.mark.slow
def test_replacing_compressed_documents_triggers_an_early_checkpoint(persistent):
    """Recovery would decompress a block for each replaced document.

    These writes are too few to fill the write buffer or start a compaction.
    """
    with persistent.open() as db:
        db.create_collection("users").put_many(
            (f"u{n}", {}) for n in [*range(150_000), *range(100)]
        )
        db.compact()
    before = (persistent.path / "RUNS").read_bytes()
    with persistent.open() as db:
        db["users"].put_many((f"u{n}", {}) for n in range(30_000))
        eventually(lambda: (persistent.path / "RUNS").read_bytes() != before)


def test_drop_survives_a_crash(durable):
    closed(durable)
    with durable.open() as db:
        db.drop_collection("users")
        db.flush()
        crashed = image(durable.path, durable.path.parent / "crashed")
        expected = everything(db)
    with Store(durable.mode, crashed).open() as db:
        assert everything(db) == expected
        assert db.stats().documents == 51


def test_stale_run_manifest_loses_nothing(durable):
    """It refers to an earlier log position, and possibly to runs that have since been merged."""
    closed(durable)
    old = (durable.path / "RUNS").read_bytes()
    with durable.open() as db:
        db["users"].put("u1", {"newer": True})
        db["users"].delete("u2")
        expected = everything(db)
    (durable.path / "RUNS").write_bytes(old)
    with durable.open() as db:
        assert everything(db) == expected


def test_expiry_continues_after_reopen(durable):
    """On a slow machine, some documents expire before the database is reopened."""
    with durable.open() as db:
        soon = db.create_collection("soon")
        for n in range(20):
            soon.put(f"s{n}", {}, ttl=0.3 + n / 100)
        soon.put("stays", {}, ttl=1000)
    with durable.open() as db:
        eventually(lambda: db.stats().documents == 1)  # removed, not just hidden
        assert list(db["soon"]) == ["stays"]


def test_expiry_of_more_documents_than_one_batch(durable):
    with durable.open() as db:
        many = db.create_collection("many")
        many.put_many(((f"m{n}", {"n": n}) for n in range(10_000)), ttl=0.01)
        many.put("stays", {})
    with durable.open() as db:
        eventually(lambda: db.stats().documents == 1)


def test_drop_before_any_partition_is_loaded(durable):
    closed(durable)
    with durable.open() as db:
        db.drop_collection("users")
        db.compact()
        assert db.stats().documents == 51
    durable.verify()
    with durable.open() as db:
        assert "users" not in db.list_collections()


def test_compaction_before_any_partition_is_loaded(durable, small_segments):
    expected = closed(durable)
    with durable.open() as db:
        db.compact()
        assert everything(db) == expected
    with durable.open() as db:
        assert everything(db) == expected


def test_keydir_is_readable_in_every_storage_mode(durable):
    expected = closed(durable)
    for mode in ("persistent", "memory-first", "persistent"):
        with Store(mode, durable.path).open() as db:
            assert db["one"]["a"]["data"] == bytes(300_000)
            assert everything(db) == expected


def test_memory_first_loads_all_documents(tmp_path):
    """In memory-first mode, the warm-up runs in the background after open."""
    store = Store("memory-first", tmp_path / "data")
    expected = closed(store)
    with store.open() as db:
        eventually(lambda: not reads_of(lambda: everything(db)))
        assert everything(db) == expected


def test_failed_read_during_open_loses_nothing(durable):
    """Each read during open fails in turn. Open falls back to the log or raises."""
    expected = closed(durable, 100)
    copy = durable.path.parent / "copy"
    opened = 0
    for after in range(20):
        image(durable.path, copy)
        try:
            with fault("read", errno.EIO, after, once=True):
                db = Store(durable.mode, copy).open()
        except velocity.StorageError:
            continue
        opened += 1
        with db:
            assert everything(db) == expected
    assert opened
