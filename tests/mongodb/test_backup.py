"""Backups of a MongoDB database: complete, consistent and atomic."""

import random
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import datetime, timedelta, timezone

import pytest
from pymongo.errors import OperationFailure

import velocity
from support.mongodb import TIMEOUT, new_database, new_servers
from support.waiting import DEADLINE, eventually
from velocity.py.mongodb.maintenance import backup, replay

ACCOUNTS = 20


def state(db):
    """Everything that a backup must preserve."""
    return {
        name: (
            db[name].schema,
            db[name].consistency,
            db[name].shard,
            [(each.name, each.fields, each.unique, each.where) for each in db[name].indexes],
            [(each.id, each.version, each._times, repr(each.fields)) for each in db[name].scan()],
        )
        for name in db.list_collections()
    }


@contextmanager
def restored(*files):
    directory = files[-1].with_suffix(".restored")
    velocity.restore(files, directory)
    with velocity.open(directory, create=False) as db:
        yield db


def test_a_backup_keeps_definitions_versions_and_times(db, tmp_path):
    schema = {"fields": {"email": {"type": "string", "unique": True}}}
    users = db.create_collection("users", schema, consistency="strong")
    users.put_many((f"u{n}", {"email": str(n)}) for n in range(20))
    users.update("u1", {"email": "new"}, ttl=3600)
    odd = db.create_collection("odd", shard=False)
    odd.create_index("a", where={"b": 1})
    when = datetime(2024, 1, 2, 3, 4, 5, 678901, timezone(timedelta(hours=2)))
    odd.put("é", {"~x": {"a.b": [when, b"\0", -0.0, 2**53 + 1]}, "_v": None})
    odd.put("expired", {}, ttl=0.001)
    eventually(lambda: "expired" not in odd)
    counts = []
    report = db.backup(tmp_path / "full.vdb", progress=counts.append)
    assert (report.documents, report.full) == (21, True)
    assert counts == sorted(counts) and counts[-1] >= 21
    assert [path.name for path in tmp_path.iterdir()] == ["full.vdb"]
    with restored(tmp_path / "full.vdb") as copy:
        assert state(copy) == state(db)
        assert (copy["users"].shard, copy["odd"].shard) == (True, False)
        with pytest.raises(velocity.UniqueError):
            copy["users"].put("other", {"email": "new"})


def test_since_chains_full_backups_of_one_database(db, tmp_path):
    files = [tmp_path / f"{n}.vdb" for n in range(3)]
    assert db.backup(files[0]).documents == 0
    users = db.create_collection("users", shard=False)
    users.put_many([("a", {}), ("b", {})])
    assert db.backup(files[1], since=files[0]).full
    users.delete("a")
    assert db.backup(files[2], since=files[1]).full
    with restored(*files) as copy:
        assert state(copy) == state(db)
    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as foreign:
        with pytest.raises(velocity.BackupError, match="another database"):
            foreign.backup(tmp_path / "foreign.vdb", since=files[2])


def test_an_interrupted_backup_leaves_the_earlier_file(db, url, tmp_path):
    file = tmp_path / "full.vdb"
    db.backup(file)
    earlier = file.read_bytes()
    db.create_collection("users", shard=False).put("a", {})
    with pytest.raises(ZeroDivisionError):
        db.backup(file, progress=lambda count: 1 / (count - 1))
    assert list(tmp_path.iterdir()) == [file]
    program = (
        f"import os, sys, velocity; velocity.connect(sys.argv[1], timeout={TIMEOUT})"
        ".backup(sys.argv[2], progress=lambda count: count and os._exit(9))"
    )
    killed = subprocess.run([sys.executable, "-c", program, url, file], timeout=DEADLINE)
    assert killed.returncode == 9 and file.read_bytes() == earlier
    assert db.backup(file).documents == 1
    assert list(tmp_path.iterdir()) == [file]


def create_accounts(db):
    for name in ("left", "right"):
        db.create_collection(name).put_many((f"a{n}", {"n": 0}) for n in range(ACCOUNTS))


def transfer(db):
    amount = random.randint(1, 1000)
    with suppress(velocity.ConflictError), db.transaction() as transaction:
        transaction.get("left", "absent")
        for name, change in (("left", amount), ("right", -amount)):
            id = f"a{random.randrange(ACCOUNTS)}"
            transaction.put(name, id, {"n": transaction.get(name, id)["n"] + change})


@contextmanager
def busy_writers(db):
    done = threading.Event()

    def write():
        while not done.is_set():
            transfer(db)

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write) for _ in range(2)]
        try:
            yield
        finally:
            done.set()
        for writer in writers:
            writer.result(DEADLINE)


def assert_balanced(db):
    left, right = ([each["n"] for each in db[name].scan()] for name in ("left", "right"))
    assert len(left) == len(right) == ACCOUNTS
    assert sum(left) == -sum(right) != 0


def test_transactions_are_complete_beside_busy_writers(db, other, tmp_path, monkeypatch):
    create_accounts(db)
    transfer(db)
    monkeypatch.setattr(backup, "BATCH", 10)
    with busy_writers(other):
        db.backup(tmp_path / "full.vdb", progress=lambda _: transfer(db))
    with restored(tmp_path / "full.vdb") as copy:
        assert_balanced(copy)


@pytest.mark.slow
def test_a_backup_follows_collections_that_are_dropped_and_created(db, tmp_path):
    create_accounts(db)

    def change(count):
        if count == 0:
            db.drop_collection("right")
            db.create_collection("right", consistency="quorum").put("new", {"n": 1})
            db["left"].create_index("n")
            db["left"].delete("a1")

    db.backup(tmp_path / "full.vdb", progress=change)
    with restored(tmp_path / "full.vdb") as copy:
        assert state(copy) == state(db)


@pytest.mark.slow
@pytest.mark.parametrize("is_sharded", [True, False])
def test_a_backup_outlasts_the_snapshot_window(is_sharded, tmp_path, monkeypatch):
    monkeypatch.setattr(backup, "BATCH", 10)
    with new_servers("minSnapshotHistoryWindowInSeconds=1") as servers:
        host = (
            servers.sharded_cluster() if is_sharded else f"127.0.0.1:{servers.replica_set('r')[0]}"
        )
        with velocity.connect(f"mongodb://{host}/shop", timeout=TIMEOUT) as db:
            create_accounts(db)
            marks = db.create_collection("marks")
            stored = db._backend.connection.database
            name = db._backend.definitions.named("left").stored_name

            def is_lost(time):
                try:
                    stored.command(
                        "find", name, readConcern={"level": "snapshot", "atClusterTime": time}
                    )
                except OperationFailure as error:
                    return error.code == 239
                return False

            def outlast(count):
                if count == 10:
                    time = stored.command("dbStats")["operationTime"]
                    eventually(lambda: is_lost(time), every=0.1)
                    marks.put("late", {})
                transfer(db)

            with busy_writers(db):
                db.backup(tmp_path / "full.vdb", progress=outlast)
    with restored(tmp_path / "full.vdb") as copy:
        assert_balanced(copy)
        assert "late" in copy["marks"]


@pytest.mark.slow
def test_a_replay_completes_a_transaction_that_one_shard_logs_late():
    with new_servers("enableTestCommands=1") as servers, ThreadPoolExecutor() as pool:
        url = f"mongodb://{servers.sharded_cluster()}/shop"
        config, shard = servers.shards.values()
        with (
            velocity.connect(url, timeout=TIMEOUT) as db,
            servers.client(config) as early,
            servers.client(shard) as late,
        ):
            users = db.create_collection("users")
            connection, name = db._backend.connection, users._source.definition.stored_name
            start = connection.database.command("dbStats")["operationTime"]
            late.admin.command("configureFailPoint", "hangBeforeCommitingTxn", mode="alwaysOn")
            try:
                batch = pool.submit(users.put_many, [(f"u{n}", {}) for n in range(50)])
                eventually(
                    lambda: early.local.oplog.rs.find_one(
                        {"o.commitTransaction": 1, "ts": {"$gt": start}}
                    )
                )
                end = connection.database.command("dbStats")["operationTime"]
                changes = pool.submit(list, replay.changes(connection, [name], start, end))
                blocked = {"prepareReadConflicts": {"$gt": 0}}
                eventually(lambda: late.admin.command({"currentOp": 1, **blocked})["inprog"])
            finally:
                late.admin.command("configureFailPoint", "hangBeforeCommitingTxn", mode="off")
            batch.result(DEADLINE)
            assert {change.id for change in changes.result(DEADLINE)} == set(users)
