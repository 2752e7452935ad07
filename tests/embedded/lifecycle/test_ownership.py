"""One owner per directory: second openers, forks, and directories that cannot be a database."""

import errno
import os
import subprocess
import sys
import threading
import warnings

import pytest

import velocity
from support.processes.children import run_in_fork, spawn
from support.waiting import DEADLINE, join
from velocity import ConfigError, CorruptionError, DatabaseLockedError, StorageError
from velocity._core import engine

pytestmark = pytest.mark.needs("directory")


def test_second_opener_in_another_process_names_the_holder(durable):
    durable.open()
    code = f"import velocity\ntry: velocity.open({str(durable.path)!r})\nexcept velocity.DatabaseLockedError as e: print(e.pid, e)"
    done = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True, timeout=DEADLINE
    )
    assert done.stdout.split()[0] == str(os.getpid())
    assert done.stdout.count(str(os.getpid())) >= 2


def test_close_releases_the_lock(durable):
    durable.open().close()
    velocity.open(durable.path, storage_mode="hybrid").close()


def test_process_exit_releases_the_lock(durable):
    child = spawn("hold", str(durable.path), durable.mode)
    assert child.read_ack() == 1
    with pytest.raises(DatabaseLockedError) as caught:
        durable.open()
    assert caught.value.pid == child.pid
    child.kill()
    assert durable.open().list_collections() == ["held"]


@pytest.mark.slow
@pytest.mark.needs("same_process")
def test_forked_child_cannot_use_the_database(durable):
    db = durable.open()
    users = db.create_collection("users")
    users.insert("a", {"n": 1})
    transaction = db.transaction()
    calls = {
        "put": lambda: users.put("a", {"n": 2}),
        "delete": lambda: users.delete("a"),
        "batch": lambda: db.batch([velocity.BatchOperation("delete", "users", id="a")]),
        "get": lambda: users.get("a"),
        "flush": lambda: db.flush(),
        "compact": lambda: db.compact(),
        "create": lambda: db.create_collection("more"),
        "transaction": lambda: db.transaction(),
        "empty commit": transaction.commit,
        "with": lambda: db.__enter__(),
    }
    for name, call in calls.items():
        assert run_in_fork(call) == "DatabaseLockedError", name
    assert run_in_fork(db.close) == ""  # leaves the parent's database as it is
    assert run_in_fork(lambda: velocity.open(durable.path)) == "DatabaseLockedError"
    assert users.put("a", {"n": 3}) == 2
    assert durable.reopen()["users"]["a"].fields == {"n": 3}


def test_forked_child_cannot_use_an_in_memory_database():
    with velocity.open() as db:
        users = db.create_collection("users")
        users.insert("a", {"n": 1})
        assert run_in_fork(lambda: users.put("a", {"n": 2})) == "DatabaseLockedError"
        assert users["a"].version == 1


def test_data_dir_that_is_a_file(tmp_path, durable_mode):
    path = tmp_path / "file"
    path.write_text("precious")
    with pytest.raises((StorageError, ConfigError), match="(?i)not a directory"):
        velocity.open(path, storage_mode=durable_mode)
    assert path.read_text() == "precious"


def test_data_dir_below_a_file(tmp_path, durable_mode):
    (tmp_path / "file").write_text("precious")
    with pytest.raises((StorageError, ConfigError), match="(?i)not a directory"):
        velocity.open(tmp_path / "file" / "data", storage_mode=durable_mode)


@pytest.mark.other_user
def test_data_dir_without_permission(tmp_path, durable_mode):
    locked = tmp_path / "locked"
    locked.mkdir()
    locked.chmod(0o555)

    def attempt():
        become_nobody()
        try:
            velocity.open(locked / "data", storage_mode=durable_mode)
        except StorageError as error:
            assert error.errno in (errno.EACCES, errno.EPERM), error.errno
            assert "locked" in str(error)
            raise

    assert run_in_fork(attempt) == "StorageError"


@pytest.mark.other_user
def test_verify_without_permission(persistent):
    persistent.path.mkdir(0o755)
    persistent.open().create_collection("users")
    persistent.close()
    (persistent.path / "MANIFEST").chmod(0)

    def attempt():
        become_nobody()
        try:
            velocity.verify(persistent.path)
        except StorageError as error:
            assert error.errno == errno.EACCES
            assert "MANIFEST" in str(error)
            raise

    assert run_in_fork(attempt) == "StorageError"
    (persistent.path / "MANIFEST").chmod(0o600)


def become_nobody():
    """Drop root privileges, which bypass permission checks. Call this only in a fork."""
    if os.getuid() == 0:
        os.setgid(65534)
        os.setuid(65534)


def test_unrelated_directory_is_rejected_and_left_unchanged(tmp_path, durable_mode):
    (tmp_path / "d").mkdir()
    (tmp_path / "d" / "thesis.txt").write_text("precious")
    with pytest.raises((StorageError, ConfigError, CorruptionError), match=str(tmp_path / "d")):
        velocity.open(tmp_path / "d", storage_mode=durable_mode)
    assert [path.name for path in (tmp_path / "d").iterdir()] == ["thesis.txt"]


@pytest.mark.other_user
def test_unlistable_directory_reports_permission_denied(tmp_path, durable_mode):
    (tmp_path / "d").mkdir(mode=0o300)

    def attempt():
        become_nobody()
        try:
            velocity.open(tmp_path / "d", storage_mode=durable_mode)
        except StorageError as error:
            assert error.errno == errno.EACCES
            assert "open the directory: Permission denied. Check the file's owner" in str(error)
            raise

    assert run_in_fork(attempt) == "StorageError"


def test_an_empty_directory_becomes_a_database(tmp_path, durable_mode):
    (tmp_path / "d").mkdir()
    with velocity.open(tmp_path / "d", storage_mode=durable_mode) as db:
        assert db.list_collections() == []


def test_segments_without_a_manifest_are_not_treated_as_a_new_database(persistent):
    persistent.open().create_collection("users").insert("a", {})
    persistent.close()
    (persistent.path / "MANIFEST").unlink()
    with pytest.raises((CorruptionError, StorageError), match="MANIFEST"):
        persistent.open()
    assert list(persistent.path.glob("*.seg"))


@pytest.mark.parametrize("place", [0, 9, 17, 30, -1])
def test_corrupt_manifest_is_rejected(place, durable):
    durable.open().create_collection("users").insert("a", {"n": 1})
    durable.close()
    manifest = durable.path / "MANIFEST"
    data = bytearray(manifest.read_bytes())
    data[place] ^= 0x10
    manifest.write_bytes(data)
    with pytest.raises(CorruptionError, match="MANIFEST") as caught:
        durable.open()
    assert caught.value.path.endswith("MANIFEST")
    assert isinstance(caught.value.offset, int)
    assert not velocity.verify(str(durable.path)).ok
    assert manifest.read_bytes() == data
    durable.verified = False


@pytest.mark.parametrize("size", [0, 7, 23, 40])
def test_truncated_manifest_is_rejected(size, persistent):
    persistent.open().create_collection("users")
    persistent.close()
    os.truncate(persistent.path / "MANIFEST", size)
    with pytest.raises(CorruptionError, match="MANIFEST"):
        persistent.open()
    persistent.verified = False


def test_newer_format_is_rejected_with_its_version(persistent):
    persistent.open()
    persistent.close()
    manifest = persistent.path / "MANIFEST"
    data = bytearray(manifest.read_bytes())
    data[8] = 99
    manifest.write_bytes(data)
    with pytest.raises(CorruptionError, match="version"):
        persistent.open()
    persistent.verified = False


def test_verify_of_a_missing_directory_raises(tmp_path):
    with pytest.raises((StorageError, CorruptionError, ConfigError), match="nowhere"):
        velocity.verify(str(tmp_path / "nowhere"))


def test_import_prints_no_output_or_warnings():
    done = subprocess.run(
        [sys.executable, "-W", "error", "-c", "import velocity, velocity.aio"],
        capture_output=True,
        check=False,
        timeout=DEADLINE,
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, b"", b"")


def test_open_and_close_emit_no_warnings(store):
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        store.open().create_collection("users").insert("a", {})
        store.close()


def test_verify_passes_during_writes(durable):
    users = durable.open().create_collection("users")
    users.put_many((f"u{n}", {"n": n}) for n in range(100))
    durable.flush()
    stop = threading.Event()

    def write():
        while not stop.is_set():
            users.put_many((f"u{n}", {"n": n, "text": "x" * 100}) for n in range(10))
            durable.flush()

    writer = threading.Thread(target=write)
    writer.start()
    try:
        for _ in range(20):
            report = velocity.verify(durable.path)
            assert report.ok and report.records >= 100, report
    finally:
        stop.set()
        join(writer)


def test_verify_detects_corruption_in_an_open_database(durable):
    users = durable.open().create_collection("users")
    users.put("a", {"text": "x" * 5000})
    durable.flush()
    [segment] = durable.path.glob("*.seg")
    whole = segment.read_bytes()
    at = whole.index(b"x" * 5000)
    write_at(segment, at, b"y")
    assert str(segment) in str(velocity.verify(durable.path).errors)
    write_at(segment, at, b"x")


def write_at(path, at, data):
    with open(path, "r+b") as file:
        file.seek(at)
        file.write(data)


def test_verify_reports_a_missing_manifest(persistent):
    persistent.open().create_collection("users").put("a", {})
    persistent.close()
    manifest = persistent.path / "MANIFEST"
    kept = manifest.rename(persistent.path.parent / "kept")
    report = velocity.verify(persistent.path)
    assert not report.ok and str(manifest) in report.errors[0]
    kept.rename(manifest)


def test_lost_and_found_and_dotfiles_are_ignored(tmp_path, durable_mode):
    (tmp_path / "d" / "lost+found").mkdir(parents=True)
    (tmp_path / "d" / ".gitkeep").touch()
    velocity.open(tmp_path / "d", storage_mode=durable_mode).close()
    assert {"lost+found", ".gitkeep"} < {path.name for path in (tmp_path / "d").iterdir()}


def test_concurrent_close_waits_for_the_first(durable):
    """When the second close() returns, the directory is unlocked."""
    outcomes = []

    def close_and_open(db):
        db.close()
        try:
            velocity.open(durable.path, storage_mode=durable.mode).close()
        except DatabaseLockedError as error:
            outcomes.append(error)

    for _ in range(10):
        db = durable.open()
        db.create_collection("users", if_not_exists=True).put("a", {})
        others = []

        def watch(point, path, to, done, error, db=db, others=others):
            if point == "sync" and not done and not others:
                others.append(threading.Thread(target=close_and_open, args=(db,)))
                others[0].start()

        engine.file_watch(watch)
        try:
            db.close()
        finally:
            engine.file_watch(None)
        join(others[0])
    assert not outcomes


def test_import_in_a_subinterpreter_is_rejected():
    """The core holds objects of one interpreter. In another, regex queries would hang."""
    program = """if 1:
        from concurrent import interpreters
        inside = "try:\\n import velocity\\nexcept ImportError as error:\\n print(error, flush=True)"
        interpreters.create().exec(inside)
    """
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, timeout=DEADLINE
    )
    assert "interpreter" in done.stdout, done
