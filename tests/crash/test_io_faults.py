"""Failed system calls.

The call raises StorageError, the write is not applied, health() reports it, reads continue, and the
database can be reopened.
"""

import errno
import resource
from contextlib import contextmanager

import pytest

import velocity
from support.faults import fault
from support.store import contents
from support.waiting import eventually
from velocity import BatchOperation, StorageError

BEFORE = {f"u{n}": (1, {"n": n}) for n in range(50)}


@pytest.fixture
def filled(durable):
    db = durable.open()
    users = db.create_collection("users")
    users.put_many((f"u{n}", {"n": n}) for n in range(50))
    db.flush()
    return db


def write_until_it_fails(users, size=1_000_000, most=1500):
    """Insert large documents until StorageError. Return (accepted ids, the error)."""
    written = []
    for n in range(most):
        try:
            users.insert(f"big{n}", {"n": n, "data": bytes(size)})
        except StorageError as error:
            return written, error
        written.append(f"big{n}")
    pytest.fail("the fault never fired")
    return written, None


def test_full_disk_rejects_writes_until_it_has_free_blocks(filled, durable):
    """ENOSPC rejects the entire write. The database recovers once space is available."""
    users = filled["users"]
    with fault("allocate", errno.ENOSPC):
        written, error = write_until_it_fails(users)
        assert error.errno == errno.ENOSPC
        assert isinstance(error, OSError)
        assert str(durable.path) in str(error)
        failed = f"big{len(written)}"
        assert failed not in users
        assert len(users) == 50 + len(written)
        assert not filled.health().ok
        assert any("space" in text.lower() for text in filled.health().checks.values())
        with pytest.raises(StorageError):
            filled.batch(
                [
                    BatchOperation("put", "users", id=f"u{n}", fields={"data": bytes(1_000_000)})
                    for n in range(50)
                ]
            )
        assert {id: doc for id, doc in contents(users).items() if id in BEFORE} == BEFORE
    assert users.insert(failed, {"data": bytes(1_000_000)}) == 1
    assert eventually(lambda: filled.health().ok)
    reopened = durable.reopen()["users"]
    assert set(reopened) == {*BEFORE, *written, failed}


def test_transient_enospc_is_retried(filled, durable):
    users = filled["users"]
    with fault("allocate", errno.ENOSPC, once=True):
        for n in range(20):  # the affected write waits for compaction and retries
            assert users.insert(f"big{n}", {"data": bytes(1_000_000)}) == 1
    assert len(durable.reopen()["users"]) == 70


@pytest.mark.parametrize(
    "point", ["open", "allocate", "rename", "write", "sync", "sync_directory", "map"]
)
@pytest.mark.parametrize("after", [0, 1, 3])
def test_failed_compaction_loses_nothing(point, after, durable):
    db = durable.open()
    users = db.create_collection("users")
    for turn in range(20):
        users.put_many(
            (f"u{n}", {"n": n, "data": bytes(500)}) for n in range(50 if turn % 2 else 30)
        )
    users.delete_many(f"u{n}" for n in range(40, 50))
    expected = contents(users)
    db.flush()
    with fault(point, errno.EIO, after=after):
        try:
            db.compact()
            failed = False
        except StorageError as error:
            failed = True
            assert error.errno == errno.EIO
        assert contents(users) == expected
    if not failed or db.health().ok:
        users.put("u0", {"n": "after"})
        expected["u0"] = (expected["u0"][0] + 1, {"n": "after"})
        db.compact()
        assert contents(users) == expected
    try:
        durable.close()
    except StorageError:
        assert failed or point == "sync"
        durable.close()
    assert contents(durable.open()["users"]) == expected


@pytest.mark.parametrize("point", ["open", "write", "sync"])
def test_failed_create_collection_leaves_the_database_intact(point, filled, durable):
    with fault(point, errno.EIO):
        with pytest.raises(StorageError):
            filled.create_collection("more")
        assert contents(filled["users"]) == BEFORE
    try:
        durable.close()
    except StorageError:
        durable.close()
    db = durable.open()
    assert set(db.list_collections()) <= {"users", "more"}
    assert contents(db["users"]) == BEFORE
    db.create_collection("more", if_not_exists=True).insert("a", {})


@pytest.mark.parametrize("point", ["open", "write", "sync"])
def test_failed_rename_collection_is_atomic(point, filled, durable):
    with fault(point, errno.EIO), pytest.raises(StorageError):
        filled.rename_collection("users", "people")
    assert filled.list_collections() == ["users"] and contents(filled["users"]) == BEFORE
    try:
        durable.close()
    except StorageError:
        durable.close()
    db = durable.open()
    [name] = db.list_collections()
    assert contents(db[name]) == BEFORE


@pytest.mark.parametrize("point", ["open", "write", "sync"])
def test_failed_drop_collection_is_atomic(point, filled, durable):
    with fault(point, errno.EIO), pytest.raises(StorageError):
        filled.drop_collection("users")
    try:
        durable.close()
    except StorageError:
        durable.close()
    db = durable.open()
    if "users" in db.list_collections():
        assert contents(db["users"]) == BEFORE


@pytest.mark.parametrize(
    "point", ["open", "read", "write", "allocate", "rename", "sync", "sync_directory", "map"]
)
@pytest.mark.parametrize("after", [0, 1, 2, 4])
def test_failed_open_can_be_retried(point, after, filled, durable):
    durable.close()
    with fault(point, errno.EIO, after=after):
        try:
            durable.open().close()
        except StorageError as error:
            assert error.errno == errno.EIO
    durable._open.clear()
    db = durable.open()
    assert contents(db["users"]) == BEFORE
    assert db["users"].put("u0", {}) == 2


@pytest.mark.parametrize("point", ["open", "write", "rename", "sync", "sync_directory", "truncate"])
def test_failed_close_releases_the_lock(point, filled, durable):
    """The error is raised once, the lock is released, and flushed data is intact."""
    filled["users"].put("u0", {"n": 0})
    filled.flush()
    with fault(point, errno.EIO):
        try:
            filled.close()
        except StorageError as error:
            assert error.errno == errno.EIO
    filled.close()
    durable._open.clear()
    assert contents(durable.open()["users"]) == BEFORE | {"u0": (2, {"n": 0})}


@pytest.mark.parametrize("short", [False, True])
def test_creation_can_be_retried_after_a_failed_or_short_write(short, tmp_path, durable_mode):
    with fault("write", errno.ENOSPC, short=short), pytest.raises(StorageError) as caught:
        velocity.open(tmp_path / "d", storage_mode=durable_mode)
    assert caught.value.errno == errno.ENOSPC
    with velocity.open(tmp_path / "d", storage_mode=durable_mode) as db:
        db.create_collection("users").insert("a", {})


def test_failed_cold_read_raises_and_can_be_retried(tmp_path):
    from support.store import Store

    store = Store("persistent", tmp_path / "data")
    users = store.open().create_collection("users")
    users.put_many((f"u{n}", {"n": n, "data": bytes(1000)}) for n in range(5000))
    db = store.reopen()
    users = db["users"]
    with fault("read", errno.EIO):
        failures = 0
        for n in range(0, 5000, 50):
            try:
                assert users[f"u{n}"]["n"] == n
            except StorageError as error:
                assert error.errno == errno.EIO
                failures += 1
        assert failures > 0
        with pytest.raises(StorageError):
            users.get_many(f"u{n}" for n in range(5000))
    assert [doc["n"] for doc in users.get_many(f"u{n}" for n in range(5000))] == list(range(5000))
    assert users.put("u0", {"n": 0}) == 2
    store.finish()


@pytest.mark.parametrize(
    "point, error", [("rename", errno.ENOSPC), ("open", errno.ENOSPC), ("open", errno.EMFILE)]
)
def test_failed_manifest_update_is_retried_by_the_next_flush(point, error, durable):
    """The segment is on disk, but storing the manifest fails for lack of space or descriptors.

    The error is reported, and the next flush succeeds.
    """
    db = durable.open(flush_interval=3600.0)
    users = db.create_collection("users")
    users.put("u1", {"n": 1})
    with fault(point, error):
        with pytest.raises(StorageError) as caught:
            db.flush()
        assert caught.value.errno == error
        assert not db.health().ok
        assert users.put("u1", {"n": 2}) == 2
    db.flush()
    assert db.health().ok
    assert contents(durable.reopen(db)["users"]) == {"u1": (2, {"n": 2})}


@contextmanager
def no_descriptors():
    """Prevent this process from opening more files."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_writes_continue_after_emfile_during_directory_sync(durable):
    """No sync was attempted, so a retry is safe and writes continue."""
    db = durable.open(flush_interval=3600.0)
    users = db.create_collection("users")
    users.put("u1", {"n": 1})
    with no_descriptors():
        with pytest.raises(StorageError) as caught:
            db.flush()
        assert caught.value.errno == errno.EMFILE
        assert users.put("u1", {"n": 2}) == 2
        assert "open files" in db.health().checks["disk"]
    db.flush()
    assert db.health().ok
    assert contents(durable.reopen(db)["users"]) == {"u1": (2, {"n": 2})}


@pytest.mark.parametrize("error", [errno.ENODEV, errno.EINVAL], ids=errno.errorcode.get)
def test_a_file_system_without_shared_mappings(tmp_path, error):
    with (
        fault("map", error),
        pytest.raises(StorageError, match="with shared mappings, such as a local disk") as refused,
        velocity.open(tmp_path / "data") as db,
    ):
        db.create_collection("users").put("a", {})
    assert refused.value.errno == error
    with velocity.open(tmp_path / "data") as db:
        assert contents(db.create_collection("users", if_not_exists=True)) == {}
