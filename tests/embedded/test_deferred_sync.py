"""Calls whose writes do not wait for their sync."""

import errno
from contextlib import suppress

import pytest

import velocity
from support.faults import fault
from support.waiting import attempts
from velocity._core.engine import (
    WouldBlock,
    before_commit_wait,
    sync_progress,
    wait_synced,
    without_sync_wait,
)
from velocity.py.embedded.backend import engine_of


def in_transaction(db):
    with db.transaction() as transaction:
        transaction.update("c", "a", {"n": 1})


WRITES = {
    "put": lambda db: db["c"].put("a", {"n": 1}),
    "increment": lambda db: db["c"].update("a", {"$inc": {"n": 1}}),
    "claim": lambda db: db["c"].find_one_and_update({"n": 0}, {"n": 1}),
    "update_where": lambda db: db["c"].update_where({"n": 0}, {"n": 1}),
    "transaction": in_transaction,
}


@pytest.fixture
def synced(tmp_path):
    db = velocity.VelocityDB(velocity.Config(tmp_path, sync_writes=True, flush_interval=3600))
    db.create_collection("c").put("a", {"n": 0})
    db["c"].create_index("n")
    yield db
    with suppress(velocity.StorageError):
        db.close()


@pytest.mark.parametrize("kind", WRITES)
def test_a_deferred_write_is_rolled_back_if_its_sync_fails(synced, kind):
    with fault("sync", errno.EIO):
        without_sync_wait(lambda: WRITES[kind](synced), False)
        assert synced["c"]["a"]["n"] == 1
        with pytest.raises(velocity.StorageError):
            wait_synced(engine_of(synced))
    assert synced["c"].find_one({"n": 0})["n"] == 0
    durable, newest = sync_progress(engine_of(synced))
    assert durable < newest


@pytest.mark.parametrize("kind", WRITES)
def test_an_inline_call_declines_to_wait_only_until_it_has_written(synced, kind):
    def write():
        with pytest.raises(WouldBlock):
            before_commit_wait()
        WRITES[kind](synced)
        before_commit_wait()

    for _ in attempts():  # a background thread may hold the commit lock
        with suppress(WouldBlock):
            without_sync_wait(write, True)
            break
        assert synced["c"]["a"]["n"] == 0
    assert synced["c"]["a"]["n"] == 1


def test_the_thread_waits_for_its_syncs_again_after_an_error(synced):
    with pytest.raises(WouldBlock):
        without_sync_wait(before_commit_wait, True)
    with fault("sync", errno.EIO), pytest.raises(velocity.StorageError):
        WRITES["put"](synced)


@pytest.mark.parametrize("size", [100, 100_000, 2_000_000])
def test_an_inline_call_reads_a_document_that_is_in_memory(synced, size):
    synced["c"].put("b", {"text": "x" * size})
    assert len(without_sync_wait(lambda: synced["c"]["b"], True)["text"]) == size
