"""The round trips of a transaction that completes many jobs."""

import cProfile

import pytest

import velocity
from support.waiting import DEADLINE
from velocity.py.client.queue import RemoteJobStore
from velocity.py.rpc.backend import RpcCollection


@pytest.mark.parametrize("in_client", [False, True])
def test_a_commit_reads_its_jobs_together_or_not_at_all(monkeypatch, in_client):
    """Reading them one by one can take longer than the time between renewals, which restart it."""
    monkeypatch.setattr(RemoteJobStore, "commits_in_client", in_client)
    with (
        velocity.open() as owner,
        velocity.serve(owner, "127.0.0.1:0") as server,
        velocity.connect(*server.addresses, timeout=DEADLINE) as db,
    ):
        queues = [db.queue(name, lease=3600) for name in "ab"]
        tx = db.transaction()
        for queue in queues:
            queue.put_many(range(20))
            for job in queue.claim_many(20):
                tx.done(job)
        with cProfile.Profile() as profile:
            tx.commit()
        calls = {each.code: each.callcount for each in profile.getstats()}
        assert calls.get(RemoteJobStore.time.__code__, 0) == (2 if in_client else 0)
        assert RpcCollection.get.__code__ not in calls
        assert [len(queue.jobs) for queue in queues] == [0, 0]
