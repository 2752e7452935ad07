"""What each condition must not prevent, and evidence that the condition really holds."""

from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.conditions import WAYS_IN, pairs
from support.core_calls import READS, WRITES, fill, prepare
from support.held import long_commit
from support.queues import HOUR
from support.waiting import DEADLINE, eventually
from velocity._core import engine

REFUSALS = (velocity.MemoryLimitError, velocity.StorageError)
INDEPENDENT_WRITES = [WRITES[name] for name in WRITES if name not in ("extend job", "put job")]
UNREPLICATED = [way for way in WAYS_IN if not way.startswith("strong")]


def when(condition, ways=WAYS_IN):
    return pytest.mark.parametrize(
        ("backend", "mode"), pairs([condition], ways), indirect=["backend"]
    )


@when("cold")
def test_a_repeated_read_misses_the_cache(db, users):
    users.put("a", {"n": 1})
    for _ in range(2):
        misses = db.stats().cache_misses
        assert users["a"]["n"] == 1 and db.stats().cache_misses > misses


@when("restarted")
def test_a_read_follows_a_restart(users):
    users.put("a", {"n": 1})
    opened = []
    engine.file_watch(lambda point, path, *_: point == "open" and opened.append(path))
    assert users["a"]["n"] == 1 and any(path.endswith("LOCK") for path in opened)


@when("busy")
def test_the_writer_changes_the_collection_but_no_result(users):
    users.put("a", {"n": 1})
    before = users.change_count
    eventually(lambda: users.change_count > before)
    assert list(users) == ["a"]


@when("busy", UNREPLICATED)
def test_a_transaction_with_a_query_commits_beside_unrelated_writes(db, users):
    users.put("a", {"n": 1})
    with db.transaction() as tx:
        tx.put("users", "b", {"n": tx.count("users", {"n": 1})})
        before = users.change_count
        eventually(lambda: users.change_count > before)


@pytest.mark.parametrize("backend", UNREPLICATED, indirect=True)
def test_cached_reads_continue_while_writes_wait_for_a_large_commit(persistent, backend):
    settings = persistent.settings(cache_size=64)
    with backend.deploy(settings) as endpoint, endpoint.open() as db:
        fill(db)
        prepare(db)
        with (
            ThreadPoolExecutor(len(WRITES) + 1) as threads,
            velocity.VelocityDB((endpoint.owner or db).config) as owner,
        ):
            with long_commit(owner):
                writes = [threads.submit(write, db) for write in INDEPENDENT_WRITES]
                for name, read in [*READS.items()] * 10:
                    assert threads.submit(read, db).result(DEADLINE), name
            assert all(write.result(DEADLINE) for write in writes)


@when("full")
def test_writes_are_refused_and_every_document_can_be_deleted(users):
    users.put_many((f"u{n}", {"bytes": bytes(1 << 17)}) for n in range(24))
    assert len(users) == 24
    users = users._target  # these calls get no space from the condition
    with pytest.raises(REFUSALS):
        users.put("more", {"bytes": bytes(1 << 20)})
    assert all(users.delete(f"u{n}") for n in range(24))
    assert len(users) == 0


@pytest.mark.parametrize(
    ("backend", "mode"),
    [pair for pair in pairs(["full"]) if pair.values[1].startswith("memory")],
    indirect=["backend"],
)
def test_a_lock_can_be_renewed_released_and_acquired_again_at_max_memory(db):
    lock = db.lock("l" * 200, lease=HOUR)
    assert lock.acquire(0) and lock.locked()
    lock = lock._target
    assert lock.extend() and lock.release() and lock.acquire(0)


@when("full")
def test_a_queue_can_be_drained(db):
    queue = db.queue("jobs", lease=HOUR)
    queue.put_many([bytes(1 << 20)] * 2)
    assert queue.counts()["ready"] == 2
    assert all(queue._target.claim().done() for _ in range(2))
