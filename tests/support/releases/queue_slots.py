"""Checks the slots of a key, postponed jobs, and schedules with `overlap=False` or `L`."""

from support.releases.archives import FOREVER
from support.waiting import DEADLINE
from velocity import VelocityDB

NAME = "slotted"
JOBS = ("delayed", "postponed", "retried", "first", "second", "third")


def describe(db: VelocityDB) -> dict:
    queue = db.queue(NAME, create=False)
    jobs = {id: queue.get(id) for id in JOBS}
    return {
        "jobs": {id: [job.state, job.attempts, job.blocked] for id, job in jobs.items()},
        "schedules": [[each.name, each.cron, each.overlap] for each in queue.schedules()],
    }


def check_state(db: VelocityDB, expected: dict) -> None:
    """Check the jobs and schedules without writing."""
    assert describe(db) == expected["described"]


def check_and_work(db: VelocityDB, expected: dict) -> None:
    """Check that only running jobs take the two slots, and that the others start when due."""
    check_state(db, expected)
    queue = db.queue(NAME)
    held = [queue.job(receipt) for receipt in expected["receipts"]]
    for id in "third", "retried":
        assert queue.claim("keyed") is None
        assert held.pop(0).done()
        held.append(queue.claim("keyed", lease=FOREVER, wait=DEADLINE, renew=False))
        assert held[-1].id == id
    assert held[-1].attempts == 2
    assert queue.done_many(held) == [True, True]
    assert queue.claim("keyed") is None
    assert [queue.get(id).state for id in ("delayed", "postponed")] == ["delayed"] * 2
