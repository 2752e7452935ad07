"""A queue whose workers run release 0.3.0, which never unblocks a job that has attempts."""

import velocity
from support.mongodb import TIMEOUT, new_database
from support.queues import HOUR
from support.waiting import eventually


def test_a_producer_blocks_a_retry_only_after_a_current_worker_has_claimed():
    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as db:
        queue = db.queue("jobs")
        queue.configure(key_limit=2)
        queue.schedule("report", 0, every=HOUR)
        queue.put(0, id="retry", key="k", delay=HOUR)
        queue.jobs.update("retry", {"$set": {"attempts": 1}})  # as the old worker leaves it
        queue.put(0, id="first", key="k")
        assert not queue.get("retry").blocked
        assert queue.get("first").state == "ready"

        with velocity.connect(url, timeout=TIMEOUT) as worker:
            assert worker.queue("jobs", lease=HOUR).claim(renew=False).id == "first"

        def is_unblocked_by_its_put():
            queue.cancel("second")
            queue.put(0, id="second", key="k")
            return queue.get("second").state == "ready"

        eventually(is_unblocked_by_its_put)
