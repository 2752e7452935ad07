"""SIGKILL at random moments: acknowledged writes survive as documented for each storage mode.

In persistent mode, and in any mode with sync_writes, every acknowledged step survives. In
memory-first and hybrid mode, a prefix of the acknowledged history survives that includes the last
flush. Batches are atomic, and versions are correct.
"""

from __future__ import annotations

import json
import random

import pytest

from support.backends import DURABLE
from support.crash.history import History
from support.crash.indexes import LATE, OF_SCHEMA, check_indexes, check_refused
from support.processes.children import spawn
from support.processes.worker import FLUSHED, THREAD_SHIFT
from support.store import Store, contents
from support.waiting import eventually

pytestmark = pytest.mark.slow

MODES = [(mode, sync) for mode in DURABLE for sync in (False, True)]


@pytest.fixture(params=MODES, ids=lambda p: f"{p[0]}{'-sync' if p[1] else ''}")
def killed(request, tmp_path):
    mode, sync = request.param
    store = Store(mode, tmp_path / "data")
    store.sync = sync
    store.keeps_all = sync or mode == "persistent"
    yield store
    store.finish()


def settings(store):
    return json.dumps(store.settings(sync_writes=store.sync))


def recovered(db):
    return {name: contents(db[name]) for name in db.list_collections()}


def run_and_kill(store, seed, start, chance, compact=False):
    """Start and kill a writer. Return (last acknowledged step, last flushed step)."""
    flush_every = 0 if store.keeps_all else 70
    child = spawn("write", settings(store), seed, str(start), str(flush_every), json.dumps(compact))
    acks = child.read_until(chance.randrange(1, 60 if store.sync else 900))
    acks += child.kill()
    steps = [ack for ack in acks if not ack & FLUSHED]
    flushed = [ack & ~FLUSHED for ack in acks if ack & FLUSHED]
    assert steps == list(range(start, start + len(steps)))
    return steps[-1], max(flushed, default=start)


@pytest.mark.parametrize("compact", [False, True], ids=["", "compacting"])
def test_acknowledged_writes_survive(killed, compact):
    chance = random.Random(f"{killed.mode} {killed.sync} {compact}")
    seed, at = f"kill {killed.mode}", 0
    for _ in range(2):
        acknowledged, flushed = run_and_kill(killed, seed, at, chance, compact)
        with killed.open() as db:
            least = acknowledged if killed.keeps_all else flushed
            at = History(seed).find(recovered(db), least, acknowledged + 1)
            indexes = (OF_SCHEMA, *LATE)
            check_indexes(
                db, [(name, index) for name in db.list_collections() for index in indexes]
            )
            check_refused(db)
            health = db.health()
            assert health.ok or not killed.keeps_all, health.checks
        killed.close()
        killed.verify()
    assert at > 0


def test_acknowledged_writes_of_concurrent_threads_survive(killed):
    """A prefix of each thread's history survives. Group commit acknowledges nothing early."""
    chance = random.Random(f"threads {killed.mode} {killed.sync}")
    child = spawn("write_threads", settings(killed), "t", "3")
    acks = child.read_until(chance.randrange(100, 400))
    acks += child.kill()
    last = [
        max((a & 0xFFFFFF for a in acks if a >> THREAD_SHIFT == thread), default=0)
        for thread in range(3)
    ]
    with killed.open() as db:
        for thread, acknowledged in enumerate(last):
            name = f"thread{thread}"
            least = acknowledged if killed.keeps_all else 0
            found = {name: contents(db[name])}
            History(f"t {name}", (name,)).find(found, least, acknowledged + 1)


@pytest.mark.parametrize("mode", ["memory-first", "hybrid"])
def test_unflushed_write_reaches_the_log_in_the_background(mode, tmp_path):
    """A write reaches the log files of an idle process without a call to flush()."""
    store = Store(mode, tmp_path / "data")
    child = spawn("idle_writer", json.dumps(store.settings()), "marker-of-this-test")
    child.read_ack()
    eventually(
        lambda: any(
            b"marker-of-this-test" in path.read_bytes() for path in store.path.glob("*.seg")
        )
    )
    child.kill()
    assert store.open()["users"]["marker"].fields == {"marker": "marker-of-this-test"}
    store.finish()
