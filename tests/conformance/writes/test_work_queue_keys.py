"""Order and concurrency per key."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from support.queues import BRIEF, HOUR, abandon, bodies, counted
from support.waiting import DEADLINE

pytestmark = pytest.mark.needs("queue_rules")


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.fixture
def queue(db):
    return db.queue("jobs", lease=HOUR)


def test_jobs_of_a_key_start_in_order_and_do_not_delay_others(db, queue):
    key = "\0" * 255
    queue.put("a1", key=key)
    blocked = queue.put("a2", key=key, priority=9, topic="other")
    with db.transaction() as tx:
        tx.enqueue(queue, "a3", key=key)
        tx.enqueue(queue, "b1", key="b")
    queue.put("plain")
    job = queue.claim()
    assert (job.body, job.key, bodies(queue)) == ("a1", key, ["b1", "plain"])
    assert queue.get(blocked).blocked and counted(queue) == {"held": 3, "delayed": 2}
    queue.put("later")
    with db.transaction() as tx:
        tx.done(job)
    assert queue.claim("other").fail() and bodies(queue) == ["a3", "later"]


def test_jobs_of_transactions_start_in_the_order_of_their_commits(db, queue):
    late, early = db.transaction(), db.transaction()
    assert late.enqueue(queue, "late", key="k", id="a", ttl=HOUR)
    assert late.enqueue(queue, "again", key="k", id="a") is None
    late.enqueue(queue, "delayed", key="other", delay=HOUR)
    early.enqueue(queue, "early", key="k")
    early.commit()
    late.commit()
    [job] = queue.claim_many(3)
    assert job.body == "early" and queue.jobs["a"].expires is not None
    with db.transaction() as tx:
        tx.done(job)
        tx.enqueue(queue, "successor", key="k", id=job.id)
    assert queue.claim().done() and bodies(queue) == ["successor"]


def test_a_job_that_runs_again_stays_the_first_of_its_key(queue):
    first, _ = queue.put_many([1, 2], key="k")
    assert queue.claim().release() and queue.claim().retry() and abandon(queue).body == 1
    assert queue.claim().retry(HOUR) and queue.claim() is None
    assert queue.cancel(first) and bodies(queue) == [2]


def test_a_revived_job_waits_for_its_key(queue):
    first, *_ = queue.put_many([1, 2, 3], key="k")
    assert queue.claim().fail() and queue.revive(first)
    for body in (2, 3, 1):
        [job] = queue.claim_many(3)
        assert job.body == body and job.done()


def test_the_limit_applies_to_the_jobs_that_are_waiting(queue):
    queue.put_many(range(6), key="k")
    jobs = queue.claim_many(6)
    queue.configure(key_limit=4)
    jobs += queue.claim_many(2)
    assert [job.body for job in jobs] == [0, 1, 2]
    queue.configure(key_limit=2)
    assert jobs[0].done() and queue.claim() is None
    assert jobs[2].done() and bodies(queue) == [3]


def test_a_delayed_job_blocks_its_key_only_with_a_limit_of_one(queue):
    queue.put_many(range(10), key="k", topic="reminders", delay=HOUR)
    queue.put_many(list("abcd"), key="k")
    assert queue.claim() is None
    queue.configure(key_limit=2)
    jobs = queue.claim_many(10)
    assert [job.body for job in jobs] == ["a", "b"]
    queue.configure(key_limit=1)
    assert all(queue.done_many(jobs)) and queue.claim() is None
    assert queue.purge("reminders") == 10 and bodies(queue) == ["c"]


def test_a_delayed_job_takes_its_place_in_its_key_when_it_is_due(queue):
    queue.configure(key_limit=2)
    queue.put("tomorrow", key="k", delay=HOUR)
    queue.put("soon", key="k", delay=BRIEF)
    job = queue.claim(wait=DEADLINE)
    queue.put_many(list("ab"), key="k")
    assert [job.body, *bodies(queue)] == ["soon", "a"]


@pytest.mark.parametrize("verb", ["retry", "release"])
def test_jobs_that_wait_to_run_again_occupy_no_slots(queue, verb):
    queue.configure(key_limit=2)
    queue.put_many(range(9), key="k")
    for body in range(6):
        job = queue.claim()
        assert job.body == body and getattr(job, verb)(delay=HOUR)
    assert bodies(queue) == [6, 7] and counted(queue) == {"held": 2, "delayed": 7}


@pytest.mark.parametrize("limit", [1, 2])
def test_retries_that_are_due_together_keep_the_limit(queue, limit):
    queue.configure(key_limit=6)
    queue.put_many(range(6), key="k")
    assert all(job.retry(BRIEF) for job in queue.claim_many(6))
    queue.configure(key_limit=limit)
    done = []
    while len(done) < 6:
        jobs = [queue.claim(wait=DEADLINE) for _ in range(limit)]
        assert queue.claim(wait=2 * BRIEF) is None and all(queue.done_many(jobs))
        done += [(job.body, job.attempts) for job in jobs]
    assert done == [(body, 2) for body in range(6)]


@pytest.mark.needs("space")
def test_a_queue_of_an_earlier_release_follows_the_limit_once_it_is_opened(durable):
    queue = durable.open().queue("jobs")
    queue.put("tomorrow", key="k", delay=HOUR)
    queue.put_many(list("abc"), key="k")
    queue._jobs.update("_velocity/settings", {"key_limit": 2})  # as its `configure` did
    assert bodies(durable.reopen().queue("jobs")) == ["a", "b"]


@pytest.mark.needs("space")
def test_a_job_that_a_purge_admits_keeps_its_priority_after_a_restart(durable):
    queue = durable.open().queue("jobs")
    queue.put(1, key="k", topic="purged")
    queue.put(2, key="k", priority=1)
    queue.put(3)
    assert queue.purge("purged") == 1
    assert bodies(durable.reopen().queue("jobs")) == [2, 3]


def test_a_job_that_a_higher_limit_admits_precedes_lower_priorities(queue):
    queue.put_many([1, 2], key="k", priority=1)
    queue.put(3)
    first = queue.claim()
    queue.configure(key_limit=2)
    assert [first.body, *bodies(queue)] == [1, 2, 3]


@pytest.mark.parametrize("removal", ["delete", "purge", "replace", "ttl"])
def test_any_removal_of_the_first_job_wakes_a_worker_for_the_next(db, queue, removal):
    queue.put(1, key="k", id="a", topic="t", ttl=0.2 if removal == "ttl" else None)
    queue.put(2, key="k")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(queue.claim, "default", wait=DEADLINE)
        if removal == "delete":
            db.delete("jobs", "a")
        elif removal == "purge":
            queue.purge("t")
        elif removal == "replace":
            queue.put(1, id="a", topic="t", replace=True)
        assert waiting.result(2 * DEADLINE).body == 2


def test_a_key_continues_if_the_database_stops_before_its_next_job_is_unblocked(durable):
    queue = durable.open().queue("jobs")
    ids = [queue.put_many([1, key, 3], key=key)[0] for key in "abc"]
    queue.jobs.delete_many(ids)
    assert sorted(bodies(durable.reopen().queue("jobs"))) == ["a", "b", "c"]


def test_concurrent_workers_never_overlap_in_a_key(queue):
    events, total = {key: [] for key in "abc"}, 8

    def work():
        while (job := queue.claim(wait=DEADLINE)).key is not None:
            events[job.key].append(job.body)
            assert job.extend()
            events[job.key].append(job.body)
            if all(len(each) == 2 * total for each in events.values()):
                queue.put_many([None] * 4)
            assert job.done()

    with ThreadPoolExecutor(4) as pool:
        workers = [pool.submit(work) for _ in range(4)]
        for n in range(total):
            for key in events:
                queue.put(n, key=key, priority=n, delay=BRIEF if n == 2 else None)
        for each in workers:
            each.result(2 * DEADLINE)
    assert list(events.values()) == [sorted([*range(total)] * 2)] * 3
