"""Named records for the calls of a job store, which are positional on the wire."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from velocity._core.document import Document

if TYPE_CHECKING:
    from velocity.py.api.backend import OpKind
    from velocity.py.api.collection import Collection


class ClaimRequest(NamedTuple):
    """The arguments of a claim.

    Attributes:
        topics: An empty list stands for all.
        limit: The most jobs to claim. With 0, the claim only promotes those that are due.
        lease: In ns, or UNSET for that of the queue.
        max_attempts: 0 for no limit, or UNSET for that of the queue.
        resent: Return the jobs that are held with the token, if there are any. If the first
            attempt is still in flight, its jobs return when their leases end.
        worker: The host and the process that claims.
        checks_schedules: Claim nothing if a schedule is due.
    """

    topics: Sequence[str]
    limit: int
    lease: int
    max_attempts: int
    token: int
    resent: bool
    worker: str
    checks_schedules: bool = True


class Claimed(NamedTuple):
    """A job that a claim has got."""

    id: str
    topic: Any
    body: Any
    priority: Any
    attempts: int
    fence: int
    key: str | None

    @classmethod
    def of(cls, job: Document) -> Claimed:
        given = job.get("topic"), job.get("body"), job.get("priority")
        return cls(job.id, *given, job["attempts"], job["claimed"] + job["claims"], job.get("key"))


class Taken(NamedTuple):
    """The jobs of a claim, and its terms in ns."""

    lease: int
    time_limit: int
    keep: int
    jobs: Sequence[Claimed]

    @classmethod
    def from_wire(cls, result: list[Any] | None) -> Taken | None:
        """`JobStore.take` describes what None stands for."""
        if not result:
            return None if result is None else NOTHING_TAKEN
        lease, time_limit, keep, *jobs = result
        return tuple.__new__(cls, (lease, time_limit, keep, [*map(_claimed_from_wire, jobs)]))

    def to_wire(self) -> list[Any]:
        return [self.lease, self.time_limit, self.keep, *map(list, self.jobs)]


NOTHING_TAKEN = Taken(0, 0, 0, ())
_claimed_from_wire = partial(tuple.__new__, Claimed)  # it runs no Python code, unlike `_make`


class Write(NamedTuple):
    """An Op on one document. `stamp` is the commit timestamp that the document must have."""

    kind: OpKind
    jobs: Collection
    id: str
    fields: Mapping[str, Any] | None
    ttl: float | None
    stamp: int | None


class Enqueued(NamedTuple):
    """A job that gets its place when its transaction commits. `at` and `ttl` are in ns, or 0."""

    jobs: Collection
    id: str
    fields: Mapping[str, Any]
    at: int
    ttl: int

    def to_op(self) -> Any:
        """Return an operation that only the core knows, and so is not an Op of every backend."""
        return "enqueue", self.jobs, self.id, self.fields, [self.at, self.ttl], None
