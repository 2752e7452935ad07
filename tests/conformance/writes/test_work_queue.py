"""The job queue, on every backend.

A lease that must last is HOUR long, and one that must end is BRIEF and is not renewed, so no result
depends on the machine's speed.
"""

import gc
import select
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest

import velocity
from support.blocks import outside
from support.queues import BRIEF, HOUR, abandon, bodies, counted, is_readable, outlives_lease
from support.waiting import DEADLINE, eventually

pytestmark = pytest.mark.needs("atomic")


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.fixture
def queue(db):
    return db.queue("jobs", lease=HOUR, max_attempts=2)


def test_jobs_are_claimed_by_priority_and_then_in_order(store):
    queue = store.open().queue("jobs")
    for body, priority, topic in ["a0x", "b5y", "c0y", "d5x", "e0z"]:
        queue.put(body, priority=int(priority), topic=topic)
    queue.put("f", priority=-1, topic="x")
    queue.put_many(["g", "i"], topic="y")
    assert queue.claim("z").body == "e" and queue.claim("z") is None
    assert [queue.claim(["y", "x"]).body for _ in range(3)] == ["b", "d", "a"]
    assert bodies(queue) == ["c", "g", "i", "f"]
    assert counted(queue) == {"held": 8} and counted(queue, "x") == {"held": 3}


def test_a_job_has_what_was_put(queue):
    now = datetime.now(UTC)
    values = [None, b"\0\xff", "é" * 300, {"a": [1, {"b": now}], "": 2.5}, b"x" * 300_000]
    for body in values:
        id = queue.put(body, topic="tö\0pic", priority=-(2**63))
        job = queue.claim("tö\0pic")
        assert (job.id, job.body, job.topic, job.priority) == (id, body, "tö\0pic", -(2**63))
        assert (job.attempts, job.lost, job.done()) == (1, False, True)
    queue.put((1, {"\x01": 2}), id="ï" * 400)
    job = queue.claim()
    assert (job.id, job.body) == ("ï" * 400, [1, {"\x01": 2}])
    assert job.done() and not job.done() and not job.lost and len(queue.jobs) == 0


def test_an_id_deduplicates_until_its_job_is_gone(queue):
    assert queue.put(1, id="a") == "a" and queue.put(2, id="a") is None
    first = queue.claim()
    assert queue.put(3, id="a") is None and first.body == 1 and first.done()
    assert queue.put(4, id="a") == "a"
    second = queue.claim()
    assert second.fence > first.fence and not queue.job(first.receipt).done()
    assert second.done()


def test_a_delayed_job_is_ready_only_when_it_is_due(queue):
    now = datetime.now(UTC)
    queue.put("later", delay=timedelta(hours=1), priority=9)
    queue.put("also later", at=now + timedelta(hours=1), id="at")
    queue.put("past", at=0)
    assert bodies(queue) == ["past"] and queue.get("at").due == now + timedelta(hours=1)
    at = datetime.now(UTC) + timedelta(seconds=0.2)
    queue.put_many(["first", "second"], at=at)
    assert queue.claim(wait=DEADLINE).body == "first" and datetime.now(UTC) >= at
    assert bodies(queue) == ["second"] and counted(queue) == {"delayed": 2, "held": 3}


def test_a_ttl_discards_only_a_job_that_was_not_claimed(queue):
    expiring = queue.put("expires", ttl=BRIEF, priority=1)
    eventually(lambda: queue.get(expiring) is None)
    id = queue.put("stays", ttl=HOUR)
    assert queue.jobs[id].expires is not None
    assert bodies(queue) == ["stays"] and queue.jobs[id].expires is None


def test_an_ended_lease_returns_the_job_until_its_attempts_are_used(queue):
    id = queue.put("a")
    first = abandon(queue)
    assert counted(queue) == {"ready": 1} and queue.get(id).error == "the lease expired"
    second = abandon(queue)
    assert (second.attempts, second.fence > first.fence, first.lost) == (2, True, True)
    assert not (first.done() or second.retry() or second.extend() or second.release())
    assert counted(queue) == {"dead": 1} and queue.claim() is None
    assert queue.get(id).state == queue.jobs[id]["state"] == "dead"
    assert queue.revive(id) and not queue.revive(id) and queue.claim().attempts == 1


def test_a_job_keeps_its_position_after_its_lease_or_a_shutdown(queue):
    queue.put_many(["a", "b", "c", "d"])
    _, returned, released = jobs = queue.claim_many(3, renew=False)
    assert released.release() and returned.extend() and returned.release(keep_position=True)
    assert jobs[0].extend(BRIEF)
    eventually(lambda: counted(queue) == {"ready": 4})
    with pytest.raises(KeyboardInterrupt), queue.claim():
        raise KeyboardInterrupt
    assert bodies(queue) == ["a", "b", "d", "c"]


def test_closing_the_database_ends_the_leases_of_its_jobs_and_locks(durable):
    db = durable.open()
    queue, lock = db.queue("jobs", lease=HOUR), db.lock("lock", lease=HOUR)
    queue.put_many(["held", "dropped", "handed over", "not renewed", "ready"])
    held, _, receipt = queue.claim(), queue.claim().id, queue.claim().receipt
    assert queue.claim(renew=False) and lock.acquire(0)
    gc.collect()
    db = durable.reopen()
    queue = db.queue("jobs")
    assert held.lost and lock.lost and db.lock("lock").acquire(0)
    found = [(job.body, job.attempts) for job in queue.claim_many(5)]
    assert found == [("held", 2), ("dropped", 2), ("ready", 1)] and queue.job(receipt).done()


def test_a_job_that_always_ends_its_process_becomes_dead(durable):
    db, attempts = durable.open(), []
    id = db.queue("jobs").put("exits")
    while len(attempts) < 9 and (job := db.queue("jobs", lease=HOUR, max_attempts=2).claim()):
        attempts.append(job.attempts)
        db = durable.reopen()
    assert attempts == [1, 2] and db.queue("jobs").get(id).state == "dead"


def test_done_many_reports_each_job(db):
    queue = db.queue("jobs", lease=HOUR, keep=None)
    ids = queue.put_many(range(4))
    a, b, c, d = queue.claim_many(4)
    assert queue.job(b.receipt).release() and c.fail() and queue.done_many([]) == []
    for other, arguments in [(db.queue("other"), [[a]]), (queue, [[a], []]), (queue, [[a, b.id]])]:
        with pytest.raises(velocity.QueryError):
            other.done_many(*arguments)
    assert queue.done_many([a, b, c, d, a], range(5)) == [True, False, False, True, False]
    assert [queue.get(id).result for id in ids] == [0, None, None, 3] and b.lost and not a.lost


def test_a_stale_holder_cannot_settle_the_next_claim(queue):
    queue.put("a")
    stale, current = abandon(queue), queue.claim()
    copies = [queue.job(stale.receipt) for _ in range(2)]
    assert [each.lost for each in copies] == [True, True] and copies[0].fence == stale.fence
    assert not (stale.fail("late") or copies[0].done() or copies[1].extend())
    assert queue.job(current.receipt).done() and not current.done() and current.lost


def test_retry_release_and_fail(queue):
    id = queue.put("a")
    assert queue.claim().release() and queue.get(id).attempts == 0
    assert queue.claim().retry(BRIEF, ValueError("no \udcff"))
    job = queue.claim(wait=DEADLINE)
    assert (job.attempts, queue.get(id).error) == (2, "ValueError: no \\udcff")
    assert job.retry(HOUR, {"code": 7})
    assert (queue.get(id).state, queue.get(id).error) == ("dead", {"code": 7})
    other = queue.put("b")
    assert queue.claim().retry(HOUR) and queue.get(other).state == "delayed"
    third = queue.put("c")
    assert queue.claim().fail("bad") and queue.wait(third).error == "bad"
    assert counted(queue) == {"dead": 2, "delayed": 1}


def test_a_release_with_a_delay_uses_no_attempt(queue):
    id = queue.put("a")
    for _ in range(3):  # more than max_attempts
        job = queue.claim(wait=DEADLINE)
        assert job.attempts == 1 and job.release(delay=BRIEF) and not job.release(delay=BRIEF)
    assert queue.claim(wait=DEADLINE).release(delay=timedelta(hours=1)) and queue.claim() is None
    job = queue.get(id)
    assert (job.state, job.attempts, job.error) == ("delayed", 0, None)
    assert HOUR <= (job.due - job.started).total_seconds() < HOUR + DEADLINE
    queue.put("b")
    assert not abandon(queue).release(delay=HOUR) and counted(queue) == {"delayed": 1, "ready": 1}


def test_an_invalid_release_leaves_the_job_held(queue):
    queue.put("a")
    job = queue.claim()
    for delay in (-1, "1", float("nan")):
        with pytest.raises(velocity.QueryError, match="delay"):
            job.release(delay=delay)
    with pytest.raises(velocity.QueryError, match="keep_position"):
        job.release(delay=1, keep_position=True)
    assert job.release(delay=0) and counted(queue) == {"ready": 1}


def test_a_with_block_in_an_abandoned_generator_counts_the_attempt(queue):
    def claimed():
        with queue.claim() as job:
            yield job

    id = queue.put("a")
    next(jobs := claimed())
    jobs.close()
    assert (queue.get(id).state, queue.get(id).attempts) == ("ready", 1)


def test_a_with_block_settles_its_job(queue):
    id = queue.put("a")
    with pytest.raises(KeyboardInterrupt), queue.claim():
        raise KeyboardInterrupt
    with pytest.raises(KeyError), queue.claim() as job:
        raise KeyError("k")
    assert (job.attempts, queue.get(id).error) == (1, "KeyError: 'k'")
    with queue.claim():
        pass
    assert queue.get(id) is None


def test_results_are_kept_and_awaited(db):
    queue = db.queue("jobs", lease=HOUR, keep=HOUR, max_attempts=1)
    id = queue.put("a")
    assert queue.wait(id, 0) is None and queue.wait("missing") is None
    with ThreadPoolExecutor() as pool:
        waiting, job = pool.submit(queue.wait, id, DEADLINE), queue.claim()
        assert job.done({"n": 1})
        assert waiting.result(DEADLINE) == queue.get(id)
    assert (queue.get(id).state, queue.get(id).result) == ("done", {"n": 1})
    assert queue.jobs[id].expires is not None and queue.put("b", id=id) is None
    abandoned = queue.put("c")
    queue.claim(lease=0.2, renew=False)
    assert queue.wait(abandoned, DEADLINE).state == "dead"
    forever = queue.put("d")
    assert db.queue("jobs", keep=None).claim().done() and queue.jobs[forever].expires is None


def test_a_lease_is_renewed_until_its_job_is_collected(queue):
    job = outlives_lease(queue)
    assert job.extend(0.1)
    id, job = job.id, None
    gc.collect()
    assert queue.claim(wait=DEADLINE).id == id


def test_extend_sets_the_lease(queue):
    id = queue.put("a")
    job = queue.claim(renew=False)
    before = queue.get(id).due
    assert job.extend(2 * HOUR) and queue.get(id).due > before + timedelta(minutes=59)
    assert job.extend(BRIEF) and queue.claim(wait=DEADLINE).attempts == 2


def test_waiting_workers_get_each_job_once(queue):
    def work(topic):
        done = []
        while (job := queue.claim(topic, wait=DEADLINE)).body is not None:
            done.append(job.body)
            assert job.done()
        return done

    with ThreadPoolExecutor(6) as pool:
        workers = [pool.submit(work, topic) for topic in "aabbcc"]
        for n in range(30):
            queue.put(n, topic="abc"[n % 3], delay=BRIEF if n % 5 == 0 else None, priority=1)
        eventually(lambda: not queue.jobs.count())
        for topic in "aabbcc":
            queue.put(None, topic=topic)
        done = [(topic, n) for topic, each in zip("aabbcc", workers) for n in each.result(DEADLINE)]
    assert sorted(done) == sorted(("abc"[n % 3], n) for n in range(30))
    assert queue.claim(wait=BRIEF) is None and queue.claim_many(3, wait=timedelta(0)) == []


def test_closing_the_database_ends_a_wait(db, queue):
    with ThreadPoolExecutor() as pool:
        waits = [pool.submit(queue.claim, "a", wait=None), pool.submit(queue.wait, queue.put(1))]
        eventually(lambda: len(queue._state._waits) == 2)
        db.close()
        for each in waits:
            assert isinstance(each.exception(DEADLINE), velocity.DatabaseClosedError)


def test_a_listener_is_readable_while_a_claim_may_succeed(queue):
    queue.put("other", topic="b")
    with queue.listener("a") as listener, queue.listener() as of_all:
        assert is_readable(of_all) and not is_readable(listener)
        assert queue.claim("b") and not is_readable(of_all)
        of_all.close()
        queue.put_many([1, 2], topic="a", delay=BRIEF)
        assert select.select([listener], [], [], DEADLINE)[0]
        assert queue.claim("a").body == 1 and is_readable(listener)
        assert queue.claim("a").body == 2 and not is_readable(listener)
    with pytest.raises(velocity.DatabaseClosedError, match="listener"):
        listener.fileno()


def test_threads_claim_while_a_listener_is_readable(queue):
    ids = queue.put_many(range(24))
    with queue.listener() as listener, ThreadPoolExecutor(6) as pool:
        jobs = list(pool.map(lambda _: queue.claim(), ids[1:], timeout=DEADLINE))
        assert is_readable(listener) and sorted(job.body for job in jobs) == list(range(23))


def test_cancel_purge_and_age(db, queue):
    assert queue.oldest_age() == 0
    held, oldest = queue.put("held", topic="h"), queue.put("old", topic="a", priority=-1)
    queue.put_many([1, 2], topic="b", priority=3)
    delayed, job = queue.put("later", topic="b", delay=HOUR), queue.claim("h")
    due = queue.get(oldest).due
    least = (datetime.now(UTC) - due).total_seconds() - 0.002
    assert least <= queue.oldest_age() < DEADLINE and queue.oldest_age("h") == 0
    assert not queue.cancel(held) and queue.cancel(oldest) and not queue.cancel(oldest)
    assert queue.purge("a") == 0 and queue.purge() == 3 and queue.get(delayed) is None
    assert job.fail() and queue.purge() == 0 and queue.cancel(held) and counted(queue) == {}
    db.create_collection("plain")
    assert db.lock("a").acquire(0)
    assert db.list_queues() == ["jobs"]


def test_a_job_and_its_effects_commit_together(db, queue):
    effects = db.create_collection("effects", consistency="strong")
    with pytest.raises(KeyError), db.transaction() as tx:
        tx.enqueue(queue, "rolled back")
        raise KeyError
    with db.transaction() as tx:
        assert tx.enqueue(queue, "a", id="a", priority=1) == "a"
        assert tx.enqueue(queue, "again", id="a") is None and outside(queue.claim) is None
    job = queue.claim()
    with pytest.raises(velocity.ConflictError), db.transaction() as tx:
        tx.done(job)
        tx.put("effects", "a", {"n": 1})
        outside(effects.put, "a", {"n": 0})
    with job, db.transaction() as tx:
        tx.done(job)
        tx.update("effects", "a", {"n": 1})
        tx.enqueue(queue, "next", topic="t")
        assert job.extend()
    assert (effects["a"]["n"], job.lost, bodies(queue, "t"), len(queue.jobs)) == (
        1,
        False,
        ["next"],
        1,
    )


@pytest.mark.parametrize("keep", [0, None])
def test_a_transaction_reuses_the_id_of_the_job_that_it_completes(db, keep):
    queue = db.queue("jobs", lease=HOUR, keep=keep)
    queue.put(1, id="a")
    job = queue.claim()
    with db.transaction() as tx:
        tx.done(job)
        assert tx.enqueue(queue, 2, id="a") == "a" and tx.enqueue(queue, 3, id="a") is None
        assert job.extend()
    assert [(each.body, each.attempts) for each in queue.claim_many(2)] == [(2, 1)]


def test_a_failed_commit_marks_only_the_job_that_was_lost(db, queue):
    queue.put_many([1, 2])
    kept, lost = queue.claim_many(2)
    assert queue.job(lost.receipt).release()
    with pytest.raises(velocity.ConflictError, match="no longer held"), db.transaction() as tx:
        tx.done(kept)
        tx.done(lost)
    assert lost.lost and kept.done()


def test_a_transaction_with_a_lost_lease_writes_nothing(db, queue):
    effects = db.create_collection("effects", consistency="strong")
    queue.put("a")
    job = queue.claim()
    with pytest.raises(velocity.ConflictError, match="no longer held"), db.transaction() as tx:
        tx.put("effects", "a", {})
        tx.done(job)
        assert outside(queue.job(job.receipt).release) and outside(queue.claim)
    assert job.lost and len(effects) == 0 and counted(queue) == {"held": 1}


def test_jobs_and_leases_survive_a_restart(durable):
    queue = durable.open().queue("jobs", lease=HOUR)
    queue.put_many(range(600))
    queue.put("later", delay=HOUR)
    receipt = queue.claim().receipt
    queue = durable.reopen().queue("jobs")
    assert counted(queue) == {"held": 1, "ready": 599, "delayed": 1}
    assert queue.job(receipt).done() and [queue.claim().body for _ in range(3)] == [1, 2, 3]


def test_invalid_arguments_change_nothing(db, queue):
    naive = datetime(2030, 1, 1)
    for options in (
        *({"topic": each} for each in ("", "x" * 256, "\ud800", 1)),
        *({"priority": each} for each in (1.5, True, 2**63, "1")),
        *({"delay": each} for each in (-1, float("nan"), float("inf"), "1")),
        *({"at": each} for each in (naive, float("nan"), 1e18, timedelta(1))),
        *({"ttl": 0}, {"delay": 1, "at": 1}),
        *({"ttl": 60, "delay": 60}, {"ttl": 60, "at": 4e9}),
    ):
        with pytest.raises(velocity.QueryError, match=next(iter(options))):
            queue.put(1, **options)
    for call in (
        lambda: queue.put(1, id=""),
        lambda: queue.put(object()),
        lambda: queue.put(bytes(2**24 - 200)),  # a document could hold it, but not also its claim
        lambda: queue.put_many([1, object()]),
    ):
        with pytest.raises(velocity.SchemaError):
            call()
    for call in (
        lambda: queue.put_many("ab"),
        lambda: queue.claim([]),
        lambda: queue.claim(wait=-1),
        lambda: queue.claim(lease=0),
        lambda: queue.claim_many(0),
        lambda: queue.job("nonsense"),
        lambda: queue.cancel({"$ne": ""}),
        lambda: db.transaction().enqueue("jobs", 1),
    ):
        with pytest.raises(velocity.QueryError):
            call()
    assert len(queue.jobs) == 0


def test_a_queue_requires_its_own_atomic_collection(db, queue):
    db.create_collection("users").put("ada", {})
    with pytest.raises(velocity.ConfigError, match="'users' has documents"):
        db.queue("users")
    for options in ({"lease": 0}, {"max_attempts": 0}, {"keep": -1}):
        with pytest.raises(velocity.ConfigError, match=next(iter(options))):
            db.queue("other", **options)
    for name, level in (("other", "eventual"), ("jobs", "quorum")):
        with pytest.raises(velocity.ConsistencyError):
            db.queue(name, consistency=level)
    for name in ("users", "other"):
        with pytest.raises(velocity.NotFoundError, match=f"queue '{name}'"):
            db.queue(name, create=False)
    assert db["users"].indexes == [] and "other" not in db
    db.drop_collection("jobs")
    with pytest.raises(velocity.NotFoundError):
        queue.claim()
    assert db.queue("jobs").put(1)
