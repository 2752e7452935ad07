"""A backup is a consistent snapshot of a database, and a restore recovers all of it."""

import os
import sqlite3
import subprocess
import sys
from contextlib import closing, nullcontext

import pytest

import velocity
from support.backends import DURABLE, MODES
from velocity import BackupError, CorruptionError, FieldType, Schema, StorageError
from velocity._core import engine
from velocity.py.rpc.backups import BackupStream


@pytest.fixture(params=MODES)
def db(request, tmp_path):
    directory = None if request.param == "memory-only" else tmp_path / "data"
    with velocity.open(directory, storage_mode=request.param) as db:
        yield db


def everything(db):
    """Return all observable state of a database."""
    return {
        name: (
            db[name].consistency,
            db[name].schema,
            [(i.name, i.fields, i.unique, i.where, i.entries) for i in db[name].indexes],
            [
                (d.id, d.version, d.created, d.modified, d.expires, d.fields)
                for d in db[name].scan()
            ],
        )
        for name in db
    }


def restored(backups, path):
    velocity.restore(backups, path)
    with velocity.open(path, create=False) as db:
        return everything(db)


def fill(db):
    schema = Schema("users").add_field("email", FieldType.STRING, unique=True)
    users = db.create_collection("users", schema, consistency="strong")
    users.put_many((f"u{n:04}", {"email": f"{n}@x", "tags": ["ä", n]}) for n in range(3000))
    users.create_index(["tags", "-email"], where={"email": {"$gt": "5"}}, name="mine")
    for _ in range(300):
        users.update("u0001", {"$inc": {"n": 1}})
    users.put("session", {"a": {"b": {"c": None}}}, ttl=3600)
    users.delete("u0002")
    db.create_collection("große", consistency="eventual").put("x" * 1024, {"data": bytes(3 << 20)})
    db.create_collection("empty")


def test_restore_recovers_all_state(db, tmp_path):
    fill(db)
    report = db.backup(tmp_path / "a.vdb")
    assert (report.documents, report.changes, report.full) == (3001, 3001, True)
    assert report.size == os.path.getsize(tmp_path / "a.vdb")
    assert velocity.verify(tmp_path / "a.vdb") == velocity.VerifyReport(True, 3001, [])
    assert restored(tmp_path / "a.vdb", tmp_path / "new") == everything(db)


def test_document_changed_before_the_scan_reaches_it_is_written_once(db, tmp_path):
    db.create_collection("first")
    users = db.create_collection("users")
    users.put_many((f"u{n}", {"n": 0}) for n in range(1000))

    def progress(documents):
        if not documents:  # the backup has just started
            users.put_many((f"u{n}", {"n": 1}) for n in range(1100))
            users.delete_many(f"u{n}" for n in range(200))

    report = db.backup(tmp_path / "backup", progress=progress)
    assert (report.documents, report.changes) == (900, 900)
    assert restored(tmp_path / "backup", tmp_path / "new") == everything(db)


def test_restored_database_is_writable_and_has_a_new_identity(db, tmp_path):
    fill(db)
    db.backup(tmp_path / "a.vdb")
    velocity.restore(tmp_path / "a.vdb", tmp_path / "new")
    with velocity.open(tmp_path / "new") as new:
        with pytest.raises(velocity.UniqueError):
            new["users"].put("another", {"email": "7@x"})
        before = new["users"]["u0001"]
        assert new["users"].update("u0001", {"new": 1}) == before.version + 1
        assert new["users"]["u0001"].modified > before.modified
        with pytest.raises(BackupError, match="another database"):
            new.backup(tmp_path / "b.vdb", since=tmp_path / "a.vdb")
    assert velocity.verify(tmp_path / "new").ok
    assert not (tmp_path / "b.vdb").exists()


def test_incremental_backup_contains_only_changes(tmp_path):
    with velocity.open(tmp_path / "data") as db:
        fill(db)
        full = db.backup(tmp_path / "mon")
        users = db["users"]
        users.update("u0005", {"more": True})
        users.delete_many(["u0010", "u0011"])
        db.create_collection("new").put("first", {"n": 1})
        tuesday = db.backup(tmp_path / "tue", since=tmp_path / "mon")
        assert (tuesday.full, tuesday.changes) == (False, 4)
        assert tuesday.size < full.size / 100
        on_tuesday = everything(db)
        users.delete("u0005")
        db.backup(tmp_path / "wed", since=tmp_path / "tue")
        assert restored([tmp_path / "mon", tmp_path / "tue"], tmp_path / "1") == on_tuesday
        days = [tmp_path / day for day in ("mon", "tue", "wed")]
        assert restored(days, tmp_path / "2") == everything(db)
    for wrong, message in (
        (days[1:], "is an incremental backup. List the backups in order"),
        (days[::2], "is not an incremental backup of"),
    ):
        with pytest.raises(BackupError, match=message):
            velocity.restore(wrong, tmp_path / "3")
    assert not (tmp_path / "3").exists()


@pytest.mark.parametrize("mode", DURABLE)
def test_incremental_backup_after_compaction_scans_all_documents(tmp_path, mode):
    engine.segment_size_set(1 << 16)
    try:
        with velocity.open(tmp_path / "data", storage_mode=mode) as db:
            fill(db)
            full = db.backup(tmp_path / "mon")
        with velocity.open(tmp_path / "data", storage_mode=mode) as db:
            for n in range(20):
                db["users"].put_many((f"u{i:04}", {"email": f"{i}@{n}"}) for i in range(500, 900))
            db["users"].delete_many(["u0001", "u0500"])
            db.drop_collection("große")
            db.create_collection("große").put("again", {"n": 1})
            db.compact()
            report = db.backup(tmp_path / "tue", since=tmp_path / "mon")
            assert not report.full and 400 <= report.changes <= 500
            assert report.size < full.size / 10
            assert velocity.verify(tmp_path / "tue").ok
            assert restored([tmp_path / "mon", tmp_path / "tue"], tmp_path / "1") == everything(db)
            db["users"].put("u0001", {"email": "back"})
            db["users"].delete("u0002")
            db.compact()
            db.backup(tmp_path / "wed", since=tmp_path / "tue")
            days = [tmp_path / day for day in ("mon", "tue", "wed")]
            assert restored(days, tmp_path / "2") == everything(db)
    finally:
        engine.segment_size_set(0)


def test_incremental_backup_of_in_memory_database_is_full(tmp_path):
    with velocity.open() as db:
        fill(db)
        db.backup(tmp_path / "mon")
        db["users"].delete("u0001")
        assert db.backup(tmp_path / "tue", since=tmp_path / "mon").full
        for files in (["mon", "tue"], ["tue"]):
            new = tmp_path / f"new{len(files)}"
            assert restored([tmp_path / file for file in files], new) == everything(db)


def test_existing_file_is_replaced_only_by_a_complete_backup(db, tmp_path):
    fill(db)
    file = tmp_path / "a.vdb"
    db.backup(file)
    before = file.read_bytes()

    def stop(count):
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        db.backup(file, progress=stop)
    with pytest.raises(BackupError, match="cannot overwrite its base backup"):
        db.backup(file, since=file)
    assert file.read_bytes() == before
    db.backup(file)
    assert file.read_bytes() != before
    assert sorted(p.name for p in tmp_path.iterdir() if p.is_file()) == ["a.vdb"]


@pytest.mark.parametrize("db", DURABLE, indirect=True)
def test_rotating_names_replace_only_the_backups_of_another_chain(db, tmp_path):
    users = db.create_collection("users")
    week = [tmp_path / day for day in ("sunday", "monday", "tuesday", "wednesday")]
    (tmp_path / "notes").write_text("unrelated")
    os.mkfifo(tmp_path / "pipe")
    for number in range(2):
        for file, since in zip(week, [None, *week]):
            users.put(file.name, {"week": number})
            assert db.backup(file, since=since).full == (since is None)
        for file in week:
            with pytest.raises(BackupError, match="an earlier one of that chain"):
                db.backup(file, since=week[-1])
        assert restored(week, tmp_path / f"new{number}") == everything(db)


@pytest.mark.parametrize("db", ["persistent"], indirect=True)
@pytest.mark.parametrize("setup", ["", "CREATE TABLE a(x)", "PRAGMA journal_mode=WAL"])
def test_an_sqlite_database_among_the_backups_keeps_its_locks(db, tmp_path, setup):
    app, first, second, third = (tmp_path / name for name in ("app", "a", "b", "c"))
    write = "import sqlite3; sqlite3.connect('app', timeout=0).execute('BEGIN IMMEDIATE')"
    with closing(sqlite3.connect(app)) as connection:
        connection.executescript(f"{setup}; BEGIN IMMEDIATE; CREATE TABLE b(x)")
        for file, since in (third, None), (first, None), (second, first), (third, second):
            db.backup(file, since=since)
        with pytest.raises(BackupError, match="is not a backup"):
            db.backup(app)
        other = subprocess.run(
            [sys.executable, "-c", write], cwd=tmp_path, capture_output=True, timeout=60
        )
        assert b"database is locked" in other.stderr


def test_a_link_in_place_of_the_temporary_file_is_not_followed(db, tmp_path):
    (notes := tmp_path / "notes.txt").write_text("unrelated")
    (tmp_path / "a.vdb.partial").symlink_to(notes)
    with pytest.raises(BackupError, match="is a symbolic link"):
        db.backup(tmp_path / "a.vdb")
    assert notes.read_text() == "unrelated"


def test_restore_requires_an_empty_directory(db, tmp_path):
    fill(db)
    db.backup(tmp_path / "a.vdb")
    (tmp_path / "empty").mkdir()
    assert restored(tmp_path / "a.vdb", tmp_path / "empty") == everything(db)
    (tmp_path / "full").mkdir()
    (tmp_path / "full" / "mine.txt").write_text("x")
    for name in ("empty", "full"):
        there = sorted(os.listdir(tmp_path / name))
        with pytest.raises(BackupError, match="is not empty"):
            velocity.restore(tmp_path / "a.vdb", tmp_path / name)
        assert sorted(os.listdir(tmp_path / name)) == there


def test_invalid_backup_files_and_paths_are_rejected(db, tmp_path):
    db.create_collection("a")
    (tmp_path / "text").write_text("nothing of ours")
    with pytest.raises(CorruptionError, match="not a VelocityDB backup"):
        velocity.restore(tmp_path / "text", tmp_path / "new")
    with pytest.raises(CorruptionError, match="not a VelocityDB backup"):
        db.backup(tmp_path / "a.vdb", since=tmp_path / "text")
    with pytest.raises(StorageError, match="No such file"):
        velocity.restore(tmp_path / "absent", tmp_path / "new")
    with pytest.raises(StorageError, match="No such file"):
        db.backup(tmp_path / "absent" / "a.vdb")
    with pytest.raises(BackupError, match="is a directory"):
        db.backup(tmp_path)
    with pytest.raises(BackupError, match="must contain at least one file"):
        velocity.restore([], tmp_path / "new")
    assert not velocity.verify(tmp_path / "text").ok
    assert not (tmp_path / "new").exists()


def test_read_only_handle_can_make_a_backup(tmp_path):
    with velocity.open(tmp_path / "data") as db:
        fill(db)
        wanted = everything(db)
    with velocity.open(tmp_path / "data", read_only=True) as db:
        db.backup(tmp_path / "a.vdb")
    assert restored(tmp_path / "a.vdb", tmp_path / "new") == wanted


def test_backup_does_not_replace_a_fifo(tmp_path):
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    with velocity.open() as db, pytest.raises(velocity.BackupError, match="pipe"):
        db.backup(pipe)
    assert pipe.is_fifo()


def test_backup_stream_can_be_closed_twice():
    """The client's connection ends while the server is closing."""
    with velocity.open() as db:
        stream = BackupStream(nullcontext(db._backend.engine), None)
        stream.close()
        stream.close()
