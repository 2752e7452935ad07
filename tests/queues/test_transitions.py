"""The state machine in Python agrees with the core's, for each kind of job, event and rule."""

from itertools import product

import pytest

import velocity
from velocity._core.engine import set_fixed_time
from velocity.py.api.queue import events
from velocity.py.api.queue.arguments import FOREVER, SECOND, UNSET
from velocity.py.api.queue.documents import BLOCKED, position_of
from velocity.py.api.queue.events import Event
from velocity.py.api.queue.settings import stored_settings
from velocity.py.api.queue.transitions import (
    LEASE_ENDED,
    PROMOTION,
    TIME_ENDED,
    Rules,
    transition,
)

NOW, TOKEN = 4 * 10**18, 0x5EED_0123_4567


def at(seconds):
    return NOW + seconds * SECOND


NEW = {"topic": "t", "priority": 0, "attempts": 0, "body": 1, "sequence": at(-100)}
CLAIM = {"token": TOKEN, "attempts": 1, "claims": 1, "claimed": at(-50), "max_attempts": 3}
JOB = NEW | CLAIM | {"position": at(-90), "worker": "w"}
STATES = {
    "held": {"state": "held", "due": at(10)},
    "held with a time limit": {"state": "held", "due": at(10), "deadline": at(15)},
    "lease ended": {"state": "held", "due": at(-5)},
    "lease ended before the time limit": {"state": "held", "due": at(-5), "deadline": at(-2)},
    "timed out": {"state": "held", "due": at(-5), "deadline": at(-5)},
    "ready": {"state": "ready", "due": at(-90)},
    "delayed": {"state": "delayed", "due": at(30)},
    "due": {"state": "delayed", "due": at(-1)},
    "done": {"state": "done", "due": at(-1)},
    "dead": {"state": "dead", "due": at(-1)},
}
REPLACEMENT = NEW | {"body": 2, "state": "ready", "due": at(-20)}
PENDING = [{}, {"cancelled": True}, {"next": REPLACEMENT, "next_expiry": at(500)}]  # if it is held
HISTORIES = [
    {},
    {"error": TIME_ENDED, "max_attempts": 1},
    {"error": TIME_ENDED, "attempts": 2, "claims": 5},
    {"error": LEASE_ENDED, "attempts": 2, "claims": 3, "released": TOKEN},
    {"error": {"code": 1}, "traceback": "...", "attempts": 3, "claims": 3},
]
ERROR = {"error": "failed", "traceback": None}
EVENTS = [
    PROMOTION,
    *(Event(events.DONE, TOKEN, keep, 0, {"result": 1}) for keep in (0, SECOND, FOREVER)),
    *(Event(events.RETRY, TOKEN, delay, SECOND, ERROR) for delay in (UNSET, 0, SECOND)),
    Event(events.FAIL, TOKEN, 0, 0, ERROR),
    *(Event(events.RELEASE, TOKEN, delay) for delay in (0, SECOND)),
    *(Event(events.RETURN, TOKEN, uncounted) for uncounted in (0, 2)),
    *(Event(kind, TOKEN, n * SECOND) for kind in (events.EXTEND, events.RENEW) for n in (1, 20)),
    *(Event(events.EXTEND, TOKEN, SECOND, limit) for limit in (SECOND, FOREVER)),
    Event(events.UNCLAIM, TOKEN),
    *(Event(kind, TOKEN + 1) for kind in (events.DONE, events.UNCLAIM)),
    *map(Event, (events.CANCEL, events.CANCEL_RUNNING, events.REVIVE)),
]
SETTINGS = [{}, {"backoff": 1, "keep_dead": 100}, {"backoff": 60, "keep_dead": 0}, {"backoff": 0}]


@pytest.fixture
def queue():
    with velocity.open() as db:
        queue = db.queue("jobs")
        queue.put_many([], key="k")
        set_fixed_time(NOW)
        try:
            yield queue
        finally:
            set_fixed_time(0)


def comparable(job):
    """The core leaves the position of a waiting job to its next claim."""
    return job and {k: v for k, v in job.items() if v is not None and k != "position"}


def in_core(queue, job, event):
    """Return whether the event applies, and the job and its expiry after the next promotion."""
    queue._jobs.put("a", job)
    applied = None
    if event != PROMOTION:
        target = ["a", event.token, event.duration if event.kind == events.RENEW else event.fields]
        [applied] = queue._state.store.apply(event.kind, [target], event.duration, event.backoff)
    queue._state.promote()
    if (stored := queue._jobs.get("a")) is None:
        return applied, None, 0
    return applied, comparable(stored.to_dict()), stored.expires and stored.expires.timestamp()


def in_python(job, event, rules):
    applied = None if event == PROMOTION else transition(job, event, rules, NOW) is not None
    expiry = 0
    for each in (event, PROMOTION):
        if change := transition(job, each, rules, NOW):
            job, expiry = change.applied_to(job), change.expiry or expiry
        if job is None:
            return applied, None, 0
    if job["due"] == BLOCKED:  # it is the only job of its key
        job = job | {"state": "ready", "due": position_of(job)}
    return applied, comparable(job), expiry / SECOND or None


@pytest.mark.parametrize("settings", SETTINGS, ids=str)
@pytest.mark.parametrize("state", STATES)
def test_each_event_has_the_same_outcome(queue, state, settings):
    queue.configure(**settings)
    rules = Rules.of(stored_settings(queue._jobs))
    pending = PENDING if STATES[state]["state"] == "held" else [{}]
    for history, arrived, key, event in product(HISTORIES, pending, [{}, {"key": "k"}], EVENTS):
        job = JOB | STATES[state] | history | arrived | key
        assert in_python(job, event, rules) == in_core(queue, job, event), (job, event)
