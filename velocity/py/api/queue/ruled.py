"""RuledJobStore: what the queues with rules have in common."""

from velocity.py.api.queue.arguments import SECOND, UNSET
from velocity.py.api.queue.events import RENEW
from velocity.py.api.queue.records import Claimed, ClaimRequest, Taken
from velocity.py.api.queue.settings import stored_settings
from velocity.py.api.queue.store import JobStore
from velocity.py.config.values import QUEUE_LEASE


class RuledJobStore(JobStore):
    """A subclass implements `enable`, `put`, `take` and `apply`."""

    has_rules = True

    def _taken_before(self, request: ClaimRequest) -> Taken | None:
        """Return the jobs that are held with the token of a resent claim, or None."""
        token, order = request.token, ["-priority", "position", "sequence"]
        if not (found := self.jobs.find({"state": "held", "token": token}, sort=order).documents):
            return None
        stored = stored_settings(self.jobs)
        if (lease := request.lease) == UNSET:
            lease = stored.get("lease", QUEUE_LEASE * SECOND)
        renewed = self.apply(RENEW, [[job.id, token, lease] for job in found], 0, 0)
        if not (held := [Claimed.of(job) for job, is_held in zip(found, renewed) if is_held]):
            return None
        return Taken(lease, stored.get("time_limit", 0), stored.get("keep", 0), held)
