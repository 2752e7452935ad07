"""The events of a job, as in queue/states.h. Their values are part of the wire protocol."""

from __future__ import annotations

from typing import Any

# RETURN is a release that keeps the job's position, and UNCLAIM one that also applies after the
# lease has ended. Those before CANCEL require the claim's token.
DONE, RETRY, FAIL, RELEASE, RETURN, EXTEND, RENEW, UNCLAIM = range(8)
CANCEL, CANCEL_RUNNING, REVIVE = range(8, 11)

# Of each job: its id, the token, and fields to store or None; for RENEW, the length of its lease.
# A server's core declines tuples.
Targets = list[list[Any]]
