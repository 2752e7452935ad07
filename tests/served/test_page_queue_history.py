"""The throughput of a queue, and the history behind its charts."""

import random
from collections import Counter
from contextlib import closing
from functools import partial

import pytest

import velocity
from support.console import attached, console, fetch, request
from support.queues import HOUR, abandon
from support.waiting import eventually
from velocity.py.tools.console import sampler
from velocity.py.tools.console.queues import recorder, throughput
from velocity.py.tools.console.queues.throughput import Meter


@pytest.fixture(autouse=True)
def frequent_samples(monkeypatch):
    monkeypatch.setattr(recorder, "INTERVAL", 0.02)
    monkeypatch.setattr(recorder, "PAUSE_FACTOR", 0)
    monkeypatch.setattr(sampler, "INTERVAL", 0.05)


@pytest.fixture(params=["embedded", "client"])
def db(request):
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        with velocity.connect(server.addresses[0]) as client:
            yield db if request.param == "embedded" else client


def complete(queue, count, **options):
    queue.put_many(range(count), **options)
    for _ in range(count):
        queue.claim().done()


@pytest.mark.parametrize("keep", [0, None])
def test_the_meter_counts_each_outcome_once(db, keep):
    rng, queue, expected = random.Random(1), db.queue("jobs", lease=HOUR, keep=keep), Counter()
    for _ in range(300):
        queue.put("x" * rng.choice([1, 1, 20_000]), topic=rng.choice("abc"))
    held = queue.claim_many(5)
    outcomes = {"done": "completed", "retry": "failed", "fail": "failed", "release": None}
    with closing(Meter(queue)) as meter:
        for _ in range(200):
            held.append(queue.claim())
            rng.choice(held).extend()
            job, method = held.pop(rng.randrange(5)), rng.choice(list(outcomes))
            assert getattr(job, method)()
            if outcomes[method]:
                expected[job.topic, outcomes[method]] += 1
            if rng.random() < 0.2:
                queue.cancel(job.id)
        expected[abandon(queue).topic, "failed"] += 1
        assert queue.cancel(held[0].id, running=True) and held[0].retry()
        assert queue.put(1, id=held[1].id, replace=True) and held[1].retry()
        assert all(queue.done_many(held[2:4]))
        with db.transaction() as tx:
            tx.done(held[4])
        expected.update((job.topic, "completed") for job in held[2:])
        assert queue.purge()
        assert meter.read() == (expected, False)
        assert meter.read() == ({}, False)


def test_a_django_task_that_raised_counts_as_failed(db):
    queue = db.queue("jobs", keep=HOUR)
    queue.put_many(range(2), topic="a")
    with closing(Meter(queue)) as meter:
        queue.claim().done({"error": {"exception_class_path": "shop.Declined", "traceback": ""}})
        queue.claim().done({"error": None})
        assert meter.read().counts == {("a", "failed"): 1, ("a", "completed"): 1}


@pytest.mark.parametrize("limit", [("EVENTS_MIN", 200), ("BYTES_MAX", 50_000)])
def test_beyond_its_limits_the_meter_estimates(db, limit, monkeypatch):
    monkeypatch.setattr(throughput, *limit)
    monkeypatch.setattr(throughput, "SECONDS_MAX", 0)
    queue = db.queue("jobs", lease=HOUR)
    with closing(Meter(queue)) as meter:
        complete(queue, 1000)
        assert meter.read() == ({("default", "completed"): pytest.approx(1000, rel=0.05)}, True)
        complete(queue, 3)
        assert meter.read() == ({("default", "completed"): 3}, False)


def test_after_lost_changes_the_meter_estimates_and_continues(db):
    queue = db.queue("jobs", lease=HOUR)
    with closing(Meter(queue)) as meter:
        for _ in range(20):
            queue.put("x" * (1 << 20), delay=HOUR)
        assert meter.read() == ({}, True)
        complete(queue, 3)
        assert meter.read() == ({("default", "completed"): 3}, False)


def latest(url, topic=""):
    return [{}, *fetch(url, "queue/history", queue="jobs", topic=topic)["points"]][-1]


@pytest.mark.slow
def test_a_topic_without_stored_jobs_is_charted_across_a_restart(tmp_path):
    def is_charted(queue, topic):
        complete(queue, 1, topic=topic)
        status, found = request(url, "queue", queue="jobs")
        return status == 200 and any(
            t.get("completed") for t in found["topics"] if t["topic"] == topic
        )

    velocity.open(tmp_path / "data").close()
    with attached(tmp_path / "data") as url:
        for topic in ("before", "after"):
            with velocity.open(tmp_path / "data", share=True) as db:
                eventually(partial(is_charted, db.queue("jobs", lease=HOUR), topic))


def test_the_series_are_limited_and_include_the_one_in_view(monkeypatch):
    monkeypatch.setattr(recorder, "SERIES_MAX", 3)
    with velocity.open() as db, console(db) as page:
        db.queue("jobs").put(1, topic="f")
        for topic in "abcdef":
            db.queue("jobs").put(1, topic=topic)
        eventually(lambda: latest(page.url).get("ready") == 7)
        eventually(lambda: latest(page.url, "f").get("completed") == 0)
        point = latest(page.url, "f")
        assert point["ready"] == 2 and point["oldest_age"] > 0
        topics = fetch(page.url, "queue", queue="jobs")["topics"]
        assert (len(topics), sum("completed" in each for each in topics)) == (6, 2)
