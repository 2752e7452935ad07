"""Workers of a queue in MongoDB die, also within a commit."""

import pymongo

from support.cluster.deployment import retried
from support.mongodb import connect_impatiently, new_servers
from support.queue_kills import Workers
from support.queues import BRIEF, HOUR
from support.waiting import eventually


def test_no_job_is_lost_or_has_its_effects_twice(tmp_path):
    with new_servers("transactionLifetimeLimitSeconds=5") as servers:
        [port] = servers.replica_set("rs")
        with Workers(f"mongodb://127.0.0.1:{port}/shop", tmp_path, 2) as workers:
            workers.wait_for_progress()
            workers.kill_some()
            workers.finish()


def test_a_job_that_an_open_transaction_blocks_delays_no_other(db, url):
    queue = db.queue("jobs", lease=HOUR)
    blocked, _ = queue.put_many(["blocked", "free"])
    queue.claim(lease=BRIEF, renew=False)
    eventually(lambda: queue.get(blocked).state == "ready")
    with pymongo.MongoClient(url) as client, client.start_session() as session:
        session.start_transaction()
        stored = client.get_default_database()[queue._jobs._source.documents.name]
        assert stored.update_one(
            {"_id": blocked}, {"$inc": {"_v.l": 1}}, session=session
        ).matched_count
        with connect_impatiently(url) as impatient:
            claimed = retried(lambda: impatient.queue("jobs").claim(lease=HOUR))
        assert claimed.body == "free" and queue.jobs[blocked]["state"] == "held"
        session.abort_transaction()
    assert queue.claim().id == blocked
