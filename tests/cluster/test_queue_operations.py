"""The calls of queues and locks as operations of the log."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.nodes import Nodes
from support.threads import running
from support.waiting import DEADLINE, eventually
from velocity.py.api.queue.events import UNCLAIM


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), timeout=DEADLINE) as nodes:
        yield nodes


@pytest.fixture(params=["node", "client"])
def db(request, cluster):
    with velocity.connect(cluster.addresses["n2"], timeout=DEADLINE) as client:
        yield cluster.nodes["n2"] if request.param == "node" else client
    cluster.agree()


@pytest.fixture
def queue(db):
    queue = db.queue("jobs")
    queue.configure(lease=600)
    yield queue
    db.drop_collection("jobs")


def calls_of(changes, count):
    """Return the number of calls in the log that have made the next changes."""
    return len({changes.next(DEADLINE).sequence for _ in range(count)})


def test_many_jobs_are_claimed_renewed_and_completed_in_one_call_each(queue):
    queue.put_many(range(500))
    with queue.jobs.watch() as changes:
        jobs = queue.claim_many(400)
        assert calls_of(changes, 400) == 1
        jobs += queue.claim_many(100, lease=650)
        assert calls_of(changes, 100) == 1
        queue._state.renewer().advance_clock(201)
        assert calls_of(changes, 500) == 1
        assert all(queue.done_many(jobs))
        assert calls_of(changes, 500) == 1


def test_a_batch_of_renewals_tells_the_lost_leases_apart(queue):
    queue.put_many(range(1500))
    jobs = queue.claim_many(1500)
    queue.jobs.delete_many([job.id for job in jobs[::7]])
    queue._state.renewer().advance_clock(201)
    eventually(lambda: [job for job in jobs if job.lost] == jobs[::7])


def test_a_claim_without_work_writes_no_entry(cluster, queue):
    queue.put(1, delay=600)
    writes = cluster.nodes["n2"]._backend.node.writes
    before = writes._number
    assert queue.claim() is None and writes._number == before


def test_large_jobs_leave_no_lease_documents(db, queue):
    queue.put_many(["x" * 20_000] * 2)
    first, second = queue.claim_many(2)
    assert db[queue.name].count({"state": "lease"}) == 2
    with db.transaction() as tx:
        tx.done(second)
    assert first.done() and db[queue.name].count({"state": {"$ne": "settings"}}) == 0


def test_a_claim_is_undone_after_its_job_has_died_of_it(queue):
    queue.configure(max_attempts=1)
    id = queue.put(1, key="a")
    job = queue.claim(lease=0.001, renew=False)
    eventually(lambda: queue.claim() is None and queue.jobs[id]["state"] == "dead")
    targets = [[id, job._token + 1, None], [id, job._token, None]]
    assert queue._state.store.apply(UNCLAIM, targets, 0, 0) == [False, True]
    assert queue.claim().attempts == 1


@pytest.mark.slow
@pytest.mark.parametrize(("lease", "time_limit"), [(2, None), (20, None), (60, 2)])
def test_a_lease_starts_after_a_late_commit(tmp_path, lease, time_limit):
    with Nodes(tmp_path) as nodes, ThreadPoolExecutor(1) as pool:
        for name in ("n1", "n2"):
            nodes.start(name, None if name == "n1" else "n1", flags=["--election-timeout", "5"])
        with velocity.connect(nodes.address("n1"), timeout=DEADLINE) as db:
            eventually(lambda: all(each.role != "learner" for each in db.cluster.members()))
            queue = db.queue("jobs")
            queue.configure(max_attempts=1, time_limit=time_limit)
            queue.put_many([1, 2])
            assert queue.claim().done()
            nodes.pause("n2")
            claim = pool.submit(queue.claim, lease=lease, renew=False)
            time.sleep(2.5)  # the length of the stall
            resumed = time.time()
            nodes.resume("n2")
            job = claim.result(DEADLINE)
            assert job.attempts == 1
            assert queue.jobs[job.id]["due"] / 1e9 >= resumed + (time_limit or lease)


@pytest.mark.slow
@pytest.mark.parametrize("keep", [0, None])
def test_a_full_queue_is_drained(tmp_path, keep):
    with (
        Cluster(tmp_path, 1, max_memory="16MB", timeout=DEADLINE) as nodes,
        velocity.connect(nodes.addresses["n1"], timeout=DEADLINE) as db,
    ):
        queue, total = db.queue("jobs", lease=600, keep=keep), 0
        for count in (500, 1):
            with pytest.raises(velocity.MemoryLimitError):
                while total < 100_000:
                    total += len(queue.put_many(["x" * 1000] * count))
        assert queue.claim().retry(0, "x" * 2_000_000) and queue.claim().release()
        while jobs := queue.claim_many(total):
            with db.transaction() as tx:
                tx.done(jobs[0])
            if not (total := total - 1 - sum(queue.done_many(jobs[1:]))):
                break
        assert total == 0


def run_worker(queue, count, result):
    """Run `count` jobs, and return the most that were held at a time."""
    stop, held = threading.Event(), []

    def handle(job):
        held.append(queue.jobs.count({"state": "held"}, consistency="local"))
        return result(job)

    queue.put_many(range(count))
    with running(lambda: queue.work(handle, concurrency=8, stop=stop)):
        try:
            eventually(lambda: queue.jobs.count({"state": {"$in": ["done", "dead"]}}) == count)
        finally:
            stop.set()
    assert len(held) == count
    return max(held)


@pytest.mark.parametrize("db", ["node"], indirect=True)
def test_a_worker_on_a_node_completes_and_claims_in_one_entry(db, queue):
    queue.configure(keep=600)
    assert run_worker(queue, 400, lambda job: None) <= 8
    entries = (each.data() or b"" for each in db._backend.node._consensus.log.entries)
    assert sum(b"_queue_apply" in each and b"_queue_take" in each for each in entries) > 20


@pytest.mark.parametrize("db", ["node"], indirect=True)
def test_the_jobs_that_follow_a_rejected_completion_are_released(queue):
    queue.configure(keep=600, max_attempts=1)
    queue.jobs.create_index("result", unique=True, where={"state": "done"})
    run_worker(queue, 40, lambda job: job.body // 2)
    # The index also admits one job without its result.
    assert queue.counts() == {"delayed": 0, "ready": 0, "held": 0, "done": 21, "dead": 19}
