"""Failed syncs, a full disk, max_memory, corrupt indexes and close() during a suspended batch."""

import errno
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.crash.files import flip, image, segments
from support.crash.interleaved import (
    COMMITTED,
    History,
    apply,
    create,
    document,
    documents_of,
    initial,
    preparing,
)
from support.faults import fault
from support.pauses import paused
from support.queues import HOUR
from support.store import Store
from support.suspension import PHASES, on_suspension, suspended, without_waiting
from support.threads import active_functions
from support.waiting import DEADLINE, eventually, wait_until_set
from velocity import DatabaseClosedError, MemoryLimitError, StorageError
from velocity._core import engine

LIMIT = 2 << 20


@pytest.fixture
def pool():
    """Threads for the calls that wait for the suspended batch."""
    pool = ThreadPoolExecutor(4)
    yield pool
    pool.shutdown(wait=False)


@pytest.fixture
def segment_size(request):
    engine.segment_size_set(request.param)
    yield request.param
    engine.segment_size_set(0)


def created(store, **settings):
    db = store.open(**{"flush_interval": HOUR} | settings)
    create(db)
    return db


def state_after_a_kill(store, history):
    copy = Store(store.mode, image(store.path, store.path.parent / "copy"))
    copy.verify()
    with copy.open() as db:
        return history.state(db)


def raises(call, error) -> bool:
    try:
        call()
    except error:
        return True
    return False


def has_failed(write) -> bool:
    return raises(lambda: write.result(DEADLINE), StorageError)


def reopen_after_failure(store, db):
    with pytest.raises(StorageError):
        db.close()
    return store.reopen()


# --- failed syncs -----------------------------------------------------------------------------------


@pytest.mark.parametrize("acknowledged", [0, 3])
@pytest.mark.parametrize("phase", [*PHASES, "ids", "prepare", "notes"])
def test_failed_sync_rolls_back_all_that_is_not_durable(durable, pool, phase, acknowledged):
    """The sync of an acknowledged write also covers a batch that has passed its commit point."""
    db, history = created(durable, sync_writes=True), History(phase)
    small, failing = db["small"], []
    try:
        with history.suspended(db) as large:
            history.write_small(db, acknowledged)
            with paused("commit"):
                for step in range(acknowledged, acknowledged + 4):  # each changes the one before
                    failing.append(pool.submit(history.write_step, db, step))
                    eventually(lambda step=step: f"s{step}" in small, every=0.0005)
                engine.fault_set("sync", 0, errno.EIO)
            assert without_waiting(lambda: raises(db.flush, StorageError))
            assert without_waiting(lambda: raises(lambda: small.put("late", {}), StorageError))
    finally:
        engine.fault_clear()
    assert all(map(has_failed, failing))
    is_durable = phase in COMMITTED and acknowledged > 0
    assert has_failed(large) != is_durable
    assert history.state(db) == (is_durable, acknowledged)
    assert history.state(reopen_after_failure(durable, db)) == (is_durable, acknowledged)


@pytest.mark.parametrize("phase", ["plan", "blocks", "prepare"])
def test_batch_is_rejected_if_the_log_fails_before_its_commit_point(durable, phase):
    """Without sync_writes, nothing would roll it back."""
    db, history = created(durable), History(phase)
    with history.suspended(db) as large, fault("sync", errno.EIO):
        history.write_small(db, 2)
        assert without_waiting(lambda: raises(db.flush, StorageError))
    with pytest.raises(StorageError, match="read-only until reopened"):
        large.result(DEADLINE)
    assert history.state(db) == (False, 2)
    assert not history.state(reopen_after_failure(durable, db))[0]


def test_undo_entries_of_durable_writes_wait_for_the_suspended_batch(durable):
    """Writes before it are durable, and so many interleave that the list of entries is moved."""
    db, history = created(durable, sync_writes=True), History("publish")
    history.write_small(db, 3)
    with history.suspended(db) as large:
        history.write_small(db, 2)
        for _ in range(30):
            without_waiting(
                lambda: apply(db, "small", {f"d{n}": initial()[f"d{n}"] for n in range(1, 40)})
            )
    large.result(DEADLINE)
    with fault("sync", errno.EIO), pytest.raises(StorageError):
        history.write_step(db, history.steps)
    assert history.state(db) == (True, 5)
    assert history.state(reopen_after_failure(durable, db)) == (True, 5)


# --- a full disk ------------------------------------------------------------------------------------


@pytest.mark.parametrize("sync", [False, True], ids=["", "sync"])
def test_large_batch_meets_a_full_disk(durable, small_segments, sync):
    """A manifest that is stored during the suspension has the field names of the rejected batch."""
    db = created(durable, sync_writes=sync)
    history = History("blocks", large_padding=1000, small_padding=3000)
    try:
        with history.suspended(db) as large:
            history.write_small(db, 12)
            without_waiting(db.flush)
            assert b"large19" in (durable.path / "MANIFEST").read_bytes()
            engine.fault_set("allocate", 0, errno.ENOSPC)
    finally:
        engine.fault_clear()
    with pytest.raises(StorageError, match="No space left"):
        large.result(DEADLINE)
    assert history.state(db) == state_after_a_kill(durable, history) == (False, 12)
    history.write_small(db, 12)
    db.flush()
    assert state_after_a_kill(durable, history) == (False, 24)
    history.write_large(db)
    assert history.state(db) == state_after_a_kill(durable, history) == (True, 24)


@pytest.mark.parametrize("sync", [False, True], ids=["", "sync"])
@pytest.mark.parametrize("phase", ["blocks", "publish"])
def test_interleaving_write_meets_a_full_disk(durable, pool, phase, sync):
    db, history = created(durable, sync_writes=sync), History(phase, large_padding=0)
    db["small"].put("grows the log", {"bytes": bytes(100_000)})
    db["small"].delete("grows the log")
    refused = threading.Event()
    try:
        with history.suspended(db) as large:
            history.write_small(db, 2)
            engine.file_watch(lambda *call: call[-1] == errno.ENOSPC and refused.set())
            engine.fault_set("allocate", 0, errno.ENOSPC)
            rejected = pool.submit(db["small"].put, "rejected", {"n": 0, "name": bytes(400_000)})
            wait_until_set(refused)
            history.write_small(db, 2)  # these fit
        with pytest.raises(StorageError, match="No space left"):
            rejected.result(DEADLINE)
    finally:
        engine.fault_clear()
    if large.exception(DEADLINE):  # compaction has sealed the segment in search of space
        assert phase not in COMMITTED and "No space left" in str(large.exception(DEADLINE))
        history.write_large(db)
    history.write_small(db, 2)
    assert history.state(db) == state_after_a_kill(durable, history) == (True, 6)


@pytest.mark.parametrize("once", [True, False], ids=["once", "lasting"])
@pytest.mark.parametrize(
    ("segment_size", "held", "failing"),
    [
        (0, "allocate", "write"),
        (1 << 20, "open", "allocate"),
        (1 << 20, "open", "write"),
        (1 << 20, "open", "map"),
    ],
    indirect=["segment_size"],
)
def test_preparing_the_log_fails(durable, segment_size, held, failing, once):
    """The batch then grows the log itself, and reports the error if that fails as well."""
    db, history = created(durable), History("prepare")
    try:
        with preparing(lambda: history.write_large(db), held) as large:
            history.write_small(db, 3)
            engine.fault_set(failing, 0, errno.ENOSPC, once=once)
    finally:
        engine.fault_clear()
    assert has_failed(large) != once
    history.write_small(db, 2)
    assert history.state(db) == state_after_a_kill(durable, history) == (once, 5)
    history.write_large(db)
    assert state_after_a_kill(durable, history) == history.state(durable.reopen()) == (True, 5)
    assert all(any(path.read_bytes()[:128]) for path in segments(durable.path)), "an unused file"


# --- max_memory -------------------------------------------------------------------------------------


def fill(collection) -> None:
    """Insert until not even a small document fits, without a batch that could be suspended."""
    for size in 50_000, 3000, 100, 0:
        with pytest.raises(MemoryLimitError):
            for n in range(LIMIT):
                collection.put(f"{size} {n}", {"bytes": bytes(size)})


@pytest.fixture
def limited(tmp_path):
    with velocity.open(tmp_path / "data", max_memory=LIMIT) as db:
        create(db)
        yield db


def test_large_batch_meets_the_memory_that_interleaving_writes_took(limited):
    db, history = limited, History("blocks", large_padding=5000)
    other = db.create_collection("other")
    with history.suspended(db) as large:
        history.write_small(db, 4)
        for n in range(30):
            without_waiting(lambda n=n: other.put(str(n), {"bytes": bytes(45_000)}))
    with pytest.raises(MemoryLimitError):
        large.result(DEADLINE)
    assert history.state(db) == (False, 4)
    other.clear()
    history.write_large(db)
    assert history.state(db) == (True, 4)


def test_interleaving_write_gets_the_memory_that_the_batch_frees(limited, pool):
    db, history = limited, History()
    bulk = db.create_collection("bulk")
    bulk.put_many((str(n), {"bytes": bytes(1000)}) for n in range(500))
    ids = list(bulk)
    fill(bulk)
    with suspended(lambda: bulk.delete_many(ids), "plan", steps=7) as large:
        waiting = pool.submit(db["small"].put, "big", document("big", 0, bytes=bytes(200_000)))
        without_waiting(lambda: db["small"].delete("d1"))
    assert large.result(DEADLINE) == len(ids) and waiting.result(DEADLINE) == 1
    assert documents_of(db["small"]).keys() == initial().keys() - {"d1"} | {"big"}
    history.write_large(db)


@pytest.mark.parametrize("phase", ["plan", "publish"])
def test_leases_get_the_headroom_while_a_batch_is_suspended(limited, pool, phase):
    db = limited
    queue, bulk = db.queue("leased", lease=HOUR), db.create_collection("bulk")
    queue.put_many([bytes(20_000)] * 2)
    jobs, lock = [queue.claim(), queue.claim()], db.lock("held", lease=HOUR)
    assert lock.acquire(DEADLINE)
    bulk.put_many((f"empty {n}", {}) for n in range(200))
    fill(bulk)
    with suspended(lambda: bulk.delete_many(f"empty {n}" for n in range(200)), phase, 7) as large:
        rejected = pool.submit(db["small"].put, "big", {"bytes": bytes(100_000)})
        for _ in range(3):
            assert without_waiting(jobs[0].extend) and without_waiting(lock.extend)
        assert without_waiting(jobs[1].retry) and without_waiting(jobs[0].done)
        assert not rejected.done()
    assert large.result(DEADLINE) == 200
    assert isinstance(rejected.exception(DEADLINE), MemoryLimitError)
    lock.release()


@pytest.mark.parametrize("phase", ["blocks", "publish"])
def test_interleaving_write_to_a_full_cache_evicts_after_the_batch(pool, phase):
    with velocity.open(max_memory=LIMIT, evict=True) as db:
        create(db, queue=False)
        history, other = History(phase, large_padding=2000), db.create_collection("other")
        with history.suspended(db) as large:
            writing = pool.submit(
                lambda: [other.put(str(n), {"bytes": bytes(10_000)}) for n in range(300)]
            )
            eventually(lambda: "50" in other)
            assert not writing.done()
        large.result(DEADLINE)
        assert writing.result(DEADLINE) == [1] * 300 and "299" in other
        assert documents_of(db["large"]).keys() <= {f"d{n}" for n in range(5, 160)}
        assert db.stats().memory_usage < LIMIT * 1.1


# --- close ------------------------------------------------------------------------------------------


@pytest.mark.parametrize("sync", [False, True], ids=["", "sync"])
@pytest.mark.parametrize("phase", ["plan", "blocks", "publish", "notes", "prepare"])
def test_close_waits_for_the_suspended_batch(durable, pool, phase, sync):
    db, history = created(durable, sync_writes=sync), History(phase)
    same = db["large"]
    with history.suspended(db) as large:
        history.write_small(db, 3)
        deferred = pool.submit(same.delete, "absent")
        closing = pool.submit(db.close)
        eventually(lambda: any(name == "close_handle" for _, name in active_functions()))
        assert not closing.done()
    large.result(DEADLINE)
    closing.result(DEADLINE)
    assert isinstance(deferred.exception(DEADLINE), DatabaseClosedError | None)
    assert history.state(durable.reopen()) == (True, 3)


# --- corrupt indexes --------------------------------------------------------------------------------

KEYS = 3000
MEETS_CORRUPTION = {
    "put": lambda stored: stored.put("new", {"key": "key 01500 and more"}) == 1,
    "duplicate": lambda stored: raises(
        lambda: stored.put("new", {"key": "key 01500"}), velocity.UniqueError
    ),
    "find": lambda stored: [each.id for each in stored.find({"key": "key 01500"})] == ["1500"],
    "count": lambda stored: stored.count({"key": {"$gte": "key 01500"}}) == KEYS - 1500,
}


def with_stored_index(store):
    """Return a database whose collection "stored" has an index that is only on disk."""
    with store.open() as db:
        stored = db.create_collection("stored")
        stored.create_index("key", unique=True)
        stored.put_many((str(n), {"key": f"key {n:05}"}) for n in range(KEYS))
    return created(store)


def corrupt_runs(store) -> None:
    for run in store.path.glob("*.run"):
        for offset in range(100, run.stat().st_size, 4096):
            flip(run, offset)


@pytest.mark.parametrize("phase", ["index", "publish"])
@pytest.mark.parametrize("loaded", [False, True], ids=["", "primary index loaded"])
@pytest.mark.parametrize("call", MEETS_CORRUPTION)
def test_corrupt_index_is_rebuilt_after_the_suspended_batch(persistent, pool, call, loaded, phase):
    db, history = with_stored_index(persistent), History(phase)
    stored, has_read = db["stored"], threading.Event()
    if loaded:  # a write then meets the corruption only once it has the commit lock
        stored.get_many(["new", *map(str, range(KEYS))])
    with history.suspended(db) as large:
        history.write_small(db, 2)
        corrupt_runs(persistent)
        engine.file_watch(lambda _, path, __, done, ___: done and ".run" in path and has_read.set())
        repairing = pool.submit(MEETS_CORRUPTION[call], stored)
        wait_until_set(has_read)
        history.write_small(db, 2)
        assert not repairing.done()
    large.result(DEADLINE)
    assert repairing.result(DEADLINE)
    assert "indexes were rebuilt" in db.health().checks["recovery"]
    assert history.state(db) == history.state(persistent.reopen()) == (True, 4)


def test_large_batch_meets_a_corrupt_index_after_writes_have_interleaved(persistent):
    db, history = with_stored_index(persistent), History()
    added = {f"new {n}": {"key": f"key {n * 30:05} and more"} for n in range(100)}

    def interleave(_phase):
        if not history.steps:
            corrupt_runs(persistent)
        history.write_small(db)

    with on_suspension(interleave, 31):
        db["stored"].put_many(added.items())
    assert "indexes were rebuilt" in db.health().checks["recovery"]
    assert history.state(db) == (False, history.steps)
    db = persistent.reopen()
    assert history.state(db) == (False, history.steps)
    assert db["stored"].count({"key": {"$gte": "key"}}) == KEYS + len(added)
