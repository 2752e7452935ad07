"""Checks a queue's stored settings, keys, replacements, pauses, cancellations and schedules.

Every claim has a topic, so it does not matter which schedules are due.
"""

from datetime import date, datetime
from decimal import Decimal

from support.releases.archives import FOREVER
from support.releases.manifests import fingerprint
from support.waiting import DEADLINE
from velocity import Job, Queue, VelocityDB

NAME, HALTED = "ruled", "halted"
BODY = {"net": Decimal("19.90"), "day": date(2024, 2, 29), "at": datetime(2024, 2, 29, 12, 0, 0, 1)}
LARGE = "a large body " * 2000
SETTINGS = ("lease", "max_attempts", "backoff", "time_limit", "keep", "keep_dead", "key_limit")
JOBS = (
    "k4",
    "k3",
    "k2",
    "k1",
    "paused",
    "replaced",
    "replaced and lapsed",
    "debounced",
    "cancelled",
    "cancelled and lapsed",
    "large",
    "large and lapsed",
    "done",
    "dead",
)


def describe(db: VelocityDB) -> dict:
    queue, jobs = db.queue(NAME, create=False), {}
    for id in JOBS:
        job = queue.get(id)
        jobs[id] = job and [
            job.state,
            job.topic,
            job.key,
            job.attempts,
            job.blocked,
            job.cancelled,
            fingerprint(job.body),
            fingerprint(job.result),
        ]
    dead = queue.get("dead")
    return {
        **{f"job {id!r}": job for id, job in jobs.items()},
        "the dead job": [
            dead.error,
            dead.traceback,
            dead.worker,
            dead.max_attempts,
            *(each.timestamp() for each in (dead.created, dead.started, dead.finished)),
        ],
        "settings": {name: queue.settings()[name] for name in SETTINGS},
        "pauses": [queue.paused(), queue.paused_topics(), db.queue(HALTED, create=False).paused()],
        "schedules": [
            [
                each.name,
                fingerprint(each.body),
                each.topic,
                each.priority,
                each.key,
                each.every,
                each.cron,
                each.timezone,
            ]
            for each in queue.schedules()
        ],
        "the next rare job": [
            each.due.timestamp() for each in queue.schedules() if each.name == "rare"
        ],
        "held jobs": sorted(job.id for job in queue.list("held")),
    }


def check_state(db: VelocityDB, expected: dict) -> None:
    """Check the jobs and rules without writing."""
    assert describe(db) == expected["described"]


def check_and_work(db: VelocityDB, expected: dict) -> None:
    """Check the jobs and rules, and then that each rule still applies."""
    check_state(db, expected)
    queue = db.queue(NAME)
    receipts = expected["receipts"]
    held = {id: queue.job(receipts[id]) for id in ("k4", "replaced", "cancelled", "large")}
    _check_pauses(queue, db.queue(HALTED, lease=FOREVER))
    _check_keys_and_settings(queue, held["k4"])
    _check_replacements(queue, held["replaced"])
    _check_cancellations(queue, held["cancelled"])
    _check_large_jobs(queue, held["large"])
    _check_schedules(queue, expected)


def _claim(queue: Queue, topic: str) -> Job:
    job = queue.claim(topic, wait=DEADLINE, renew=False)
    assert job is not None, topic
    return job


def _check_pauses(queue: Queue, halted: Queue) -> None:
    assert queue.claim("paused") is None
    assert halted.claim() is None
    queue.resume("paused")
    halted.resume()
    assert _claim(queue, "paused").id == "paused"
    assert _claim(halted, "default").id == "waits"


def _check_keys_and_settings(queue: Queue, held: Job) -> None:
    queue.put(0, id="k0", topic="keyed", key="ada é", priority=99)
    for id in "k3", "k2", "k1", "k0":
        following = _claim(queue, "keyed")
        assert following.id == id
        assert queue.claim("keyed") is None  # the stored `key_limit` is 2
        assert held.done(id)
        held = following
    assert queue.get("k4").result == "k3"  # the stored `keep`
    assert held.retry() is True
    assert queue.get("k0").state == "delayed"  # the stored `backoff`


def _check_replacements(queue: Queue, held: Job) -> None:
    assert held.done()
    for topic in "replaced", "replaced and lapsed":
        job = _claim(queue, topic)
        assert (job.body, job.attempts) == ("the replacement", 1)


def _check_cancellations(queue: Queue, held: Job) -> None:
    assert held.cancelled
    held.retry(delay=0)
    assert queue.get("cancelled") is None
    assert queue.claim(["cancelled", "cancelled and lapsed"]) is None


def _check_large_jobs(queue: Queue, held: Job) -> None:
    assert queue.claim("large") is None
    assert held.extend()
    assert held.done()
    job = _claim(queue, "large and lapsed")
    assert (job.body, job.attempts) == (LARGE, 2)
    assert job.retry() is True
    assert queue.get(job.id).state == "dead"


def _check_schedules(queue: Queue, expected: dict) -> None:
    missed = _claim(queue, "overdue")
    name, _, due = missed.id.rpartition("@")
    assert name == "overdue"
    assert round(datetime.fromisoformat(due).timestamp() - expected["overdue"]) == 0
    assert fingerprint(missed.body) == fingerprint(BODY)
    assert queue.unschedule("overdue")
    assert queue.unschedule("leap day")

    # Declaring a stored schedule again must not move its next occurrence.
    queue.schedule("rare", BODY, every=FOREVER, topic="rare", priority=3, key="reports")
    occurrences = [each.due.timestamp() for each in queue.schedules()]
    assert occurrences == expected["described"]["the next rare job"]
