"""The events of a job, as in queue/states.h. Their values are part of the wire protocol."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from velocity._core.errors import QueryError

# RETURN is a release that keeps the job's position, and UNCLAIM one that also applies after the
# lease has ended. Those before CANCEL require the claim's token.
DONE, RETRY, FAIL, RELEASE, RETURN, EXTEND, RENEW, UNCLAIM = range(8)
CANCEL, CANCEL_RUNNING, REVIVE = range(8, 11)
PROMOTE = -1  # a delayed job has fallen due, or a lease has ended. No call carries it

# Of each job: its id, the token, and fields to store or None; for RENEW, the length of its lease.
# A server's core declines tuples.
Targets = list[list[Any]]


class Event(NamedTuple):
    """An event of one job.

    Attributes:
        duration: The time to keep a done job, the length of a lease, or a delay. With RETURN,
            an old Raft entry may have a number of uncounted claims, after which the lease ends
            instead.
        backoff: The first delay of a retry whose duration is UNSET, unless the queue has its own.
            With EXTEND, unless it is 0: a new time limit from now, instead of a lease.
        fields: A result or an error to store with the job.
    """

    kind: int
    token: int = 0
    duration: int = 0
    backoff: int = 0
    fields: Mapping[str, Any] | None = None


def events_of(kind: int, jobs: Targets, duration: int, backoff: int) -> list[tuple[str, Event]]:
    """Return the id and the event of each job in the arguments of `JobStore.apply`."""
    if not DONE <= kind <= REVIVE:
        raise QueryError(f"malformed request: unknown event {kind}")
    if kind == RENEW:
        return [(id, Event(kind, token, lease)) for id, token, lease in jobs]
    return [(id, Event(kind, token, duration, backoff, fields)) for id, token, fields in jobs]
