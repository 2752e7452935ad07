"""The methods of queues, jobs and locks."""

import select
import threading
from functools import partial

import velocity
from support.growth.cases.collection import Atomic
from support.growth.counts import LINEAR
from support.growth.dataset import DAY, Dataset
from support.waiting import DEADLINE
from velocity.py.api.queue.info import STATES


def claim(d: Dataset) -> velocity.Job:
    return d.queue.claim(renew=False)


def put_in_new_topic(d: Dataset) -> str:
    return d.queue.put("body", topic=d.new)


def dead_job(d: Dataset) -> str:
    job = claim(d)
    job.fail()
    return job.id


def listen(d: Dataset) -> list:
    return select.select([d.cleanup.enter_context(d.queue.listener())], [], [], DEADLINE)[0]


def work_once(d: Dataset) -> bool:
    stop = threading.Event()
    d.queue.work(lambda job: stop.set(), stop=stop)
    return stop.is_set()


def schedule(d: Dataset) -> bool:
    d.cleanup.callback(d.queue.unschedule, d.new)
    return d.queue.schedule(d.new, "body", every=DAY) is None


def pause(d: Dataset) -> bool:
    d.cleanup.callback(d.queue.resume, "default")
    return d.queue.pause("default") is None


def put_in_key(d: Dataset) -> list[str]:
    return d.queue.put_many([1, 2], topic=d.new, key=d.new)


def held_lock(d: Dataset) -> velocity.Lock:
    lock = d.db.lock(d.new, lease=DAY)
    assert lock.acquire(0, renew=False)
    return lock


Searching = partial(Atomic, indexed=True)
OfSchedule = partial(Atomic, before=schedule, needs=("atomic", "queue_rules"))
WithRules = partial(Atomic, before=pause, needs=("atomic", "queue_rules"), indexed=True)
OfJob = partial(Atomic, before=claim)
OfLock = partial(Atomic, before=held_lock)

CASES = {
    "Queue.name": Atomic(lambda d: d.queue.name),
    "Queue.jobs": Atomic(lambda d: d.queue.jobs.name),
    "Queue.put": Atomic(lambda d: d.queue.put("body")),
    "Queue.put delayed": Atomic(lambda d: d.queue.put("body", delay=DAY, id=d.new)),
    "Queue.put_many": Atomic(lambda d: d.queue.put_many(["a", "b"])),
    "Queue.claim": Searching(claim),
    "Queue.claim renewed": Searching(lambda d: d.queue.claim().done()),
    "Queue.claim rare topic": Searching(
        lambda d: d.queue.claim([d.new], renew=False), before=put_in_new_topic
    ),
    "Queue.claim two topics": Searching(lambda d: d.queue.claim([d.new, "default"], renew=False)),
    "Queue.claim nothing": Searching(lambda d: d.queue.claim([d.new]) is None),
    "Queue.claim_many": Searching(lambda d: len(d.queue.claim_many(3, renew=False)) == 3),
    "Queue.claim paused": WithRules(claim, before=lambda d: pause(d) and put_in_new_topic(d)),
    "Queue.claim key": WithRules(lambda d: d.queue.claim(d.new).done(), before=put_in_key),
    "Queue.put_many key": WithRules(put_in_key, before=put_in_key),
    "Queue.put replace": WithRules(lambda d: d.queue.put(1, id=d.new, replace=True)),
    "Queue.done_many": OfJob(lambda d: all(d.queue.done_many([d.prepared]))),
    "Queue.configure": WithRules(lambda d: d.queue.configure(backoff=d.n) is None),
    "Queue.settings": Atomic(lambda d: "lease" not in d.queue.settings()),
    "Queue.pause": WithRules(pause),
    "Queue.resume": WithRules(lambda d: d.queue.resume("default") is None),
    "Queue.paused": WithRules(lambda d: d.queue.paused("default")),
    "Queue.paused_topics": WithRules(lambda d: d.queue.paused_topics()),
    "Queue.work": Searching(work_once),
    "Queue.schedule": OfSchedule(schedule),
    "Queue.schedules": OfSchedule(lambda d: d.queue.schedules(), indexed=True),
    "Queue.unschedule": OfSchedule(lambda d: d.queue.unschedule(d.new)),
    "Queue.job": OfJob(lambda d: d.queue.job(d.prepared.receipt)),
    "Queue.listener": Searching(listen),
    "Queue.get": Atomic(lambda d: d.queue.get("held")),
    "Queue.wait": Atomic(lambda d: d.queue.wait("done", DEADLINE)),
    "Queue.counts": Searching(lambda d: all(d.queue.counts().values())),
    "Queue.counts rare topic": Searching(
        lambda d: d.queue.counts(d.new)["ready"], before=put_in_new_topic
    ),
    "Queue.oldest_age": Searching(lambda d: d.queue.oldest_age()),
    "Queue.oldest_age topic": Searching(lambda d: d.queue.oldest_age("default")),
    "Queue.topics": Searching(lambda d: d.queue.topics()),
    "Queue.list": Searching(lambda d: all(d.queue.list(state, limit=3) for state in STATES)),
    "Queue.list next page": Searching(
        lambda d: all(d.queue.list(limit=3, after=job.cursor) for job in d.prepared),
        before=lambda d: [d.queue.list(state, limit=1)[0] for state in STATES],
    ),
    "Queue.cancel": Searching(lambda d: d.queue.cancel(d.prepared), before=put_in_new_topic),
    "Queue.revive": Searching(lambda d: d.queue.revive(d.prepared), before=dead_job),
    "Queue.purge": Searching(lambda d: d.queue.purge(), LINEAR, destructive=True),
    "Queue.purge rare topic": Searching(lambda d: d.queue.purge(d.new), before=put_in_new_topic),
    "Job.lost": OfJob(lambda d: not d.prepared.lost),
    "Job.cancelled": OfJob(lambda d: not d.prepared.cancelled),
    "Job.receipt": OfJob(lambda d: d.prepared.receipt),
    "Job.done": OfJob(lambda d: d.prepared.done()),
    "Job.retry": OfJob(lambda d: d.prepared.retry(DAY)),
    "Job.fail": OfJob(lambda d: d.prepared.fail()),
    "Job.release": OfJob(lambda d: d.prepared.release()),
    "Job.extend": OfJob(lambda d: d.prepared.extend()),
    "Lock.name": OfLock(lambda d: d.prepared.name),
    "Lock.fence": OfLock(lambda d: d.prepared.fence),
    "Lock.lost": OfLock(lambda d: not d.prepared.lost),
    "Lock.acquire": Searching(held_lock),
    "Lock.acquire held": OfLock(lambda d: not d.db.lock(d.new).acquire(0), indexed=True),
    "Lock.release": OfLock(lambda d: d.prepared.release()),
    "Lock.extend": OfLock(lambda d: d.prepared.extend()),
    "Lock.locked": OfLock(lambda d: d.prepared.locked()),
}
