"""Checks stored jobs in every state, and locks. Only the API is used, so the layout may change."""

from support.releases.archives import FOREVER
from support.releases.manifests import fingerprint
from velocity import Job, VelocityDB

NAME = "work"


def describe(job: Job | None) -> list | None:
    if job is None:
        return None
    due = job.due.isoformat() if job.state in ("delayed", "held") else None
    # The message for an expired lease may change.
    error = bool(job.error) if job.id.startswith("lapsed") else fingerprint(job.error)
    body, result = fingerprint(job.body), fingerprint(job.result)
    return [job.state, job.topic, job.priority, job.attempts, body, result, error, due]


def check_state(db: VelocityDB, expected: dict) -> None:
    """Check the jobs without writing."""
    assert NAME in db.list_queues()
    queue = db.queue(NAME, create=False)
    assert {id: describe(queue.get(id)) for id in expected["jobs"]} == expected["jobs"]
    assert {state: queue.counts()[state] for state in expected["counts"]} == expected["counts"]


def check_and_work(db: VelocityDB, expected: dict) -> None:
    """Check the jobs, and then claim and complete them, and acquire the locks."""
    check_state(db, expected)
    _check_claims(db, expected)
    _check_receipts(db, expected)
    _check_locks(db, expected["locks"])


def _check_claims(db: VelocityDB, expected: dict) -> None:
    queue = db.queue(NAME, keep=None, lease=FOREVER)
    duplicates = [id for id, job in expected["jobs"].items() if job and queue.put(0, id=id)]
    assert duplicates == []
    queue.put(7, id="new")
    order = [job.id for job in queue.claim_many(20, "default", renew=False)]
    assert order == ["urgent", "due", "z first", "a second", "in a transaction", "new", "low"]

    assert queue.revive("failed")
    assert queue.revive("lapsed for good")
    assert queue.cancel("exhausted")
    assert not queue.job(expected["receipts"]["lapsed"]).done()
    remaining = queue.claim_many(20, renew=False)
    attempts = {job.id: job.attempts for job in remaining}
    assert attempts == {"released": 1, "lapsed": 2, "failed": 1, "lapsed for good": 1}
    for job in remaining:
        assert job.fence > expected["fences"][job.id]
        assert job.done()


def _check_receipts(db: VelocityDB, expected: dict) -> None:
    queue = db.queue(NAME, keep=None, lease=FOREVER)
    held = queue.job(expected["receipts"]["held"])
    assert held.lost is False
    assert held.fence == expected["fences"]["held"]
    assert held.done("late") is True
    with db.transaction() as tx:
        tx.done(queue.job(expected["receipts"]["held too"]))
    assert queue.get("held").result == "late"
    assert queue.get("held too").state == "done"


def _check_locks(db: VelocityDB, fences: dict[str, int]) -> None:
    assert db.lock("held").locked()
    assert not db.lock("held").acquire(wait=0)  # no deadline: it does not wait
    for name in "released", "lapsed":
        lock = db.lock(name, lease=FOREVER)
        assert lock.acquire(wait=0)  # no deadline: it does not wait
        assert lock.fence > fences[name]
        assert lock.release()
