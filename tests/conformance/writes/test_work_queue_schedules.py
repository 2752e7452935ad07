"""Recurring jobs. Instead of waiting, most tests move a schedule into the past."""

import threading
from datetime import UTC, datetime, timedelta, timezone
from zoneinfo import ZoneInfo

import pytest

import velocity
from support.queues import BRIEF, HOUR, counted
from support.threads import run_threads
from support.waiting import DEADLINE, eventually
from velocity.py.api.queue import timer
from velocity.py.api.queue.documents import SCHEDULE
from velocity.py.api.queue.schedules import STEP

pytestmark = pytest.mark.needs("atomic", "queue_rules")

YEAR = 366 * 24  # hours


@pytest.fixture
def queue(scratch):
    return scratch.open().queue("jobs", lease=HOUR)


def rewind(queue, name, hours, microseconds=0):
    ns = -hours * HOUR * 10**9 - microseconds * 1000
    queue._jobs.update(SCHEDULE + name, {"$inc": {"due": ns, "schedule.next": ns}})


def occur(queue):
    """Let an occurrence of the hourly schedule pass, at a time that no earlier one had."""
    rewind(queue, "a", 1, microseconds=1)
    soon = datetime.now(UTC) + timedelta(minutes=1)
    eventually(lambda: queue.claim("unused") is None and due(queue) > soon)


def due(queue):
    return queue.schedules()[0].due


def time_of(job):
    return datetime.fromisoformat(job.id.rpartition("@")[2])


def test_a_waiting_claim_gets_occurrences_that_do_not_drift(queue):
    queue.schedule("a@b", {"n": 1}, every=0.05, topic="t", priority=3)
    first, second = (queue.claim("t", wait=DEADLINE) for _ in range(2))
    assert (first.body, first.priority, first.id[:4]) == ({"n": 1}, 3, "a@b@")
    intervals, drift = divmod(time_of(second) - time_of(first), timedelta(seconds=0.05))
    assert intervals >= 1 and not drift
    assert queue.unschedule("a@b") and not queue.unschedule("a@b")
    queue.purge()
    assert queue.schedules() == [] and queue.claim(wait=0.1) is None and first.done()


def test_schedules_are_listed_and_are_not_jobs(queue):
    tokyo = ZoneInfo("Asia/Tokyo")
    queue.schedule("b", None, every=timedelta(hours=1))
    queue.schedule("a", [1], cron="30  9 29 feb *", timezone=tokyo, key="k")
    assert (queue.purge(), counted(queue), queue.list(), queue.claim()) == (0, {}, [], None)
    a, b = queue.schedules()
    assert (a.body, a.key, a.cron, a.timezone) == ([1], "k", "30 9 29 feb *", "Asia/Tokyo")
    assert f"{a.due.astimezone(tokyo):%m-%d %T}" == "02-29 09:30:00"
    assert b == velocity.ScheduleInfo("b", None, "default", 0, None, HOUR, None, None, b.due, None)


def test_only_another_timing_moves_the_next_occurrence(queue):
    queue.schedule("a", "old", every=HOUR)
    first = due(queue)
    queue.schedule("a", "old", every=HOUR)
    queue.schedule("a", "new", every=timedelta(hours=1))
    assert due(queue) == first
    rewind(queue, "a", 1)
    queue.schedule("a", "new", every=2 * HOUR)
    job = queue.claim(wait=DEADLINE)
    assert (job.body, time_of(job)) == ("new", first - timedelta(hours=1))
    queue.schedule("a", "new", every=5 * HOUR)
    assert due(queue) >= first + timedelta(hours=4)


@pytest.mark.parametrize("timing", [{"every": HOUR}, {"cron": "7 7 29 2 *"}])
def test_missed_occurrences_become_one_job_whoever_starts(durable, timing):
    queue = durable.open().queue("jobs")
    queue.schedule("a", 0, **timing)
    first = due(queue)
    queue = durable.reopen().queue("jobs", lease=HOUR)
    rewind(queue, "a", 20 * YEAR)

    def start(number):
        if number % 2:
            queue.schedule("a", 0, **timing)
        return [time_of(job) for job in queue.claim_many(9) if job.done()]

    times = [time for each in [*run_threads(start, 4), start(0)] for time in each]
    assert times == [first - timedelta(hours=20 * YEAR)] and due(queue) == first


@pytest.mark.parametrize("key", [None, "k"])
@pytest.mark.parametrize("is_paused", [False, True])
def test_a_waiting_job_stands_for_later_occurrences(durable, key, is_paused):
    queue = durable.open().queue("jobs")
    queue.put("ahead", key=key)
    if is_paused:
        queue.pause()
    queue.schedule("a", 0, every=HOUR, key=key)
    first = due(queue) - timedelta(hours=1, microseconds=1)
    occur(queue)
    queue = durable.reopen().queue("jobs", lease=HOUR)
    occur(queue)
    queue.schedule("a", 0, every=HOUR, key=key)
    occur(queue)
    queue.resume()
    assert len(queue.list()) == 2 and queue.claim(wait=DEADLINE).done()
    assert time_of(queue.claim(wait=DEADLINE)) == first


ENDS = {  # of the first attempt, and whether the job is then still in progress
    "held": (lambda queue, job: True, True),
    "retry later": (lambda queue, job: job.retry(delay=HOUR), True),
    "retry now": (lambda queue, job: job.retry(delay=0), True),
    "cancelled, but held": (lambda queue, job: queue.cancel(job.id, running=True), True),
    "done": (lambda queue, job: job.done(), False),
    "dead": (lambda queue, job: job.fail("no"), False),
    "removed": (lambda queue, job: job.release() and queue.cancel(job.id), False),
}


@pytest.mark.parametrize("overlap", [True, False])
@pytest.mark.parametrize("end", ENDS)
def test_a_job_in_progress_skips_occurrences_only_without_overlap(scratch, end, overlap):
    queue, (settle, is_in_progress) = scratch.open().queue("jobs", lease=HOUR, keep=HOUR), ENDS[end]
    queue.schedule("a", 0, every=HOUR, overlap=overlap)
    occur(queue)
    job = queue.claim(wait=DEADLINE)
    assert settle(queue, job) and queue.schedules()[0].overlap is overlap
    for _ in range(2):
        occur(queue)
    later = [each for each in queue.list() if each.id != job.id]
    assert len(later) == (overlap or not is_in_progress)


def test_a_last_attempt_whose_lease_has_ended_is_not_in_progress(scratch):
    queue = scratch.open().queue("jobs", max_attempts=1)
    queue.schedule("a", 0, every=HOUR, overlap=False)
    occur(queue)
    assert queue.claim(wait=DEADLINE, lease=0.5, renew=False)
    eventually(lambda: counted(queue) == {"dead": 1})
    occur(queue)
    assert counted(queue) == {"dead": 1, "ready": 1}


def test_a_job_of_an_earlier_definition_only_prevents_an_overlap(queue):
    queue.schedule("a", 0, every=HOUR, topic="abandoned")
    occur(queue)
    queue.schedule("a", 0, every=HOUR)
    occur(queue)
    job, following = queue.claim("default", wait=DEADLINE), due(queue)
    queue.schedule("a", "new", every=HOUR, overlap=False)
    assert due(queue) == following
    occur(queue)
    assert queue.claim("default") is None and job.done()
    occur(queue)
    assert queue.claim("default", wait=DEADLINE).body == "new"


def test_racing_workers_never_overlap(queue):
    queue.schedule("a", 0, every=0.002, overlap=False)
    running, ids = threading.Lock(), []

    def work(_):
        for _ in range(5):
            with queue.claim(wait=DEADLINE) as job:
                assert running.acquire(blocking=False)
                ids.append(job.id)
                before = due(queue)
                eventually(lambda: due(queue) > before)  # noqa: B023
                assert counted(queue) == {"held": 1}
                running.release()

    run_threads(work, 3)
    assert queue.unschedule("a") and len(set(ids)) == 15


@pytest.mark.parametrize("timing", [{"every": HOUR}, {"cron": "7 7 29 2 *"}])
@pytest.mark.parametrize(
    "finder", ["schedule", "restart", pytest.param("timer", marks=pytest.mark.needs("space"))]
)
def test_a_schedule_from_a_clock_that_was_ahead_is_brought_forward(
    durable, monkeypatch, timing, finder
):
    if finder == "timer":
        monkeypatch.setattr(timer, "REVIEW_INTERVAL", BRIEF)
        monkeypatch.setattr(timer, "REVIEW_INTERVAL_MAX", BRIEF)
    queue = durable.open().queue("jobs")
    queue.schedule("a", 0, **timing)
    first = due(queue)
    rewind(queue, "a", -20 * YEAR)
    if finder == "schedule":
        queue.schedule("a", 0, **timing)
    elif finder == "restart":
        queue = durable.reopen().queue("jobs")
    else:
        eventually(lambda: due(queue).year < first.year + 10)
    assert timedelta() <= due(queue) - first < timedelta(seconds=DEADLINE) and not queue.list()


def test_the_last_day_of_the_month(queue):
    queue.schedule("a", 0, cron="0 23 L * *", timezone="Asia/Tokyo")
    following = due(queue).astimezone(ZoneInfo("Asia/Tokyo")) + timedelta(hours=1)
    assert f"{following:%d %T}" == "01 00:00:00"


def test_an_existing_job_with_the_id_stands_for_the_occurrence(queue):
    queue.schedule("a", "scheduled", every=HOUR)
    first = due(queue)
    queue.put("by hand", id=f"a@{(first - timedelta(hours=1)).isoformat()}")
    rewind(queue, "a", 1)
    assert [job.body for job in queue.claim_many(2)] == ["by hand"] and due(queue) == first


def test_a_key_keeps_runs_from_overlapping(queue):
    queue.schedule("a", 0, every=HOUR, key="a")
    rewind(queue, "a", 2)
    first = queue.claim(wait=DEADLINE)
    rewind(queue, "a", 1)
    assert queue.claim() is None and counted(queue) == {"held": 1, "delayed": 1} and first.done()
    assert time_of(queue.claim(wait=DEADLINE)) > time_of(first)


def test_a_busy_worker_enqueues_occurrences(persistent):
    def handler(job):
        stop.set()
        return [eventually(queue.purge) for _ in range(2)]

    persistent.open().queue("jobs").schedule("a", 0, every=BRIEF)
    queue, stop = persistent.reopen().queue("jobs", lease=HOUR, keep=HOUR), threading.Event()
    queue.work(handler, stop=stop)
    assert queue.unschedule("a") and queue.counts()["done"] == 1


@pytest.mark.parametrize(
    "field, value",
    [
        ("schedule", 5),
        ("schedule.job", None),
        ("schedule.next", "soon"),
        ("schedule.timing", {"every": 0}),
        ("schedule.timing", {"cron": "@daily", "timezone": "Not/Installed"}),
    ],
)
def test_a_broken_schedule_stops_nothing_and_can_be_repaired(queue, field, value):
    for name in "ab":
        queue.schedule(name, name, every=HOUR)
    queue._jobs.update(SCHEDULE + "a", {"$set": {field: value, "due": 1}})
    rewind(queue, "b", 1)
    assert [job.body for job in queue.claim_many(2, wait=DEADLINE) if job.done()] == ["b"]
    assert [bool(each.error) for each in queue.schedules()] == [True, False]
    queue.schedule("a", "a", every=HOUR)
    rewind(queue, "a", 1)
    assert queue.claim(wait=DEADLINE).body == "a" and queue.schedules()[0].error is None


def test_more_schedules_than_one_step_fall_due_together(queue):
    for n in range(STEP + 5):
        queue.schedule(f"s{n}", n, every=HOUR)
    queue._jobs.update_where({"state": "schedule"}, {"$set": {"due": 1}})
    bodies = [queue.claim(wait=DEADLINE, renew=False).body for _ in range(STEP + 5)]
    assert sorted(bodies) == list(range(STEP + 5)) and queue.claim() is None


def test_an_invalid_definition_leaves_the_stored_one(queue):
    queue.schedule("a", 0, every=HOUR)
    stored = queue.schedules()
    for message, arguments in {
        "either every": {},
        "every or cron": {"every": 1, "cron": "@daily"},
        "every must": {"every": 0},
        "requires cron": {"every": 1, "timezone": "UTC"},
        "cron must": {"cron": 5},
        "5 fields": {"cron": "* * * * * *"},
        "some date": {"cron": "0 0 30 2 *"},
        "unknown time zone": {"cron": "@daily", "timezone": "Mars/Olympus"},
        "timezone must": {"cron": "@daily", "timezone": timezone(timedelta(hours=1))},
        "name must be": {"every": 1, "name": ""},
        "name must not": {"every": 1, "name": SCHEDULE},
        "topic must": {"every": 1, "topic": ""},
        "overlap must": {"every": 1, "overlap": "no"},
        "key must": {"every": 1, "key": 5},
        "object": {"every": 1, "body": object()},
        "at most": {"every": 1, "body": bytes(15 << 20)},
    }.items():
        with pytest.raises((velocity.QueryError, velocity.SchemaError), match=message):
            queue.schedule(**{"name": "a", "body": 1} | arguments)
    assert queue.schedules() == stored


def test_only_a_changed_schedule_is_written(queue):
    times = datetime.now(ZoneInfo("Asia/Tokyo")), datetime.now(UTC)
    for version, value in enumerate([1, True, (1, 2), float("nan"), *times], 1):
        for _ in range(2):
            queue.schedule("a", {"z": value, "a": None}, every=HOUR, key="k")
            assert queue._jobs[SCHEDULE + "a"].version == version
