"""Leases when their process exits, or cannot settle its job."""

from __future__ import annotations

import subprocess
import sys

import pytest

import velocity
from support.clocks import await_renewal
from support.cluster.deployment import environment_for
from support.queues import HOUR
from support.waiting import DEADLINE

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
EXITS = {  # the end of the program, and the number of the job's next attempt
    "normal": ("keep()", 1),
    "sys.exit": ("keep(); sys.exit(3)", 1),
    "multiprocessing": ("multiprocessing.get_context('fork').Process(target=keep).start()", 1),
    "exception": ("keep(); raise KeyError", 2),
    "exception in a block": ("keep()\nwith kept[0]: raise KeyError", 2),
    "freed": ("hold()", 2),
}


@pytest.mark.parametrize("owns", [True, False], ids=["owner", "client"])
@pytest.mark.parametrize("exit", EXITS)
def test_an_exit_ends_the_leases_of_jobs_and_locks(tmp_path, exit, owns):
    url, (end, attempt) = f"velocity://{tmp_path}?storage_mode=persistent", EXITS[exit]
    with velocity.from_url(url) as db:
        db.queue("jobs").put_many([1, 2])
        if owns:
            db.close()
        command = [sys.executable, "-c", PROGRAM + end, url]
        subprocess.run(command, env=environment_for(sys.executable), timeout=DEADLINE)
    with velocity.from_url(url) as db:
        job = db.queue("jobs").claim()
        assert (job.body, job.attempts, db["jobs"][job.id]["claims"]) == (1, attempt, 2)
        assert db.lock("lock").acquire(0)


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
