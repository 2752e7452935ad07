"""Seeded random calls on a queue, compared with a model. Workers die, and the database restarts.

tests/queues/test_kills.py does the same with processes and signals.
"""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import dataclass

import pytest

from support.queues import HOUR, counted
from support.waiting import eventually

pytestmark = pytest.mark.needs("atomic")

STEPS, ATTEMPTS, INSTANT = 160, 2, 0.001
TOPICS = ["a", "b", "c"]


@dataclass
class Expected:
    topic: str
    priority: int
    state: str
    attempts: int = 0
    receipt: str = ""


class Run:
    """`jobs` is the model. Its order is that in which the jobs last changed their state."""

    def __init__(self, store, seed):
        self.store, self.random = store, random.Random(seed)
        self.jobs, self.receipts, self.fences = {}, [], Counter()
        self.attach(store.open())

    def attach(self, db):
        self.db, self.queue = db, db.queue("jobs", lease=HOUR, max_attempts=ATTEMPTS)

    def move(self, id, state):
        self.jobs[id] = job = self.jobs.pop(id)
        job.state = state

    def some_id(self):
        return f"j{self.random.randrange(24)}"

    def put(self):
        id, topic, priority = self.some_id(), self.random.choice(TOPICS), self.random.randrange(3)
        delay = self.random.choice([None, None, None, INSTANT, HOUR])
        options = {"id": id, "topic": topic, "priority": priority, "delay": delay}
        if self.random.random() < 0.25:
            with self.db.transaction() as tx:
                result = tx.enqueue(self.queue, id, **options)
        else:
            result = self.queue.put(id, **options)
        assert result == (None if id in self.jobs else id)
        if result:
            self.jobs[id] = Expected(topic, priority, "delayed" if delay == HOUR else "ready")
            eventually(lambda: self.queue.get(id).state == self.jobs[id].state, every=INSTANT)

    def claim(self):
        count, topics = (
            self.random.randint(1, 3),
            self.random.sample(TOPICS, self.random.randrange(3)),
        )
        ready = [
            id
            for id, job in self.jobs.items()
            if job.state == "ready" and (job.topic in topics or not topics)
        ]
        claimed = self.queue.claim_many(count, topics or None)
        assert [job.body for job in claimed] == sorted(
            ready, key=lambda id: -self.jobs[id].priority
        )[:count]
        for job in claimed:
            expected = self.jobs[job.id]
            expected.state, expected.receipt = "held", job.receipt
            expected.attempts += 1
            assert job.attempts == expected.attempts and job.fence > self.fences[job.id]
            self.fences[job.id] = job.fence
            self.receipts.append(job.receipt)

    def settle(self):
        if not self.receipts:
            return
        receipt = self.random.choice(self.receipts[-5:])
        job, verb = (
            self.queue.job(receipt),
            self.random.choice(["done", "retry", "fail", "release", "die"]),
        )
        expected = self.jobs.get(job.id)
        held = expected is not None and (expected.state, expected.receipt) == ("held", receipt)
        assert job.lost is not held
        job._lost = None  # so that the database decides
        assert (job.extend(INSTANT) if verb == "die" else getattr(job, verb)()) is held
        if not held:
            return
        if verb == "done":
            del self.jobs[job.id]
            return
        expected.attempts -= verb == "release"
        self.move(job.id, "dead" if verb == "fail" or expected.attempts >= ATTEMPTS else "ready")
        eventually(lambda: self.queue.get(job.id).state == expected.state, every=INSTANT)

    def administer(self):
        id, topic = self.some_id(), self.random.choice(TOPICS)
        state = self.jobs[id].state if id in self.jobs else None
        if (choice := self.random.random()) < 0.1:
            purged = [
                id
                for id, job in self.jobs.items()
                if job.topic == topic and job.state in ("ready", "delayed")
            ]
            assert self.queue.purge(topic) == len([self.jobs.pop(id) for id in purged])
        elif choice < 0.5:
            assert self.queue.cancel(id) is (state not in (None, "held"))
            if state not in (None, "held"):
                del self.jobs[id]
        else:
            assert self.queue.revive(id) is (state == "dead")
            if state == "dead":
                self.jobs[id].attempts = 0
                self.move(id, "ready")

    def check_counts(self):
        topic = self.random.choice([None, *TOPICS])
        states = (job.state for job in self.jobs.values() if topic in (None, job.topic))
        assert counted(self.queue, topic) == Counter(states)


@pytest.mark.parametrize("seed", [1, 2], indirect=True)
@pytest.mark.needs("space")
def test_random_calls_agree_with_the_model(store, seed):
    run = Run(store, seed)
    restart_at = run.random.randrange(STEPS // 4, STEPS)
    steps = [run.put, run.claim, run.settle, run.administer, run.check_counts]
    for number, step in enumerate(run.random.choices(steps, [5, 3, 6, 2, 1], k=STEPS)):
        if number == restart_at and store.durable:
            run.attach(store.reopen())
        step()
    assert sorted(run.queue.jobs) == sorted(run.jobs) and len(run.receipts) > 10
