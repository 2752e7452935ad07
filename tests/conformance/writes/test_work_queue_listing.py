"""Queue.list and Queue.topics, on every backend."""

import random
import time
from collections import Counter

import pytest

import velocity
from support.queues import BRIEF, HOUR, abandon, counted
from support.waiting import eventually
from velocity.py.api.queue.documents import BLOCKED, RESERVED
from velocity.py.api.queue.info import STATES, Place

pytestmark = pytest.mark.needs("atomic")


@pytest.fixture
def queue(scratch):
    return scratch.open().queue("jobs", lease=HOUR, max_attempts=1, keep=None)


def paged(queue, limit, **filter):
    found = page = queue.list(limit=limit, **filter)
    while len(page) == limit:
        page = queue.list(limit=limit, after=page[-1].cursor, **filter)
        found = found + page
    return found


def test_ready_jobs_are_listed_in_the_order_of_claims(store):
    queue = store.open().queue("jobs")
    assert queue.list() == queue.topics() == []
    for priority, topic in [(0, "y"), (2**63 - 1, "x"), (0, "é"), (-(2**63), "x"), (0, "x")]:
        queue.put_many([1, 2], priority=priority, topic=topic)
    assert queue.topics() == ["x", "y", "é"]
    assert [job.id for job in paged(queue, 3)] == [job.id for job in queue.claim_many(20)]


def test_a_job_has_its_times(queue):
    id = queue.put("a")
    [ready] = queue.list()
    assert (ready.started, ready.finished) == (None, None)
    assert abs((ready.created - ready.due).total_seconds()) < 60
    job = queue.claim()
    [held] = queue.list("held")
    assert ready.created == held.created and ready.due <= held.started < held.due
    assert (held.finished, held.max_attempts) == (None, 1)
    job.done(7)
    [done] = queue.list()
    assert held.started == done.started <= done.finished and done.result == 7
    assert done == queue.get(id) and done.cursor == queue.get(id).cursor


@pytest.mark.parametrize("size", [1, 20_000])
def test_a_job_whose_last_lease_ended_is_listed_as_dead(queue, size):
    id = queue.put("x" * size)
    abandon(queue)
    assert [(job.id, job.error) for job in queue.list("dead")] == [(id, "the lease expired")]
    assert queue.list("held") == [] and counted(queue) == {"dead": 1}


@pytest.mark.needs("queue_rules")
def test_blocked_and_replaced_jobs(queue):
    queue.pause("idle")
    first, second = queue.put_many([1, 2], key="k")
    assert [(job.id, job.key, job.blocked) for job in queue.list("delayed")] == [
        (second, "k", True)
    ]
    assert queue.topics() == ["default"]
    job = queue.claim(renew=False)
    queue.put(3, id=first, topic="new", replace=True)
    job.extend(BRIEF)
    [listed] = eventually(lambda: queue.list("ready", "new"))
    assert (listed.body, listed.attempts, listed.worker, listed.started) == (3, 0, None, None)
    assert counted(queue, "new") == {"ready": 1}


def test_a_cursor_outlasts_its_job(queue):
    queue.put_many(range(4))
    last = queue.list(limit=2)[-1]
    queue.cancel(last.id)
    assert [job.body for job in queue.list(after=last.cursor)] == [2, 3]


@pytest.mark.parametrize(
    ("topics", "priorities"), [(2, 2), pytest.param(300, 100, marks=pytest.mark.slow)]
)
def test_pages_agree_with_get_and_counts(queue, topics, priorities):
    """The documents are written directly, to get ties and every kind of unpromoted job."""
    rng, now = random.Random(topics), time.time_ns()
    past, future = now - HOUR * 10**9, now + HOUR * 10**9
    kinds = [
        *[("ready", {"state": "delayed"}), ("delayed", {"state": "delayed", "due": future})] * 4,
        *[(state, {"state": state}) for state in ("ready", "done", "dead")],
        ("delayed", {"state": "delayed", "due": BLOCKED, "position": past}),
        ("held", {"due": future}),
        ("held", {"due": future, "lease": {"token": 1, "due": future - 5000}}),
        ("held", {"due": future, "lease": {"token": 2, "due": past}}),
        ("ready", {"due": future, "lease": {"token": 1, "due": past}}),
        ("ready", {"position": past - 1}),
        ("ready", {"next": {"state": "delayed", "due": past, "topic": "0", "priority": 1}}),
        ("dead", {"max_attempts": 1, "next": None}),
        (None, {"cancelled": True}),
    ]
    documents, states = {}, {}
    for n in range(max(60, topics)):
        id = f"{rng.random()}"
        states[id], fields = kinds[n % len(kinds)]
        documents[id] = job = {
            "state": "held", "topic": str(rng.randrange(topics)), "token": 1, "attempts": 1,
            "priority": rng.randrange(priorities), "due": past + rng.randrange(2),
            "sequence": past + rng.randrange(2), **fields,
        }  # fmt: skip
        if lease := job.pop("lease", None):
            job["lease_id"] = f"{RESERVED}lease/{n}"
            documents[job["lease_id"]] = {"state": "lease", "job": id, **lease}
    queue._jobs.insert_many(documents.items())
    jobs = sorted(filter(None, map(queue.get, documents)), key=lambda j: Place.of_cursor(j.cursor))
    assert {job.id: job.state for job in jobs} == {id: s for id, s in states.items() if s}
    assert {job.due.timestamp() < time.time() for job in jobs if job.blocked} == {True}
    for topic in (None, "0", "1"):
        expected = [job for job in jobs if topic in (None, job.topic)]
        assert paged(queue, len(jobs) // 13, topic=topic) == expected
        assert counted(queue, topic) == Counter(job.state for job in expected)
        for state in STATES:
            assert queue.list(state, topic, 1000) == [j for j in expected if j.state == state]
    assert queue.oldest_age("0") > HOUR - 60


def test_without_a_limit_all_jobs_are_listed(queue):
    ids = queue.put_many(range(150))
    assert [job.id for job in queue.list()] == [job.id for job in queue.list("ready")] == ids


def test_invalid_arguments_are_refused(queue):
    places = [(9, 0, 0, 0, "a"), (0, 0, 2**63, 0, "a"), (0, 0, {}, 0, "a"), (0, 0, 0, 0, 1)]
    cursors = ["", "é", "abc", 5, b"abc", *(Place(*place).cursor for place in places)]
    invalid = {"state": ["lease", []], "topic": ["", 1], "limit": [0, "1"], "after": cursors}
    for name, values in invalid.items():
        for value in values:
            with pytest.raises(velocity.QueryError, match=f"{name} must be"):
                queue.list(**{name: value})
