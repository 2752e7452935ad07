"""Schedules while the database's clock is set forward and back."""

import threading
import time
from contextlib import ExitStack
from datetime import UTC, datetime

import pytest

import velocity
from support.clocks import engines_ahead
from support.queues import BRIEF, HOUR
from support.threads import running
from support.waiting import DEADLINE, eventually
from velocity.py.api.queue import timer

DAY = 24 * HOUR


@pytest.fixture(autouse=True)
def frequent_reviews(monkeypatch):
    monkeypatch.setattr(timer, "REVIEW_INTERVAL", BRIEF)
    monkeypatch.setattr(timer, "REVIEW_INTERVAL_MAX", BRIEF)


def due_in(queue):
    return queue.schedules()[0].due.timestamp() - time.time()


@pytest.mark.parametrize("key", [None, "k"])
@pytest.mark.parametrize("consumer", ["work", "wait", "poll"])
def test_a_running_consumer_recovers_by_itself(tmp_path, consumer, key):
    def handle(job):
        job.done()
        is_corrected = datetime.fromisoformat(job.id[2:]).timestamp() < time.time() + DAY
        (stop if is_corrected else began).set()

    def consume():
        if consumer == "work":
            queue.work(handle, stop=stop)
        while not stop.is_set():
            if job := queue.claim(wait=1 if consumer == "wait" else 0):
                handle(job)

    began, stop = threading.Event(), threading.Event()
    with engines_ahead(30 * DAY), velocity.open(tmp_path) as db:
        db.queue("jobs").schedule("a", 0, every=0.1, key=key)
    with ExitStack() as stack, engines_ahead(30 * DAY):
        queue = stack.enter_context(velocity.open(tmp_path)).queue("jobs", lease=HOUR)
        stack.enter_context(running(consume))
        stack.callback(stop.set)
        assert began.wait(DEADLINE)
        with engines_ahead(0):
            assert stop.wait(DEADLINE)


def test_a_retry_at_the_wrong_date_does_not_stop_a_schedule_without_overlap(caplog):
    with velocity.open() as db:
        queue = db.queue("jobs")
        with engines_ahead(30 * DAY):
            queue.schedule("a", 0, every=BRIEF, overlap=False)
            assert queue.claim(wait=DEADLINE).retry(delay=HOUR)
        assert queue.claim(wait=DEADLINE).attempts == 1
        eventually(lambda: "the clock has gone back" in caplog.text)


@pytest.mark.parametrize("seconds", [90, 600])
def test_a_small_step_back_repeats_no_occurrence(seconds):
    with velocity.open() as db:
        queue = db.queue("jobs")
        queue.schedule("a", 0, cron="* * * * *")
        with engines_ahead(seconds):
            assert queue.claim().done()
            following = queue.schedules()[0].due
        queue.schedule("a", 0, cron="* * * * *")
        assert queue.schedules()[0].due >= following


def test_an_interval_begins_anew_after_a_small_step_back():
    with velocity.open() as db:
        queue = db.queue("jobs")
        queue.schedule("a", 0, every=60)
        with engines_ahead(90):
            assert (job := queue.claim()).done()
        eventually(lambda: due_in(queue) <= 60)
        with engines_ahead(90):
            assert queue.claim().id != job.id


def test_a_clock_that_has_been_reset_moves_no_schedule(tmp_path):
    with velocity.open(tmp_path) as db:
        db.queue("jobs").schedule("a", 0, every=DAY)
        stored = db.queue("jobs").schedules()
    behind = datetime(2001, 1, 1, tzinfo=UTC).timestamp() - time.time()
    with engines_ahead(int(behind)), velocity.open(tmp_path) as db:
        db.queue("jobs").schedule("a", 0, every=DAY)
        assert db.queue("jobs").schedules() == stored


def test_a_read_only_handle_opens_a_queue_whose_schedule_is_ahead(tmp_path):
    with engines_ahead(30 * DAY), velocity.open(tmp_path) as db:
        db.queue("jobs").schedule("a", 0, every=1)
    with velocity.open(tmp_path, read_only=True) as db:
        assert due_in(db.queue("jobs")) > DAY
