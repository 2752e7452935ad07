"""Seeded random calls on a queue, compared with a model. Workers die, and the database restarts.

tests/queues/test_kills.py does the same with processes and signals.
"""

import itertools
import random
from collections import Counter
from dataclasses import dataclass

import pytest

from support.queues import HOUR, LARGE, counted
from support.waiting import eventually

pytestmark = pytest.mark.needs("atomic")

STEPS, ATTEMPTS, INSTANT = 200, 2, 0.001
TOPICS = ["a", "b", "c"]
WAITING = "ready", "delayed"


@dataclass
class Expected:
    """`state` does not depend on the key. `position` and `sequence` are ticks of the model."""

    body: list
    topic: str
    priority: int
    key: str | None
    state: str
    position: int
    sequence: int
    attempts: int = 0
    receipt: str = ""
    cancelled: bool = False
    next: Expected | None = None


class Run:
    """`jobs`, `paused` and `key_limit` are the model."""

    def __init__(self, store, seed, rules):
        self.store, self.random, self.rules = store, random.Random(seed), rules
        self.jobs, self.receipts, self.fences = {}, [], Counter()
        self.paused, self.key_limit, self.ticks = set(), 1, itertools.count()
        self.attach(store.open())

    def attach(self, db):
        self.db, self.queue = db, db.queue("jobs", lease=HOUR, max_attempts=ATTEMPTS)

    def some_id(self):
        return f"j{self.random.randrange(24)}"

    def uses_rule(self, share):
        return self.rules and self.random.random() < share

    def put(self):
        id, topic, priority = self.some_id(), self.random.choice(TOPICS), self.random.randrange(3)
        key, replace = (
            self.random.choice("xyz") if self.uses_rule(0.5) else None,
            self.uses_rule(0.3),
        )
        delay = self.random.choice([None] * 5 + [HOUR, None if key or replace else INSTANT])
        body = [tick := next(self.ticks), LARGE if self.uses_rule(0.1) else ""]
        options = {"id": id, "topic": topic, "priority": priority, "delay": delay, "key": key}
        if not replace and self.random.random() < 0.25:
            with self.db.transaction() as tx:
                result = tx.enqueue(self.queue, body, **options)
        else:
            result = self.queue.put(body, **options, replace=replace)
        assert result == (None if id in self.jobs and not replace else id)
        new = Expected(body, topic, priority, key, WAITING[delay == HOUR], tick, tick)
        if result and id in self.jobs and self.jobs[id].state == "held":
            self.jobs[id].next = new
        elif result:
            self.jobs[id] = new
            if delay == INSTANT:
                eventually(lambda: self.queue.get(id).state == "ready", every=INSTANT)

    def may_start(self, job):
        if job.state != "ready" or self.paused & {None, job.topic}:
            return False
        return job.key is None or job is self.turn_of(job.key)

    def turn_of(self, key):
        same = [job for job in self.jobs.values() if job.key == key]
        line = [job for job in same if job.state in WAITING]
        if sum(job.state == "held" for job in same) >= self.key_limit:
            return None
        if self.key_limit > 1:
            return min(line, key=lambda job: (job.state == "delayed", job.position))
        return min(line, key=lambda job: (not job.attempts, job.attempts, job.sequence))

    def next_job(self, topics):
        ready = [
            job
            for job in self.jobs.values()
            if self.may_start(job) and job.topic in (topics or TOPICS)
        ]
        return min(ready, key=lambda job: (-job.priority, job.position), default=None)

    def claim(self):
        count = self.random.randint(1, 3)
        topics = self.random.sample(TOPICS, self.random.randrange(3))
        claimed = self.queue.claim_many(count, topics or None)
        for job in claimed:
            expected = self.next_job(topics)
            assert expected is self.jobs[job.id] and job.body == expected.body
            expected.state, expected.receipt = "held", job.receipt
            expected.attempts += 1
            assert job.attempts == expected.attempts and job.fence > self.fences[job.id]
            self.fences[job.id] = job.fence
            self.receipts.append(job.receipt)
        assert len(claimed) == count or self.next_job(topics) is None

    def settle(self):
        if not self.receipts:
            return
        current = [job.receipt for job in self.jobs.values() if job.state == "held"]
        job = self.queue.job(receipt := self.random.choice(self.receipts[-2:] + current))
        assert job.lost is not (held := receipt in current)
        job._lost = None  # so that the database decides
        ends = {
            **{verb: getattr(job, verb) for verb in ("done", "retry", "fail", "release")},
            "retry later": lambda: job.retry(HOUR),
            "release later": lambda: job.release(delay=HOUR),
            "shut down": lambda: job.release(keep_position=True),
            "die": lambda: job.extend(INSTANT),
        }
        assert ends[verb := self.random.choice(list(ends))]() is held
        if held:
            self.end_attempt(job.id, verb)
            eventually(
                lambda: getattr(self.queue.get(job.id), "state", "") != "held", every=INSTANT
            )

    def end_attempt(self, id, verb):
        job = self.jobs.pop(id)
        if job.next:
            self.jobs[id] = job.next
        elif verb != "done" and not job.cancelled:
            self.jobs[id] = job
            job.attempts -= verb in ("release", "release later", "shut down")
            job.state = "dead" if verb == "fail" or job.attempts >= ATTEMPTS else "ready"
            if job.state == "ready" and verb.endswith("later"):
                job.state = "delayed"
            if verb in ("retry", "release"):
                job.position = next(self.ticks)

    def administer(self):
        id, topic = self.some_id(), self.random.choice(TOPICS)
        state = (job := self.jobs.get(id)) and job.state
        if (choice := self.random.random()) < 0.1:
            purged = [
                id for id, job in self.jobs.items() if job.topic == topic and job.state in WAITING
            ]
            assert self.queue.purge(topic) == len([self.jobs.pop(id) for id in purged])
            for job in self.jobs.values():
                if job.next and job.next.topic == topic:
                    job.next = None
        elif state == "held" and self.uses_rule(0.7):
            assert self.queue.cancel(id, running=True)
            job.cancelled, job.next = True, None
        elif choice < 0.5:
            assert self.queue.cancel(id) is (state not in (None, "held"))
            if state not in (None, "held"):
                del self.jobs[id]
        else:
            assert self.queue.revive(id) is (state == "dead")
            if state == "dead":
                job.state, job.attempts = "ready", 0
                job.position = job.sequence = next(self.ticks)

    def change_rules(self):
        if self.paused:
            self.queue.resume(self.paused.pop())
        elif self.random.random() < 0.5:
            self.paused.add(topic := self.random.choice([None, *TOPICS]))
            self.queue.pause(topic)
        else:
            self.key_limit = self.random.randint(1, 3)
            self.queue.configure(key_limit=self.key_limit)

    def check_counts(self):
        topic = self.random.choice([None, *TOPICS])
        expected = Counter(job.state for job in self.jobs.values() if topic in (None, job.topic))
        found = Counter(counted(self.queue, topic))
        for counts in (expected, found) if self.rules else ():  # a blocked job counts as delayed
            counts["ready"] += counts.pop("delayed", 0)
        assert found == expected


@pytest.mark.parametrize("seed", [1, 2], indirect=True)
@pytest.mark.parametrize(
    "rules", [False, pytest.param(True, marks=pytest.mark.needs("queue_rules"))]
)
@pytest.mark.needs("space")
def test_random_calls_agree_with_the_model(store, seed, rules):
    run = Run(store, seed, rules)
    restart_at = run.random.randrange(STEPS // 4, STEPS)
    if rules and seed % 2:
        run.key_limit = 2
        run.queue.configure(key_limit=2)
    steps = [run.put, run.claim, run.settle, run.administer, run.check_counts, run.change_rules]
    for number, step in enumerate(run.random.choices(steps, [5, 4, 5, 2, 1, rules], k=STEPS)):
        if number == restart_at and store.durable:
            run.attach(store.reopen())
        step()
    assert sorted(job.id for job in run.queue.list()) == sorted(run.jobs) and len(run.receipts) > 10
