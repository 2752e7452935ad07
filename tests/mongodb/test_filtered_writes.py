"""`update_where` and `delete_where` while another client writes their matches."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

import velocity
from support.mongodb import TIMEOUT
from velocity.py.mongodb import matches, transactions

WAITING = {"state": "waiting"}
CALLS = {
    "update_where": lambda jobs: jobs.update_where(WAITING, {"state": "done"}),
    "delete_where": lambda jobs: jobs.delete_where(WAITING),
}


@pytest.fixture
def jobs(db):
    jobs = db.create_collection("jobs")
    jobs.put_many((id, {**WAITING, "n": 0}) for id in "abcd")
    return jobs


@pytest.mark.parametrize("call", CALLS)
def test_conflicts_end_at_the_timeout(jobs, other, monkeypatch, call):
    theirs, run, writes = other["jobs"], transactions.run, []

    def always_conflicting(connection, work, seconds):
        def late(session):
            jobs._source.documents.find_one({"_id": "a"}, session=session)
            writes.append(theirs.update("a", {"$inc": {"n": 1}}))
            assert len(writes) < 10
            return work(session)

        return run(connection, late, seconds)

    monkeypatch.setattr(transactions, "run", always_conflicting)
    monkeypatch.setattr(matches, "time", SimpleNamespace(monotonic=lambda: len(writes) * TIMEOUT))
    with pytest.raises(velocity.ConflictError, match="timeout of .* Nothing was changed.* limit"):
        CALLS[call](jobs)
    assert jobs.count(WAITING) == 4
