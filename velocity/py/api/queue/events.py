"""The events of a job, as in queue/states.h. Their values are part of the wire protocol."""

from __future__ import annotations

from typing import Any

# RETURN is a release that keeps the job's position. Those before CANCEL require the claim's token.
DONE, RETRY, FAIL, RELEASE, RETURN, EXTEND, RENEW, CANCEL, CANCEL_RUNNING, REVIVE = range(10)

# Of each job: its id, the token, and fields to store or None. A server's core declines tuples.
Targets = list[list[Any]]
