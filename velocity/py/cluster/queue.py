"""ReplicatedJobStore: a queue in a quorum or strong collection.

Its writes are ordinary entries of the Raft log, with the cluster's time in their arguments. A
consumer waits on its own node's replica.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from velocity.py.api.queue.store import JobStore
from velocity.py.cluster.node.admission import headroom
from velocity.py.embedded.queue import EngineJobStore

if TYPE_CHECKING:
    from velocity.py.cluster.replicated import ReplicatedCollection


class ReplicatedJobStore(JobStore):
    jobs: ReplicatedCollection
    wait_slice = EngineJobStore.wait_slice

    claim = headroom()(JobStore.claim)
    change = headroom()(JobStore.change)
    renew = headroom()(JobStore.renew)

    def time(self) -> int:
        return self.jobs._node.now()

    def wait(self, topics: Sequence[str], duration: int) -> int:
        jobs = self.jobs
        jobs._node.before_read(jobs._backend.config.timeout)  # fails on a partitioned node
        return jobs._node.replica.reading(
            lambda _: EngineJobStore(jobs._in_replica()).wait(topics, duration)
        )
