"""A compare_and_swap whose comparison fails takes no lock, and has the result of a locked one."""

import errno
import random
import threading
from contextlib import ExitStack

import pytest

import velocity
from support.clocks import engines_ahead
from support.faults import fault
from support.held import during_commit
from support.threads import run_threads
from support.waiting import DEADLINE, run_async

NEW = {"state": "running"}
WAITING = {"state": "waiting", "priority": 1}


def fill(db):
    """Create a document in its second version, and return the revision of its first."""
    jobs = db.create_collection("jobs", {"fields": {"state": "string"}})
    jobs.create_index("state")
    jobs.put("a", WAITING)
    revision = jobs["a"].revision
    jobs.put("a", WAITING)
    return revision


def assert_swaps_fail(jobs, old_revision):
    conditions = [
        {},
        {"expected": NEW},
        {"expected": {"unknown field": 1}},
        {"expected": NEW, "replace": True, "ttl": 60},
        {"expected": WAITING, "expected_version": 1},
        {"expected_version": 0},
        {"expected_revision": old_revision},
    ]
    for condition in conditions:
        result = jobs.compare_and_swap("a", value=NEW, **condition)
        assert (result.success, result.version, result.current_value) == (False, 2, WAITING)
        assert result.revision == jobs["a"].revision
    for condition in {"expected": {}}, {"expected_version": 1}, {"expected_revision": old_revision}:
        result = jobs.compare_and_swap("absent", value=NEW, **condition)
        assert (result.success, result.version, result.current_value) == (False, 0, None)


@pytest.mark.unsampled
@pytest.mark.parametrize("sync_writes", [False, True])
def test_a_failed_swap_does_not_wait_for_the_commit_lock(store, sync_writes):
    db = store.open(sync_writes=sync_writes and store.durable)
    revision = fill(db)
    jobs, changes = db["jobs"], db["jobs"].change_count
    during_commit(db, lambda: assert_swaps_fail(jobs, revision))
    assert jobs.change_count == changes


def test_nor_if_the_document_is_only_on_disk(persistent):
    db = persistent.open()
    revision = fill(db)
    jobs = db["jobs"]
    db._backend.engine.evict_all()
    during_commit(db, lambda: assert_swaps_fail(jobs, revision))


def test_nor_in_a_cache():
    with velocity.open(max_memory="8MB", evict=True) as db:
        revision = fill(db)
        jobs = db["jobs"]
        during_commit(db, lambda: assert_swaps_fail(jobs, revision))


@pytest.mark.unsampled
@pytest.mark.parametrize("sync_writes", [False, True])
@pytest.mark.parametrize("address", ["127.0.0.1:0", "unix:{}/socket"])
def test_nor_for_a_client(tmp_path, address, sync_writes):
    with ExitStack() as stack:
        db = stack.enter_context(velocity.open(tmp_path / "data", sync_writes=sync_writes))
        revision = fill(db)
        server = stack.enter_context(velocity.serve(db, address.format(tmp_path)))
        jobs = stack.enter_context(velocity.connect(*server.addresses, timeout=DEADLINE))["jobs"]
        during_commit(db, lambda: assert_swaps_fail(jobs, revision))


def test_nor_in_a_coroutine(tmp_path):
    async def swap():
        async with velocity.aio.open(tmp_path) as db:
            jobs = await db.collection("jobs")
            return await jobs.compare_and_swap("a", NEW, NEW)

    with velocity.open(tmp_path) as db:
        fill(db)
        result = during_commit(db, lambda: run_async(swap()))
    assert (result.success, result.current_value) == (False, WAITING)


def test_an_expired_document_is_absent(db):
    jobs = db.create_collection("jobs")
    jobs.put("a", WAITING, ttl=3600)
    with engines_ahead(7200):
        result = during_commit(db, lambda: jobs.compare_and_swap("a", WAITING, NEW))
        assert (result.success, result.version, result.current_value) == (False, 0, None)
        assert jobs.compare_and_swap("a", value=NEW).version == 1


@pytest.mark.parametrize("seed", [1], indirect=True)
@pytest.mark.parametrize("hash_mask", [2**64 - 1, 3 << 62 | 1], indirect=True, ids=["all", "few"])
def test_swaps_fail_exactly_when_a_model_does(hash_mask, store, seed):
    chance, model = random.Random(seed), {}
    db = store.open()
    jobs = db.create_collection("jobs")
    for _ in range(600):
        id = f"job{chance.randrange(12)}"
        version, fields = model.get(id, (0, None))
        expected = chance.choice([None, {}, {"n": chance.randrange(2)}, {"other": None}])
        expected_version = chance.choice([None, None, version, version + 1])
        if expected is None and not expected_version:
            holds = fields is None
        else:
            holds = fields is not None and expected_version in (None, version)
            holds = holds and all(fields.get(k) == v for k, v in (expected or {}).items())
        value = {"n": chance.randrange(2)}

        def swap(arguments=(id, expected, value, expected_version)):
            return jobs.compare_and_swap(*arguments)

        if chance.random() < 0.2:
            db._backend.engine.evict_all()
        result = swap() if holds else during_commit(db, swap)
        if holds:
            version, fields = model[id] = version + 1, value
        assert (result.success, result.version, result.current_value) == (holds, version, fields)
        if chance.random() < 0.1:
            assert jobs.delete(id) == (model.pop(id, None) is not None)


def test_a_failed_swap_still_raises_where_a_write_would(tmp_path):
    with velocity.open(tmp_path) as db:
        for name in "dropped", "renamed", "jobs":
            db.create_collection(name).put("a", WAITING)
        dropped, renamed, jobs = db["dropped"], db["renamed"], db["jobs"]
        db.drop_collection("dropped")
        db.rename_collection("renamed", "other")
        for gone in dropped, renamed:
            with pytest.raises(velocity.NotFoundError):
                gone.compare_and_swap("a", NEW, NEW)
        with velocity.open(tmp_path, read_only=True) as reader:
            with pytest.raises(velocity.ReadOnlyError):
                reader["jobs"].compare_and_swap("a", NEW, NEW)
    with pytest.raises(velocity.DatabaseClosedError):
        jobs.compare_and_swap("a", NEW, NEW)


def test_it_also_raises_after_a_failed_sync(tmp_path):
    db = velocity.open(tmp_path, sync_writes=True)
    fill(db)
    with fault("commit", errno.EIO), pytest.raises(velocity.StorageError):
        db["jobs"].put("b", WAITING)
    with pytest.raises(velocity.StorageError):
        db["jobs"].compare_and_swap("a", NEW, NEW)
    with pytest.raises(velocity.StorageError):
        db.close()


def test_failed_swaps_are_linearizable(store):
    """Each id passes through steps 0, 1, 2, ..., of which every third deletes it.

    A swap must report a step from the last that any call has reported to the last that was begun.
    """
    ids, ended = [f"hot{n}" for n in range(200)], threading.Event()
    begun, done = dict.fromkeys(ids, 0), dict.fromkeys(ids, 0)
    reported = [dict.fromkeys(ids, 0) for _ in range(3)]
    db = store.open()
    jobs = db.create_collection("jobs")
    jobs.create_index("step")
    jobs.put_many((id, {"step": 0}) for id in ids)

    def write(chance, turn):
        chosen = chance.sample(ids, chance.choice([1, 1, 150]))
        with db.transaction() as transaction:
            for id in chosen:
                begun[id] += 1
                if begun[id] % 3 == 2:
                    transaction.delete("jobs", id)
                else:
                    transaction.put("jobs", id, {"step": begun[id]})
        done.update((id, begun[id]) for id in chosen)
        jobs.put_many((f"new{turn}-{n}", {}) for n in range(50))  # the table keeps growing
        if turn % 10 == 0:
            db._backend.engine.evict_all()

    def swap(id, own):
        least = max(done[id], *(each[id] for each in reported))
        result = jobs.compare_and_swap(id, {"step": -1}, {"step": -1})
        possible = range(least, begun[id] + 1)
        assert not result
        if result.current_value is None:
            assert any(step % 3 == 2 for step in possible)
        else:
            assert result.current_value["step"] in possible
            own[id] = result.current_value["step"]

    def work(number):
        chance = random.Random(number)
        try:
            for turn in range(100 if number == 0 else 10**9):
                if ended.is_set():
                    break
                if number == 0:
                    write(chance, turn)
                else:
                    swap(chance.choice(ids), reported[number])
        finally:
            ended.set()

    run_threads(work, 3)
    assert any(step for each in reported for step in each.values())
