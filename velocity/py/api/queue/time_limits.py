"""Lets a worker, rather than the database, end an attempt that exceeds its time limit.

The database ends the lease at the job's `deadline`, even if the handler still runs. So the worker
moves that deadline shortly before, and fails the attempt itself.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from velocity.py.api.queue.arguments import SECOND, SECONDS_MAX
from velocity.py.api.queue.events import EXTEND, RENEW

if TYPE_CHECKING:
    from velocity.py.api.queue.state import QueueState

NOTICE = 2.0  # seconds before a time limit from which its deadline may be moved
OVERTIME = 10.0  # seconds from then until the new deadline, in case the worker does not end it
NO_LIMIT = SECONDS_MAX * SECOND  # the longest time limit that a cluster accepts, in ns


def move_deadline(state: QueueState, id: str, token: int, lease: int, limit: int) -> bool:
    """Give a held job `limit` ns from now, and renew its lease. Return False if that is lost."""
    state.settle(EXTEND, [[id, token, None]], lease, limit)
    return state.settle(RENEW, [[id, token, lease]], 0, 0)[0]


def grant_overtime(state: QueueState, id: str, token: int, lease: int) -> bool:
    return move_deadline(state, id, token, lease, int(OVERTIME * SECOND))
