"""Leases when their process exits, or cannot settle its job."""

import asyncio
import subprocess
import sys
from itertools import product

import pytest

import velocity
import velocity.aio
from support.clocks import await_renewal
from support.cluster.deployment import environment_for
from support.queues import HOUR
from support.waiting import DEADLINE, run_async

PROGRAM = """
import multiprocessing, sys, velocity
def hold():
    db = velocity.from_url(sys.argv[1], timeout=180)
    job, lock = db.queue("jobs", lease=3600).claim(), db.lock("lock", lease=3600)
    assert job.body == 1 and lock.acquire(0)
    return db, job, lock
def keep():
    global kept
    kept = hold()
"""
EXITS = {  # the end of the program
    "normal": "keep()",
    "sys.exit": "keep(); sys.exit(3)",
    "multiprocessing": "multiprocessing.get_context('fork').Process(target=keep).start()",
    "exception": "keep(); raise KeyError",
    "interrupt": "keep(); raise KeyboardInterrupt",
    "exception in a block": "keep()\nwith kept[0]: raise KeyError",
    "close": "keep(); kept[0].close()",
    "freed": "hold()",
}


@pytest.mark.parametrize("owns", [True, False], ids=["owner", "client"])
@pytest.mark.parametrize("exit", EXITS)
def test_an_exit_ends_the_leases_of_jobs_and_locks(tmp_path, exit, owns):
    url, end = f"velocity://{tmp_path}?storage_mode=persistent", EXITS[exit]
    with velocity.from_url(url) as db:
        db.queue("jobs").put_many([1, 2])
        if owns:
            db.close()
        command = [sys.executable, "-c", PROGRAM + end, url]
        subprocess.run(command, env=environment_for(sys.executable), timeout=DEADLINE)
    with velocity.from_url(url) as db:
        job = db.queue("jobs").claim()
        assert (job.body, job.attempts, db["jobs"][job.id]["claims"]) == (1, 2, 2)
        assert db.lock("lock").acquire(0)


IDLE_DAEMON = """
import atexit, sys, threading
@atexit.register
def after_the_release():
    daemon.join(180)
    print(taken)
import velocity
db, taken = velocity.connect(sys.argv[1], timeout=180), []
job = (queue := db.queue("jobs", lease=3600)).claim()
def wait_for_a_job():
    while queue.get(job.id).state == "held":
        taken.extend(queue.claim_many(1, wait=0.05))
    taken.append(queue.claim(wait=0.05))
(daemon := threading.Thread(target=wait_for_a_job, daemon=True)).start()
"""


def test_a_daemon_thread_does_not_claim_the_job_that_the_exit_has_released():
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        id = db.queue("jobs").put(1)
        command = [sys.executable, "-c", IDLE_DAEMON, server.addresses[0]]
        output = subprocess.check_output(
            command, env=environment_for(sys.executable), text=True, timeout=DEADLINE
        )
        job = db.queue("jobs").get(id)
        assert (output, job.state, job.attempts) == ("[None]\n", "ready", 1)


POLLING_DAEMON = """
import sys, threading, velocity
job = (queue := velocity.open(sys.argv[1], share=True).queue("jobs", lease=3600)).claim()
def poll():
    while not (taken := queue.claim()):
        pass
    threading.Event().wait()
for _ in range(int(sys.argv[2])):
    threading.Thread(target=poll, daemon=True).start()
"""


@pytest.mark.parametrize("threads", [1, 16])  # of many, some are in the middle of a claim
def test_nor_does_a_daemon_thread_that_polls_an_embedded_queue(tmp_path, threads):
    with velocity.open(tmp_path) as db:
        id = db.queue("jobs").put(1)
    command = [sys.executable, "-c", POLLING_DAEMON, tmp_path, str(threads)]
    # The interpreter leaks the state of daemon threads.
    env = environment_for(sys.executable) | {"ASAN_OPTIONS": "detect_leaks=0"}
    subprocess.run(command, env=env, timeout=DEADLINE, check=True)
    with velocity.open(tmp_path) as db:
        job = db.queue("jobs").get(id)
        assert (job.state, job.attempts) == ("ready", 1)


HOLDERS = """
import asyncio, os, signal, sys, threading, velocity, velocity.aio
def handler(job):
    os.kill(os.getpid(), signal.SIGTERM)
    threading.Event().wait()
async def task(job):
    asyncio.get_running_loop().call_soon(signal.raise_signal, signal.SIGTERM)
    await asyncio.Event().wait()
async def main(holder):
    async with velocity.aio.open(sys.argv[1]) as db:
        queue = await db.queue("jobs")
        if holder == "tasks":
            return await queue.work(task, grace=0)
        async with await queue.claim() as job:
            await task(job)
if sys.argv[3] == "exit":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
if sys.argv[2] == "threads":
    velocity.open(sys.argv[1]).queue("jobs").work(handler, grace=0)
else:
    asyncio.run(main(sys.argv[2]))
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("holder", "end"),
    [*product(["threads", "tasks"], ["exit", "stop"]), ("block", "exit")],
)
def test_only_a_graceful_stop_returns_the_attempt(tmp_path, holder, end):
    with velocity.open(tmp_path) as db:
        db.queue("jobs").configure(lease=HOUR, max_attempts=1)
        id = db.queue("jobs").put(1)
    command = [sys.executable, "-c", HOLDERS, tmp_path, holder, end]
    subprocess.run(command, env=environment_for(sys.executable), timeout=DEADLINE, check=True)
    with velocity.open(tmp_path) as db:
        job = db.queue("jobs").get(id)
    assert (job.state, job.attempts) == (("dead", 1) if end == "exit" else ("ready", 0))


def commit(db, queue, job):
    with db.transaction() as tx:
        tx.done(job)


SETTLEMENTS = {
    "done": lambda db, queue, job: job.done(),
    "done_many": lambda db, queue, job: queue.done_many([job]),
    "commit": commit,
}


@pytest.mark.slow
@pytest.mark.parametrize("settlement", SETTLEMENTS)
def test_a_job_whose_settlement_failed_is_not_renewed(tmp_path, settlement):
    with velocity.open() as owner:
        owner.queue("jobs").put_many([1, 2])
        server = velocity.serve(owner, address := f"unix:{tmp_path}/s")
        with velocity.connect(address, timeout=2) as db:
            queue = db.queue("jobs", lease=HOUR)
            job, other = queue.claim(), queue.claim()
            server.close()
            with pytest.raises(velocity.UnavailableError):
                SETTLEMENTS[settlement](db, queue, job)
            with velocity.serve(owner, address):
                await_renewal(other)
                assert job.lost and owner["jobs"][job.id].version == 2 and other.done()


def test_an_uncaught_error_in_another_task_counts_the_attempt(tmp_path):
    async def hold(queue, held):
        async with await queue.claim():
            held.set()
            await asyncio.Event().wait()

    async def main():
        db = await velocity.aio.open(tmp_path)
        held = asyncio.Event()
        opened.append(db)
        tasks.append(asyncio.create_task(hold(await db.queue("jobs"), held)))
        await asyncio.wait_for(held.wait(), DEADLINE)
        raise LookupError

    opened, tasks = [], []
    with velocity.open(tmp_path) as db:
        db.queue("jobs").configure(lease=HOUR, max_attempts=1)
        id = db.queue("jobs").put(1)
        with pytest.raises(LookupError):
            run_async(main())
        run_async(opened[0].close())
        assert db.queue("jobs").get(id).state == "dead"
