"""Prepared queries while their owner process holds the GIL, or is killed."""

from collections import Counter
from contextlib import ExitStack

import pytest

import velocity
from support.prepared_queries import QUEUE, claim_jobs, fill_queue, own_and_hold_gil, program
from support.waiting import DEADLINE

pytestmark = pytest.mark.unsampled


def send(child, line):
    child.stdin.write(f"{line}\n")
    child.stdin.flush()


def work_on(db):
    """Make each kind of call, which takes three jobs from the queue."""
    db["jobs"]._lease_end = 0.0  # the next lookup asks the server whether the name has changed
    jobs = db["jobs"]
    waiting = jobs.count(QUEUE)
    first = 100 - waiting
    later = {**QUEUE, "priority": {"$gt": first}, "by": None}
    assert [each["priority"] for each in jobs.find(later, sort="priority", limit=2)] == [
        first + 1,
        first + 2,
    ]
    assert jobs.find_one(QUEUE, sort="priority", fields=["priority"]).fields == {"priority": first}
    assert jobs.find_one_and_update(QUEUE, {"state": "running"}, sort="priority").id == str(first)
    update = {"$set": {"state": "running"}, "$inc": {"tries": 1}}
    assert jobs.find_one_and_update(QUEUE, update, sort="priority")["tries"] == 1
    assert jobs.find_one_and_delete(QUEUE, sort="priority").id == str(first + 2)
    assert jobs.count(QUEUE) == waiting - 3


@pytest.mark.slow
@pytest.mark.parametrize("sync", [False, True])
def test_queries_complete_while_the_owner_holds_the_gil(tmp_path, late_probes, sync):
    settings = {"sync_writes": sync, "timeout": DEADLINE}
    with program(own_and_hold_gil, str(tmp_path), settings) as owner:
        address = owner.stdout.readline().strip()
        with (
            velocity.open(tmp_path, share=True, **settings) as shared,
            velocity.connect(address, timeout=DEADLINE) as served,
        ):
            for db in (shared, served):  # each server has its own statements
                work_on(db)
            send(owner, "")
            assert owner.stdout.readline() == "holding\n"
            for db in (shared, served) * 10:
                work_on(db)
            owner.stdin.close()
    assert owner.returncode == 0


@pytest.mark.slow
@pytest.mark.parametrize("sync", [False, True])
def test_each_job_is_claimed_once_when_owners_are_killed(tmp_path, sync):
    """In each round the owner, which is idle, is killed while the other workers claim jobs."""
    each_round, claimed = 100 if sync else 400, []
    with velocity.open(tmp_path) as db:
        fill_queue(db, 6 * (each_round + 1))
    with ExitStack() as stack:
        workers = {}
        for name in "abcd":
            workers[name] = stack.enter_context(program(claim_jobs, str(tmp_path), name, sync))
            assert workers[name].stdout.readline() == "ready\n"
        while len(workers) > 1:
            with velocity.open(tmp_path, share=True, sync_writes=sync, timeout=DEADLINE) as db:
                pid = db._backend.admin.owner()
            owner = workers.pop(next(name for name, each in workers.items() if each.pid == pid))
            for worker in workers.values():
                send(worker, each_round)
            for n in range(each_round):
                if n == 5:
                    owner.kill()
                claimed += [
                    (each.stdout.readline().strip(), name) for name, each in workers.items()
                ]
            owner.wait(DEADLINE)
            # Only a worker that has made a call since the kill is certain to have a new owner.
            for name, worker in workers.items():
                send(worker, 1)
                claimed.append((worker.stdout.readline().strip(), name))
    with velocity.open(tmp_path) as db:
        running = db["jobs"].find({"state": "running"})
    assert {each["tries"] for each in running} == {1}
    # A claim that took effect just before the kill has no reply. Nothing else may be unknown.
    unknown = Counter(name for id, name in claimed if id == "unknown")
    known = Counter(each for each in claimed if each[0] != "unknown")
    stored = Counter((each.id, each["by"]) for each in running)
    assert not known - stored
    assert Counter(name for _, name in stored - known) == unknown
