"""SIGKILL at random moments: every acknowledged write survives, in each storage mode on disk.

Batches are atomic, and versions are correct.
"""

import json
import random

import pytest

from support.backends import DURABLE
from support.crash.history import History
from support.crash.indexes import LATE, OF_SCHEMA, check_indexes, check_refused
from support.processes.children import spawn
from support.processes.worker import THREAD_SHIFT
from support.store import Store, contents

pytestmark = pytest.mark.slow

MODES = [(mode, sync) for mode in DURABLE for sync in (False, True)]


@pytest.fixture(params=MODES, ids=lambda p: f"{p[0]}{'-sync' if p[1] else ''}")
def killed(request, tmp_path):
    mode, sync = request.param
    store = Store(mode, tmp_path / "data")
    store.sync = sync
    yield store
    store.finish()


def settings(store):
    return json.dumps(store.settings(sync_writes=store.sync))


def recovered(db):
    return {name: contents(db[name]) for name in db.list_collections()}


def run_and_kill(store, seed, start, chance, compact=False):
    """Start and kill a writer. Return the last acknowledged step."""
    child = spawn("write", settings(store), seed, str(start), json.dumps(compact))
    steps = child.read_until(chance.randrange(1, 60 if store.sync else 900))
    steps += child.kill()
    assert steps == list(range(start, start + len(steps)))
    return steps[-1]


@pytest.mark.parametrize("compact", [False, True], ids=["", "compacting"])
def test_acknowledged_writes_survive(killed, compact):
    chance = random.Random(f"{killed.mode} {killed.sync} {compact}")
    seed, at = f"kill {killed.mode}", 0
    for _ in range(2):
        acknowledged = run_and_kill(killed, seed, at, chance, compact)
        with killed.open() as db:
            at = History(seed).find(recovered(db), acknowledged, acknowledged + 1)
            indexes = (OF_SCHEMA, *LATE)
            check_indexes(
                db, [(name, index) for name in db.list_collections() for index in indexes]
            )
            check_refused(db)
            health = db.health()
            assert health.ok, health.checks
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
            found = {name: contents(db[name])}
            History(f"t {name}", (name,)).find(found, acknowledged, acknowledged + 1)


@pytest.mark.parametrize("mode", DURABLE)
def test_a_write_survives_without_any_flush(mode, tmp_path):
    store = Store(mode, tmp_path / "data")
    never_flushing = json.dumps(store.settings(flush_interval=86_400))
    child = spawn("idle_writer", never_flushing, "marker-of-this-test")
    child.read_ack()
    child.kill()
    assert store.open()["users"]["marker"].fields == {"marker": "marker-of-this-test"}
    store.finish()
