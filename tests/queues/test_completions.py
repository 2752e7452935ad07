"""The round trips of a transaction that completes many jobs."""

from __future__ import annotations

import cProfile

import velocity
from support.waiting import DEADLINE
from velocity.py.client.queue import RemoteJobStore
from velocity.py.rpc.backend import RpcCollection


def test_a_commit_reads_its_jobs_together():
    """Reading them one by one can take longer than the time between renewals, which restart it."""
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
        assert calls[RemoteJobStore.time.__code__] == 2 and RpcCollection.get.__code__ not in calls
        assert [len(queue.jobs) for queue in queues] == [0, 0]
