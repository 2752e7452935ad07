"""A worker combines the claims and completions of its jobs, whose outcomes stay independent."""

import asyncio
import random
import subprocess
import sys
import threading
from collections import Counter
from contextlib import ExitStack, contextmanager
from importlib.util import find_spec

import pytest

import velocity
from support.queues import HOUR, counted
from support.threads import running
from support.waiting import DEADLINE, eventually, run_async
from velocity.py.api.queue import settlement
from velocity.py.api.queue.job import Job
from velocity.py.api.queue.slots import Claim, Slots
from velocity.py.client.queue import RemoteJobStore


@pytest.fixture
def calls(monkeypatch):
    """Counts the queue calls of all clients."""

    def count(verb, call):
        def counting(*args):
            with lock:
                counts[verb] += 1
            return call(*args)

        monkeypatch.setattr(RemoteJobStore, verb, counting)

    counts, lock = Counter(), threading.Lock()
    for verb in ("take", "apply"):
        count(verb, getattr(RemoteJobStore, verb))
    return counts


@pytest.fixture
def queue():
    with velocity.open(max_memory="16MB") as db:
        queue = db.queue("jobs")
        queue.configure(lease=HOUR, keep=HOUR)
        yield queue


@pytest.fixture(params=["threads", "tasks"])
def working(request, queue):
    @contextmanager
    def working(handler, concurrency=48, **settings):
        def in_threads():
            with velocity.connect(*server.addresses, timeout=DEADLINE, **settings) as db:
                db.queue("jobs").work(handler, concurrency=concurrency, stop=stop)

        async def in_tasks():
            async def handle(job):
                await asyncio.sleep(0)
                return handler(job)

            async with velocity.aio.connect(*server.addresses, timeout=DEADLINE, **settings) as db:
                await (await db.queue("jobs")).work(handle, concurrency=concurrency, stop=stop)

        stop = threading.Event()
        work = in_threads if request.param == "threads" else lambda: run_async(in_tasks())
        with running(work), ExitStack() as stack:
            stack.callback(stop.set)
            yield

    with velocity.serve(queue._db, "127.0.0.1:0") as server:
        yield working


@pytest.mark.parametrize("concurrency", [48, 300])
def test_a_backlog_takes_few_calls(queue, working, calls, concurrency):
    ids = queue.put_many(range(2000))
    with working(lambda job: {"n": job.body}, concurrency):
        eventually(lambda: counted(queue) == {"done": 2000})
    assert [queue.get(id).result["n"] for id in ids] == list(range(2000))
    assert 0 < calls.total() < 2000 / 4


@pytest.mark.parametrize("concurrency", [48, 300])
def test_an_idle_worker_makes_few_claims_for_a_new_job(queue, working, calls, concurrency):
    with working(lambda job: None, concurrency):
        for n in range(20):
            assert queue.wait(queue.put(n), DEADLINE).state == "done"
    assert 20 <= calls["take"] <= 2 * 20 + 1


def test_a_stop_releases_the_rest_of_a_batch_together(queue, calls):
    queue.put_many(range(100))
    with (
        velocity.serve(queue._db, "127.0.0.1:0") as server,
        velocity.connect(*server.addresses, timeout=DEADLINE) as db,
    ):
        stop = threading.Event()
        db.queue("jobs").work(lambda job: stop.set(), concurrency=100, stop=stop)
    assert counted(queue).keys() == {"done", "ready"} and calls.total() < 25
    assert {job.attempts for job in queue.list("ready")} == {0}


def test_a_handler_may_reuse_the_object_of_its_result(queue, working):
    def handler(job):
        own.n = job.body
        return vars(own)

    own, ids = threading.local(), queue.put_many(range(100))
    with working(handler):
        eventually(lambda: counted(queue) == {"done": 100})
    assert [queue.get(id).result["n"] for id in ids] == list(range(100))


def test_an_invalid_result_does_not_consume_the_others(queue, working):
    ids = queue.put_many(range(20))
    with working(lambda job: 2**70 if job.body == 19 else iter([job.body]), default=list):
        eventually(lambda: counted(queue) == {"done": 20})
    assert [queue.get(id).result for id in ids[:19]] == [[n] for n in range(19)]


@pytest.mark.slow
def test_results_that_fit_are_stored_although_their_batch_does_not(queue, working, monkeypatch):
    monkeypatch.setattr(settlement, "MEMORY_WAIT", 0.01)
    queue.put_many(range(1000))
    with working(lambda job: bytes(30_000)):
        eventually(lambda: counted(queue) == {"done": 1000})
    jobs = queue.list("done", limit=1000)
    assert {(job.attempts, job.result is None, job.error) for job in jobs} == {
        (1, False, None),
        (1, True, "result dropped: no memory"),
    }


def test_a_full_database_is_drained_in_batches(queue, working, calls, caplog):
    queue.configure(keep=0)
    with pytest.raises(velocity.MemoryLimitError):
        for _ in range(10**5):
            queue.put(bytes(12_000))
    count = queue.counts()["ready"]
    with working(lambda job: None, 128):
        eventually(lambda: not counted(queue))
    assert calls.total() < count / 4 and "cannot" not in caplog.text


def test_the_end_of_a_worker_completes_its_finished_jobs_and_releases_the_others(queue):
    slots, ids = Slots(3, 3), queue.put_many(range(3))
    slots.finish(slots.end_claim(slots.take(print), queue.claim_many(3)), "result")
    settlement.give_up(*slots.unsettled(), set())
    assert queue.get(ids[0]).result == "result"
    assert [(job.body, job.attempts) for job in queue.claim_many(3)] == [(1, 1), (2, 1)]


@pytest.mark.parametrize("batch", [1, 3, 8])
@pytest.mark.parametrize("seed", range(10))
def test_any_order_of_steps_finishes_the_jobs_beside_stuck_handlers(queue, batch, seed):
    def advance(wake, step):
        if step is None:
            if (step := slots.take(wake)) is None:
                return
        elif isinstance(step, Claim):
            assert step.count <= batch
            step = slots.end_claim(step, queue.claim_many(rng.randint(1, step.count)))
        elif isinstance(step, dict):
            step = slots.end_completion(step, rng.random() < 0.8 and all(queue.done_many([*step])))
        elif isinstance(step, Job) and step.body == "stuck":
            return
        elif isinstance(step, Job) and batch > 1:
            step = slots.finish(step, None)
        else:
            assert (job := getattr(step, "job", step)).done()
            step = slots.free(job, True)
        awake[wake] = step

    def add_runner():
        def wake():
            assert wake not in awake
            awake[wake] = None

        wake()

    rng, slots, awake, most_claims = random.Random(seed), Slots(8, batch), {}, 0
    queue.put_many([0] * 100 + ["stuck", 0, 0] * 7 + ["stuck", 0])
    for _ in range(slots.add_runners()):
        add_runner()
    while awake:
        advance(wake := rng.choice(list(awake)), awake.pop(wake))
        most_claims = max(most_claims, sum(isinstance(step, Claim) for step in awake.values()))
        assert len(slots.held) <= 8
    assert counted(queue)["held"] == 8 and {job.body for job in slots.held} == {"stuck"}
    assert most_claims > 2 or batch > 1


GREENLETS = """
from gevent import monkey; monkey.patch_all()
import threading, velocity

def handler(job):
    together.wait(60)
    if job.body == 63:
        stop.set()

together, stop = threading.Barrier(16), threading.Event()
with velocity.open() as owner, velocity.serve(owner, "127.0.0.1:0") as server:
    with velocity.connect(*server.addresses) as client:
        for db in (owner, client):
            queue = db.queue("jobs")
            queue.put_many(range(64))
            stop.clear()
            queue.work(handler, concurrency=16, stop=stop)
            assert len(queue.jobs) == 0
"""


@pytest.mark.skipif(find_spec("gevent") is None, reason="gevent is not installed")
@pytest.mark.parametrize("before_patching", ["", "import velocity.py.api.queue.worker"])
def test_greenlets_run_all_handlers_concurrently(before_patching):
    subprocess.run(
        [sys.executable, "-c", before_patching + GREENLETS], check=True, timeout=DEADLINE
    )
