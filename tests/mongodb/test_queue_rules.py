"""The rules of a queue across clients, on sharded collections, and after a copy."""

import pytest

import velocity
from support.queues import BRIEF, HOUR, LARGE, abandon, bodies
from support.threads import run_threads
from support.waiting import DEADLINE
from velocity.py.mongodb.queue.keys import SWEPT


def test_a_busy_client_follows_a_rule_once_it_is_stored(db, other):
    queue, worker = db.queue("jobs"), other.queue("jobs")
    queue.put_many(range(3))
    assert worker.claim().done()
    queue.pause()
    assert worker.claim() is None
    queue.configure(keep=None)
    queue.resume()
    assert worker.claim().done() and queue.counts()["done"] == 1


@pytest.mark.parametrize("shard", [False, True])
def test_concurrent_puts_and_claims_keep_the_limit_of_a_key(db, other, shard):
    db.create_collection("jobs", consistency="strong", shard=shard)
    queues = [each.queue("jobs", lease=HOUR) for each in (db, other)]
    queues[0].configure(key_limit=2)

    def work(n):
        queue, done = queues[n % 2], []
        for _ in queue.put_many(range(3 * n, 3 * n + 3), key="k"):
            with queue.claim(wait=DEADLINE) as job:
                assert queue.jobs.count({"state": "held"}) <= 2
                done.append(job.body)
        return done

    assert sorted(sum(run_threads(work, 4), [])) == list(range(12))
    queues[0].put_many(list("abc"), delay=BRIEF)
    assert abandon(queues[0]).body == "a" and bodies(queues[0]) == list("abc")


def test_clients_continue_each_others_sweep(db, other):
    queue = db.queue("jobs")
    queue.put_many(range(SWEPT + 1), key="a", topic="long")
    queue.jobs.delete(queue.put_many(["removed", "next"], key="b")[0])
    assert queue.claim("default") is None and other.queue("jobs").claim("default").body == "next"


def test_a_claim_maintains_a_unique_index(db):
    queue = db.queue("jobs", lease=HOUR)
    queue.jobs.create_index("body", unique=True, where={"state": "ready"})
    id = queue.put("a", ttl=HOUR)
    job = queue.claim()
    assert (job.body, job.attempts, queue.jobs[id].expires) == ("a", 1, None)
    assert queue.put("a") and job.extend() and job.done()


def test_a_copy_continues_with_its_rules_and_leases(db, url):
    with velocity.open() as source:
        queue = source.queue("jobs")
        queue.put_many([LARGE, "second"], key="k")
        queue.put("paused", topic="idle")
        queue.pause("idle")
        abandon(queue)
        velocity.copy(source, url)
    queue = db.queue("jobs", create=False)
    with queue.claim(wait=DEADLINE) as job:
        assert (job.body, job.attempts, queue.claim()) == (LARGE, 2, None)
    assert bodies(queue) == ["second"]
