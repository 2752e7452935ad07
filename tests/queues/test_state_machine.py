"""The queue of the core: its results depend only on the calls and their times, and each call does a
bounded amount of work."""

import random
import time

import pytest

import velocity
from support.clocks import await_renewal, engines_ahead
from support.queues import HOUR, LARGE, bodies, counted
from support.waiting import DEADLINE
from velocity._core.engine import set_fixed_time
from velocity.py.api.queue import events
from velocity.py.api.queue.arguments import SECOND, UNSET, job_fields
from velocity.py.api.queue.records import ClaimRequest

BACKLOG = 5000


@pytest.fixture
def queue():
    with velocity.open() as db:
        yield db.queue("jobs", lease=HOUR)


def history(db, seed):
    """The results of random calls at fixed times, and the documents afterwards."""
    rng, queue, now, results, claims = (
        random.Random(seed),
        db.queue("jobs"),
        4 * 10**18,
        [],
        [["", 0]],
    )
    queue.configure(lease=4, backoff=1, time_limit=6, max_attempts=3, key_limit=2)
    queue.put_many([], key="k")
    store = queue._state.store
    try:
        for token in range(1500):
            set_fixed_time(now := now + rng.randrange(1, SECOND))
            if (choice := rng.random()) < 0.3:
                fields = job_fields(rng.choice([token, LARGE]), "t", 0, rng.choice([None, *"ab"]))
                job = [str(rng.randrange(40)), fields]
                results.append(store.put([job], rng.randrange(2) * SECOND, 0, 0, choice < 0.1))
            elif choice < 0.6 or len(claims) < 4:
                results.append(store.take(ClaimRequest([], 2, UNSET, UNSET, token, False, "w")))
                claims += [[job.id, token] for job in results[-1].jobs]
            else:
                event, job = rng.randint(0, events.REVIVE), [*rng.choice(claims[-3:]), None]
                duration = {events.RETRY: UNSET, events.DONE: 0}.get(event, 4 * SECOND)
                job[2] = duration if event == events.RENEW else None
                results.append(store.apply(event, [job], duration, 0))
        return results, {job.id: job.to_dict() for job in queue._jobs.scan()}
    finally:
        set_fixed_time(0)


@pytest.mark.parametrize("seed", [1], indirect=True)
def test_the_same_calls_at_the_same_times_have_the_same_results(seed):
    with velocity.open() as one, velocity.open() as other:
        results, documents = history(one, seed)
        assert (results, documents) == history(other, seed) and results.count([True]) > 100


@pytest.mark.parametrize("state", ["delayed", "held"])
def test_a_claim_finds_its_job_without_promoting_all_that_are_due(queue, state):
    delay = HOUR if state == "delayed" else 0
    queue.put_many(range(BACKLOG), topic="mailing", delay=delay)
    held = queue.claim_many(BACKLOG, renew=False)
    for body, priority in ("own topic", -1), ("urgent", 1):
        queue.put(body, topic="other", priority=priority, delay=delay)
    held += queue.claim_many(2, renew=False)
    queue.put("not due", topic="other", priority=2, delay=3 * HOUR)
    with engines_ahead(2 * HOUR):
        before = queue._jobs.change_count
        assert (queue.claim().body, queue.claim("other").body) == ("urgent", "own topic")
        assert queue._jobs.change_count - before < 600
        assert [job.body for job in queue.claim_many(BACKLOG)] == list(range(BACKLOG))


def test_purge_removes_all_jobs_whose_leases_have_ended(queue):
    queue.put_many(range(600))
    queue.claim_many(600, renew=False)
    with engines_ahead(2 * HOUR):
        assert queue.purge() == 600 and not len(queue._jobs)


@pytest.mark.parametrize("call", ["purge", "configure"])
@pytest.mark.parametrize("is_served", [False, True])
def test_a_job_that_a_call_admits_keeps_its_priority_among_many_keys(call, is_served):
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        queue, count = db.queue("jobs"), 3000
        for n in range(count):
            queue.put(0, key=f"{n:04}", topic="first")
            queue.put(n, key=f"{n:04}", priority=1 + (n in (0, count - 1)))
        if call == "configure":
            queue.claim_many(count, "first", renew=False)
        with velocity.connect(*server.addresses) as client:
            other = client.queue("jobs") if is_served else queue
            other.purge("first") if call == "purge" else other.configure(key_limit=2)
        assert {queue.claim().body, queue.claim().body} == {0, count - 1}


def test_every_key_continues_after_more_deletes_than_the_queue_has_notes_for(queue):
    keys = [f"{n:0255}" for n in range(BACKLOG)]
    queue._jobs.delete_many([queue.put_many([0, key], key=key)[0] for key in keys])
    assert sorted(queue.claim(wait=DEADLINE).body for _ in keys) == keys


@pytest.mark.parametrize("count", [1, 10, 600])
def test_a_call_leaves_no_job_blocked_whose_turn_it_is(count):
    with velocity.open() as db:
        queue = db.queue("jobs", lease=HOUR)
        with db.transaction() as tx:
            for n in range(2 * count):
                tx.enqueue(queue, n, key=str(n % count))
        assert counted(queue) == {"ready": count, "delayed": count}
        assert all(queue.done_many(queue.claim_many(count))) and counted(queue) == {"ready": count}


def test_a_key_is_rejected_without_its_index(queue):
    queue.put(1, key="k")
    queue._jobs.drop_index("queue_keys")
    with pytest.raises(velocity.ConfigError, match="index of keys"):
        queue.put(2, key="k")


def test_an_error_must_leave_space_for_the_next_claim(queue):
    queue.put(bytes((15 << 20) - 100))
    job = queue.claim()
    with pytest.raises(velocity.SchemaError, match="16 MiB"):
        job.retry(error=bytes((1 << 20) - 300))
    assert job.retry(error="short") and queue.claim().done()


def test_renewals_do_not_write_the_body(tmp_path):
    with velocity.open(tmp_path, storage_mode="persistent") as db:
        queue = db.queue("jobs", lease=HOUR)
        id = queue.put(bytes(5 << 20))
        job = queue.claim()
        version, due = queue._jobs[id].version, queue.get(id).due
        for _ in range(3):
            await_renewal(job)
        assert queue.get(id).due > due and queue._jobs[id].version == version
        assert job.done() and not len(queue._jobs)


def test_claims_of_cold_jobs_read_ahead(tmp_path):
    with velocity.open(tmp_path, storage_mode="persistent") as db:
        db.queue("jobs").put_many(range(BACKLOG))
    with velocity.open(tmp_path, storage_mode="persistent") as db:
        queue, waits = db.queue("jobs", lease=HOUR), 0
        for n in range(BACKLOG):
            before = db.stats().cache_misses
            assert queue.claim().body == n
            waits += db.stats().cache_misses > before
        assert 0 < waits < BACKLOG / 2


def test_done_many_is_one_write(tmp_path):
    with velocity.open(tmp_path, storage_mode="persistent", sync_writes=True) as db:
        queue = db.queue("jobs", lease=HOUR)
        queue.put_many(range(100))
        jobs, before = queue.claim_many(100), db.stats().sequence
        assert all(queue.done_many(jobs)) and db.stats().sequence == before + 1


def test_a_queue_works_after_bodies_have_used_all_name_numbers(queue):
    assert queue.cancel(queue.put(dict.fromkeys(map(str, range(70_000)))))
    queue.configure(time_limit=HOUR, keep=None)
    first, _ = queue.put_many([LARGE, 2], key="k")
    assert queue.claim().retry(error="no") and queue.claim().done("yes") and bodies(queue) == [2]
    assert (queue.get(first).attempts, queue.get(first).result) == (2, "yes")


def test_the_deepest_body_is_claimed_but_cannot_wait_as_a_replacement(queue):
    body = 0
    for _ in range(128):
        body = [body]
    queue.put(body, id="a")
    job = queue.claim()
    with pytest.raises(velocity.SchemaError):
        queue.put(body, id="a", replace=True)
    assert job.body == body and job.done() and counted(queue) == {}


def test_clearing_the_collection_removes_its_rules(queue):
    queue.pause()
    assert queue.claim() is None
    queue.jobs.clear()
    assert queue.put(1) and bodies(queue) == [1]


@pytest.mark.parametrize("state", ["ready", "delayed", "blocked"])
@pytest.mark.parametrize("topics", [None, "mail"])
@pytest.mark.parametrize("key_limit", [1, 2])
def test_a_claim_removes_the_expired_jobs_that_it_passes(state, topics, key_limit):
    """The clock of this thread is ahead, so no background thread removes them."""
    with velocity.open() as db:
        queue = db.queue("jobs", lease=HOUR)
        queue.configure(key_limit=key_limit)
        options = {"delayed": {"delay": 60}, "blocked": {"key": "k"}}.get(state, {})
        queue.put_many(range(BACKLOG), topic="mail", ttl=HOUR, **options)
        queue.put("live", topic="mail", **options)
        with queue._jobs.watch() as changes:
            set_fixed_time(time.time_ns() + 2 * HOUR * SECOND)
            try:
                assert queue.claim(topics, renew=False).body == "live"
            finally:
                set_fixed_time(0)
            assert changes.next(DEADLINE).kind == "expire"
        assert db.stats().expired == BACKLOG and counted(queue) == {"held": 1}


def test_the_delayed_jobs_of_a_key_cost_its_other_jobs_nothing(tmp_path):
    with velocity.open(tmp_path, storage_mode="persistent") as db:
        queue = db.queue("jobs", lease=HOUR)
        queue.configure(key_limit=2)
        queue.put_many(range(BACKLOG), key="k", delay=HOUR)
        before, writes = db.stats(), queue._jobs.change_count
        queue.put("now", key="k")
        assert queue.claim().done() and queue._jobs.change_count - writes == 4
        after = db.stats()
        assert 0 < after.cache_hits - before.cache_hits < 100
        assert after.cache_misses == before.cache_misses
