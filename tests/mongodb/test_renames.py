"""Writes that are in flight while another client renames their collection."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from types import SimpleNamespace

import pytest

import velocity
from support.interleaving import after, after_snapshot
from support.mongodb import TIMEOUT, new_database
from support.stale_writes import WRITES, rename_at_each_step
from support.threads import run_threads
from support.waiting import DEADLINE, eventually, wait_until_set
from velocity import NotFoundError
from velocity.py.external import leases
from velocity.py.mongodb.client.commands import Commands
from velocity.py.mongodb.definitions import catalog, sealing
from velocity.py.mongodb.writes import single


@pytest.fixture(autouse=True)
def _without_waits(monkeypatch):
    """Only the server may stop a write: no cache expires, and a rename waits for none."""
    monkeypatch.setattr(catalog, "CACHE_MAX", 24 * 3600.0)
    monkeypatch.setattr(catalog, "PATIENCE", 0.0)
    monkeypatch.setattr(sealing, "OUTDATED", 0.0)
    monkeypatch.setattr(leases, "DURATION", 0.0)
    monkeypatch.setattr(catalog, "time", SimpleNamespace(time=time.time, sleep=lambda _: None))


@contextmanager
def before_command(db, action):
    """Omits the commands within an open transaction, for which a rename would wait."""
    started, caller = Commands.started, (db._backend.connection._commands, threading.get_ident())
    with pytest.MonkeyPatch.context() as patch, ThreadPoolExecutor(1) as pool:
        outcomes = []  # the driver would swallow an exception

        def paused(self, event):
            continues = "autocommit" in event.command and "startTransaction" not in event.command
            if (self, threading.get_ident()) == caller and not continues:
                outcomes.append(pool.submit(action).exception(DEADLINE))
            started(self, event)

        patch.setattr(Commands, "started", paused)
        yield
    assert not any(outcomes), outcomes


@pytest.mark.parametrize("write", WRITES)
def test_a_write_precedes_the_rename_or_fails(replica_set, write):
    with new_database(replica_set) as url:
        connect = partial(velocity.connect, url, timeout=TIMEOUT)
        with connect() as db, connect() as other:
            rename_at_each_step(db, other, write, partial(before_command, db))


@pytest.mark.slow
@pytest.mark.parametrize("write", ["delete", "delete_many", "clear", "put_many", "load expired"])
def test_a_write_to_several_shards_precedes_the_rename_or_fails(db, other, write):
    db._backend.create_unsharded_collection = db._backend.create_collection
    rename_at_each_step(db, other, write, partial(before_command, db))


@pytest.mark.parametrize("shard", [True, False])
def test_a_deletion_fails_if_only_its_snapshot_precedes_the_rename(db, other, shard):
    old = db.create_collection("c", shard=shard)
    old.put_many((id, {}) for id in "abcdefgh")
    with after_snapshot(lambda: other.rename_collection("c", "d")), pytest.raises(NotFoundError):
        old.delete_many(list("abcdefgh"))
    assert len(other["d"]) == 8


def test_a_rename_waits_for_a_deletion_that_has_passed_the_validator(db, other):
    old, renames = db.create_collection("c"), []
    old.put("a", {})
    other["c"].create_index("n")  # so that the rename need not test its privileges first
    assert old.indexes
    waiting = {"ns": {"$regex": db._backend.connection.database.name}, "waitingForLock": True}
    admin = db._backend.connection.client.admin

    def rename():
        other.rename_collection("c", "d")
        return list(other["d"])

    def begin_rename():
        renames.append(pool.submit(rename))
        eventually(lambda: list(admin.aggregate([{"$currentOp": {}}, {"$match": waiting}])))

    with ThreadPoolExecutor(1) as pool, after(single, "lock_for_deletion", begin_rename):
        assert old.delete("a")
    assert renames[0].result(DEADLINE) == []


def test_a_write_by_filter_does_not_follow_the_rename_after_a_conflict(db, other):
    old = db.create_collection("c")
    old.put("a", {"n": 1})
    find = old._matching
    actions = [lambda: other.put("c", "a", {"n": 2}), lambda: other.rename_collection("c", "d")]

    def interleaved(*args, **kwargs):
        found = find(*args, **kwargs)
        actions.pop(0)()
        return found

    old._matching = interleaved
    with pytest.raises(NotFoundError):
        old.update_where({}, [{"$set": {"n": 10}}])  # a pipeline runs in the client
    assert other["d"]["a"]["n"] == 2


def test_busy_deleters_leave_the_renamed_collection_alone(db, other):
    old, deleting = db.create_collection("c"), threading.Event()
    old.put_many((f"{worker} {n}", {}) for worker in (1, 2, 3) for n in range(1000))

    def delete(size):
        deleted = 0
        with suppress(NotFoundError):
            while deleted < 990:
                ids = [f"{size} {deleted + n}" for n in range(size)]
                deleted += old.delete_many(ids) if size > 1 else old.delete(*ids)
                deleting.set()
        return deleted

    def rename():
        wait_until_set(deleting)
        other.rename_collection("c", "d")
        return len(other["d"])

    left, *deleted = run_threads(lambda n: delete(n) if n else rename(), 4)
    assert left == len(other["d"]) == 3000 - sum(deleted)
