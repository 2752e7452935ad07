"""The rules that are stored with a queue: settings, pauses, replacements and cancellations."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

import velocity
from support.queues import BRIEF, HOUR, LARGE, abandon, bodies, counted, is_readable
from support.threads import run_threads
from support.waiting import DEADLINE, eventually
from velocity.py.api.queue.events import UNCLAIM

pytestmark = pytest.mark.needs("queue_rules")


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.fixture
def queue(db):
    queue = db.queue("jobs")
    queue.configure(lease=HOUR)
    return queue


def seconds_from_start(job):
    return (job.due - job.started).total_seconds()


def test_settings_apply_to_every_handle_and_survive_a_restart(durable):
    queue = durable.open().queue("jobs")
    assert queue.settings() == {}
    queue.configure(lease=timedelta(hours=2), max_attempts=1, keep=None, backoff=3)
    queue.configure(keep_dead=HOUR, backoff=None)
    queue = durable.reopen().queue("jobs")
    assert queue.settings() == {"lease": 7200, "max_attempts": 1, "keep": None, "keep_dead": HOUR}
    done, dead = queue.put_many([1, 2])
    job = queue.claim()
    assert seconds_from_start(queue.get(done)) == 2 * HOUR
    assert queue.job(job.receipt).done("kept") and queue.claim().retry()
    assert (queue.get(done).result, queue.jobs[done].expires) == ("kept", None)
    assert counted(queue) == {"done": 1, "dead": 1} and queue.jobs[dead].expires is not None
    assert queue.revive(dead) and queue.jobs[dead].expires is None


def test_arguments_override_settings_even_if_they_equal_the_defaults(db, queue):
    queue.configure(max_attempts=1, keep=None, backoff=HOUR)
    own, id = db.queue("jobs", lease=30, max_attempts=5, keep=0), queue.put(1)
    job = own.claim(renew=False)
    assert seconds_from_start(queue.get(id)) == 30 and job.retry(0)
    assert own.claim().done() and queue.get(id) is None


def test_invalid_settings_change_nothing(queue):
    for name, value in [
        ("lease", 0), ("lease", None), ("max_attempts", 0), ("backoff", -1), ("time_limit", 0),
        ("keep", "1"), ("keep_dead", float("nan")), ("key_limit", 0), ("key_limit", 1.5),
    ]:  # fmt: skip
        with pytest.raises(velocity.ConfigError, match=name):
            queue.configure(**{"keep": 1, name: value})
    for options in ({"replace": True}, {"key": ""}, {"key": 1}, {"id": "_velocity/settings"}):
        with pytest.raises(velocity.QueryError, match=next(iter(options))):
            queue.put(1, **options)
    assert not queue.cancel("_velocity/settings") and queue.purge() == 0
    assert queue.settings() == {"lease": HOUR} and counted(queue) == {}


@pytest.mark.parametrize(("failures", "least"), [(1, 1000), (2, 2000), (4, HOUR)])
def test_the_backoff_doubles_with_jitter_up_to_an_hour(queue, failures, least):
    queue.configure(backoff=1000)
    ids = queue.put_many(range(8))
    for _ in range(failures - 1):
        assert all(job.retry(0) for job in queue.claim_many(8))
    for job in queue.claim_many(8):
        with pytest.raises(KeyError), job:
            raise KeyError
    delays = [seconds_from_start(queue.get(id)) for id in ids]
    assert least <= min(delays) < max(delays) - 10 < 1.25 * least + DEADLINE


@pytest.mark.parametrize("body", ["small", LARGE], ids=["small", "large"])
def test_a_job_past_its_time_limit_is_not_renewed(queue, body):
    queue.configure(time_limit=0.2, max_attempts=1)
    id = queue.put(body)
    job = queue.claim()
    job.extend(HOUR)
    assert queue.wait(id, DEADLINE).error == "the time limit was exceeded"
    assert job.lost and not job.done() and queue.claim() is None
    assert queue.jobs[id]["error"] == "the time limit was exceeded"
    queue.configure(time_limit=None)
    assert queue.revive(id) and queue.claim().extend()
    assert seconds_from_start(queue.get(id)) >= HOUR


def timed_out(queue):
    """Claim a job, and return it once its time limit has ended. Nothing has promoted it yet."""
    queue.configure(time_limit=BRIEF)
    job = queue.claim(renew=False)
    eventually(lambda: queue.get(job.id).state != "held")
    return job


def unclaim(queue, job):
    return queue._state.settle(UNCLAIM, [[job.id, job._token, None]], 0, 0)[0]


@pytest.mark.parametrize("body", ["small", LARGE], ids=["small", "large"])
def test_a_timed_out_job_waits_for_the_backoff_and_keeps_its_key(queue, body):
    queue.configure(backoff=1000)
    first, second = queue.put_many([body, "next"], key="k")
    timed_out(queue)
    expected = queue.get(first)
    assert (expected.state, expected.attempts, expected.blocked) == ("delayed", 1, False)
    assert expected.error == "the time limit was exceeded"
    assert 1000 < seconds_from_start(expected) <= 1250 + BRIEF
    for _ in ("before its promotion", "after it"):
        assert queue.get(first) == expected and counted(queue) == {"delayed": 2}
        assert [job.id for job in queue.list("delayed")] == [first, second]
        assert not queue.list("ready") and queue.oldest_age() == 0 and queue.claim() is None
    assert queue.jobs[first]["state"] == "delayed"


@pytest.mark.parametrize(("backoff", "order"), [(None, [1, 2]), (0, [2, 1]), (BRIEF, [2, 1])])
def test_a_timed_out_job_keeps_its_position_only_without_a_backoff(queue, backoff, order):
    queue.configure(backoff=backoff)
    queue.put_many([1, 2])
    timed_out(queue)
    queue.configure(time_limit=None)
    eventually(lambda: counted(queue) == {"ready": 2})
    assert [job.body for job in queue.list()] == order == bodies(queue)


def test_a_lease_that_ends_before_the_time_limit_has_no_backoff(queue):
    queue.configure(backoff=1000, time_limit=HOUR)
    queue.put(1)
    assert queue.get(abandon(queue).id).state == "ready" and queue.claim().attempts == 2


@pytest.mark.parametrize("key", [None, "k"])
@pytest.mark.parametrize("promoted", ["no", "delayed", "ready", "dead"])
def test_a_timed_out_claim_is_undone_once(queue, promoted, key):
    backoff = None if promoted == "ready" else 1000
    queue.configure(backoff=backoff, max_attempts=1 if promoted == "dead" else 5)
    queue.put_many([1, 2], key=key)
    job = timed_out(queue)
    if promoted != "no":
        eventually(lambda: not queue.claim("other") and queue.jobs[job.id]["state"] == promoted)
    assert unclaim(queue, job) and not unclaim(queue, job)
    queue.configure(time_limit=None)
    again = queue.claim()
    assert (again.id, again.attempts) == (job.id, 1)


def test_an_undone_claim_waits_for_a_free_slot_of_its_key(queue):
    queue.configure(backoff=1000, key_limit=2)
    queue.put_many([1, 2, 3], key="k")
    job = timed_out(queue)
    queue.configure(time_limit=None)
    held = queue.claim_many(3)
    assert [each.body for each in held] == [2, 3] and unclaim(queue, job) and queue.claim() is None
    assert held[0].done() and queue.claim().attempts == 1


@pytest.mark.parametrize("options", [{}, {"keep_position": True}, {"delay": HOUR}], ids=str)
def test_a_released_claim_is_not_undone_because_of_an_earlier_error(queue, options):
    id = queue.put(1)
    abandon(queue)
    job = queue.claim()
    assert job.release(**options) and not unclaim(queue, job)
    assert (queue.get(id).attempts, queue.get(id).error) == (1, "the lease expired")


def test_a_postponed_job_keeps_its_key_and_yields_to_a_replacement(queue):
    first, _ = queue.put_many([1, 2], key="k")
    assert queue.claim().release(delay=HOUR) and queue.claim() is None
    assert counted(queue) == {"delayed": 2} and not queue.get(first).blocked
    queue.put("old", id="a")
    job = queue.claim()
    queue.put("new", id="a", replace=True)
    assert job.release(delay=HOUR) and bodies(queue) == ["new"]


@pytest.mark.parametrize("keep_dead", [0, BRIEF])
def test_dead_jobs_are_removed_after_keep_dead(queue, keep_dead):
    queue.configure(keep_dead=keep_dead, max_attempts=1)
    queue.put_many([1, 2])
    assert queue.claim().fail() and queue.claim(lease=BRIEF, renew=False)
    eventually(lambda: queue.claim() is None and counted(queue) == {})


def test_a_pause_stops_the_claims_of_its_topic(durable):
    queue = durable.open().queue("jobs", lease=HOUR)
    for body in ["a1", "c1", "b1", "a2", "c2", "b2"]:
        queue.put(body, topic=body[0])
    queue.pause("a")
    queue = durable.reopen().queue("jobs", lease=HOUR)
    assert (queue.paused(), queue.paused("a"), queue.paused_topics()) == (False, True, ["a"])
    assert queue.claim("a") is None and queue.claim(["a", "b"]).body == "b1"
    assert bodies(queue) == ["c1", "c2", "b2"] and counted(queue, "a") == {"ready": 2}
    with queue.listener() as listener:
        assert not is_readable(listener)
        queue.resume("a")
        eventually(lambda: is_readable(listener))
    assert bodies(queue) == ["a1", "a2"]


def test_a_paused_queue_accepts_jobs_and_settlements_and_resumes_its_workers(queue):
    queue.put(0)
    held = queue.claim()
    queue.pause()
    queue.pause("other")
    assert queue.put_many([1, 2]) and held.done() and queue.claim(wait=BRIEF) is None
    with pytest.raises(velocity.QueryError, match="is paused"):
        queue.resume("other")
    with ThreadPoolExecutor() as pool:
        waiting = [pool.submit(queue.claim, wait=DEADLINE) for _ in range(2)]
        queue.resume()
        assert {each.result(DEADLINE).body for each in waiting} == {1, 2}
    assert queue.put(3, topic="other") and queue.claim() is None
    assert queue.paused_topics() == ["other"] and not queue.paused()


def test_a_replacement_reschedules_a_job_in_any_state(queue):
    queue.configure(keep=None)
    assert queue.put(1, id="a", replace=True, ttl=HOUR) == "a"
    assert queue.put(2, id="a", replace=True, delay=HOUR) and counted(queue) == {"delayed": 1}
    assert queue.jobs["a"].expires is None
    for body, settle in enumerate(["fail", "done", "done"], 3):
        assert queue.put(body, id="a", replace=True, topic="t", priority=body)
        job = queue.claim("t")
        assert (job.body, job.priority, job.attempts, queue.get("a").error) == (body, body, 1, None)
        assert getattr(job, settle)("outcome")


@pytest.mark.parametrize(
    "end", ["done", "retry", "fail", "release", "expire", "transaction", "successor"]
)
def test_the_replacement_of_a_held_job_runs_after_its_attempt(db, queue, end):
    queue.put("first", id="a")
    job = queue.claim(renew=False)
    assert queue.put("second", id="a", replace=True) and queue.put("third", id="a", replace=True)
    assert queue.claim() is None and queue.get("a").body == "first"
    if end in ("transaction", "successor"):
        with db.transaction() as tx:
            tx.done(job)
            assert end == "transaction" or tx.enqueue(queue, "own", id="a", delay=HOUR)
    else:
        assert job.extend(BRIEF) if end == "expire" else getattr(job, end)()
    again = queue.claim(wait=DEADLINE)
    assert (again.body, again.attempts, again.fence > job.fence) == ("third", 1, True)
    assert again.done() and counted(queue) == {}


@pytest.mark.needs("space")
def test_purge_removes_a_replacement_that_waits(queue):
    queue.put("first", id="a")
    job = queue.claim()
    assert queue.put("second", id="a", replace=True)
    queue.purge("default")
    assert job.done() and counted(queue) == {}


@pytest.mark.needs("space")
@pytest.mark.parametrize("has_ended", [False, True])
def test_purge_removes_a_replacement_whose_held_job_has_another_topic(queue, has_ended):
    queue.put("first", id="a", topic="old")
    job = queue.claim(renew=False)
    assert queue.put("second", id="a", topic="new", replace=True)
    if has_ended:
        assert job.extend(BRIEF)
        eventually(lambda: queue.get("a").state != "held")
    queue.purge("new")
    assert job.done() != has_ended and counted(queue) == {}


def test_a_replacement_that_violates_an_index_does_not_stop_other_jobs(queue):
    queue.jobs.create_index("body", unique=True)
    first, _ = queue.put_many([1, 2])
    job = queue.claim(renew=False)
    assert queue.put(2, id=first, replace=True) and job.extend(BRIEF)
    eventually(lambda: queue.get(first).state != "held")
    assert bodies(queue) == [2] and "violates an index" in queue.get(first).error


def test_a_job_whose_lease_has_ended_is_replaced_at_once(queue):
    queue.put("first", id="a")
    abandon(queue)
    assert queue.put("second", id="a", replace=True) and queue.jobs["a"]["body"] == "second"


@pytest.mark.parametrize("end", ["done", "retry", "release", "expire"])
def test_a_running_job_sees_its_cancellation_and_does_not_run_again(queue, end):
    queue.configure(keep=None)
    id, _ = queue.put_many([1, 2], key="k")
    job = queue.claim(renew=False)
    assert not queue.cancel(id) and not job.cancelled
    assert queue.cancel(id, running=True) and job.cancelled and queue.get(id).cancelled
    assert queue.claim() is None  # it is still running
    assert job.extend(BRIEF) if end == "expire" else getattr(job, end)()
    assert queue.claim(wait=DEADLINE).body == 2
    assert counted(queue) == {"held": 1, **({"done": 1} if end == "done" else {})}


@pytest.mark.parametrize("key", [None, "k"])
@pytest.mark.parametrize("in_transaction", [False, True])
@pytest.mark.needs("space")
def test_the_id_of_a_cancelled_job_is_free_once_its_worker_is_gone(db, queue, key, in_transaction):
    def put(body):
        if not in_transaction:
            return queue.put(body, id="a", key=key)
        with db.transaction() as tx:
            return tx.enqueue(queue, body, id="a", key=key)

    put("first")
    job = queue.claim(renew=False)
    assert queue.cancel("a", running=True) and put("early") is None and job.extend(BRIEF)
    eventually(lambda: queue.get("a") is None)
    assert put("second") == "a" and bodies(queue) == ["second"]


@pytest.mark.needs("space")
def test_a_put_gets_the_id_of_a_cancelled_job_that_a_claim_removes_meanwhile(queue):
    def race(number):
        return queue.put("new", id="a") if number else queue.claim("other")

    for _ in range(10):
        queue.put("old", id="a")
        job = queue.claim(renew=False)
        assert queue.cancel("a", running=True) and job.extend(BRIEF)
        eventually(lambda: queue.get("a") is None)
        assert run_threads(race, 2) == [None, "a"] and queue.cancel("a")


def test_the_lease_of_a_large_job_is_extended_without_a_write_of_the_job(db, queue, backend):
    id = queue.put(LARGE)
    job = queue.claim(renew=False)
    version = queue.jobs[id].version
    assert job.extend(1.5 * HOUR)
    assert queue.jobs[id].version == version or not backend.has_engine  # it has lease documents
    assert 1.5 * HOUR <= seconds_from_start(queue.get(id)) < 2 * HOUR
    assert job.extend(9 * HOUR) and 9 * HOUR <= seconds_from_start(queue.get(id)) < 10 * HOUR
    assert job.extend(BRIEF)
    eventually(lambda: counted(queue) == {"ready": 1})
    assert queue.job(job.receipt).lost
    with pytest.raises(velocity.ConflictError), db.transaction() as tx:
        tx.done(job)
    assert queue.claim().done() and queue.claim() is None
    assert db[queue.name].count({"state": {"$ne": "settings"}}) == 0
