"""RuledJobStore: what the queues with rules have in common."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from velocity.py.api.queue.arguments import SECOND, UNSET
from velocity.py.api.queue.events import RENEW
from velocity.py.api.queue.schedules import enqueue_due
from velocity.py.api.queue.settings import stored_settings
from velocity.py.api.queue.store import JobStore, Taken, claimed_of
from velocity.py.config.values import QUEUE_LEASE


class RuledJobStore(JobStore):
    """A subclass implements `enable`, `put`, `take`, `apply`, `change` and `renew`."""

    has_rules = True

    def claim(self, *args: Any) -> Any:
        """Only a client of 0.2.0 makes this call, and it knows no schedules."""
        take: Callable[..., Taken | None] = self.take
        if (claimed := take(*args, "", True)) is None:
            enqueue_due(self)
            return take(*args, "", False)
        return claimed

    def _taken_with(self, token: int, lease: int, worker: str) -> Taken:
        """Return the result of `take` for the jobs that are held with a token, or an empty list."""
        order = ["-priority", "position", "sequence"]
        if not (found := self.jobs.find({"state": "held", "token": token}, order).documents):
            return []
        stored = stored_settings(self.jobs)
        lease = stored.get("lease", QUEUE_LEASE * SECOND) if lease == UNSET else lease
        renewed = self.apply(RENEW, [[job.id, token, lease] for job in found], 0, 0)
        held = [job for job, is_held in zip(found, renewed) if is_held]
        if not (worker and held):
            return list(map(claimed_of, held))
        terms = lease, stored.get("time_limit", 0), stored.get("keep", 0)
        return [*terms, *([*claimed_of(job), job.get("key")] for job in held)]
