"""The jobs, rules and locks that earlier releases stored keep their meaning."""

import pytest

import velocity
from support.native_order import ORDER, is_order
from support.releases import queue_rules, queues
from support.releases.archives import FOREVER, each_store
from support.releases.legacy import check_native_values

pytestmark = pytest.mark.slow


@each_store("queues", "queue rules")
def test_jobs_and_locks_continue(archive):
    path, expected = archive.case("queues")
    assert velocity.verify(path).ok
    with velocity.open(path, read_only=True) as db:
        queues.check_state(db, expected)
    with velocity.open(path, storage_mode="persistent") as db:
        queues.check_and_work(db, expected)
        counts = db.queue(queues.NAME).counts()
        db.compact()
    with velocity.open(path, storage_mode="memory-first") as db:
        queue = db.queue(queues.NAME)
        assert queue.counts() == counts
        id = queue.put(ORDER, topic="native")
        job = queue.claim(topics=["native"])
        assert job.id == id and is_order(job.body) and job.done(ORDER)
        check_native_values(db)


@each_store("queue rules")
def test_rules_still_apply(archive):
    path, expected = archive.case("queue_rules")
    assert velocity.verify(path).ok
    with velocity.open(path, read_only=True) as db:
        queue_rules.check_state(db, expected)
    with velocity.open(path, storage_mode="persistent") as db:
        db.compact()
    with velocity.open(path, storage_mode="memory-first") as db:
        queue_rules.check_and_work(db, expected)


@each_store("queues")
def test_fences_increase(archive):
    """The writer's clock was 90 years ahead, so only stored state can yield higher fences."""
    path, fences = archive.case("fences")
    with velocity.open(path, storage_mode="persistent") as db:
        assert db.queue("work").claim(lease=FOREVER).fence > fences["job"]
        lock = db.lock("report", lease=FOREVER)
        assert lock.acquire(wait=0)  # no deadline: it does not wait
        assert lock.fence > fences["lock"]
