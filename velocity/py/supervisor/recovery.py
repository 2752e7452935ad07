"""Settles the jobs of a child that has ended, so that only a guilty one loses its attempt.

A job is guilty of a crash if it ran alone. It is guilty of exceeding its time limit unless others
ran beside it and may have delayed it: in a frozen process, or if the attempt is its last.
Where there is doubt, the jobs are suspects: they stay held, and the caller runs each alone.
"""

from contextlib import suppress
from typing import Any

from velocity._core.errors import VelocityError
from velocity._core.loggers import logger
from velocity.py.api.queue.arguments import SECOND, UNSET
from velocity.py.api.queue.events import DONE, RETRY, UNCLAIM
from velocity.py.api.queue.settlement import BACKOFF, BATCH_MAX
from velocity.py.api.queue.state import QueueState
from velocity.py.api.queue.transitions import TIME_ENDED, is_exhausted
from velocity.py.config.values import QUEUE_LEASE
from velocity.py.supervisor.attempts import Attempt, Claimant, Ending, Held, Progress

TOKENS = 1 << 32  # in the range of one child


def recover(state: QueueState, ending: Ending) -> list[Held]:
    """Return the suspects. After an error it may be repeated."""
    succeeded = [each for each in ending.attempts if each.progress == Progress.SUCCEEDED]
    running = [each for each in ending.attempts if each.progress == Progress.RUNNING]
    handlers = len(ending.attempts) - len(succeeded)
    others = unrecorded_claims(state, ending.claimant, running) if ending.claimant else []
    unstarted = _complete(state, succeeded, others)
    late = [each for each in running if each.limit <= ending.time]
    # The database has ended the attempts of the others, whose leases have run out.
    active = [each.held for each in running if min(each.limit, each.lease_end) > ending.time]
    if late and handlers > 1 and ending.was_frozen:
        give_back(state, unstarted)
        return [each.held for each in late] + active
    suspects = _settle_late(state, late, handlers)
    if ending.crash is None:
        give_back(state, active + unstarted)
        return suspects
    return suspects + _settle_crash(state, ending.crash, active, unstarted, handlers)


def _settle_late(state: QueueState, late: list[Attempt], handlers: int) -> list[Held]:
    """Fail the attempts that have exceeded their time limits, and return the suspects."""
    suspects = []
    for attempt in late:
        if handlers > 1 and is_exhausted(state.jobs.get(attempt.id) or {}):
            suspects.append(attempt.held)
        else:
            _fail(state, attempt.held, TIME_ENDED)
    return suspects


def _settle_crash(
    state: QueueState, crash: str, active: list[Held], unstarted: list[Held], handlers: int
) -> list[Held]:
    """Fail the only job that can have caused a crash, or else return the suspects."""
    if handlers:
        give_back(state, unstarted)
    else:  # a claim or a result may have caused it
        active = unstarted
    if len(active) == 1 and handlers <= 1:
        _fail(state, active[0], crash)
        return []
    return active


def give_back(state: QueueState, jobs: list[Held]) -> None:
    """Return jobs to their positions without counting their attempts, even after their leases."""
    for first in range(0, len(jobs), BATCH_MAX):
        batch = jobs[first : first + BATCH_MAX]
        state.settle(UNCLAIM, [[job.id, job.token, None] for job in batch], 0, 0)


def unrecorded_claims(state: QueueState, claimant: Claimant, running: list[Attempt]) -> list[Held]:
    """Return the jobs that a child holds without a running handler."""
    tokens = {"$gte": claimant.token_range, "$lte": claimant.token_range + TOKENS - 1}
    claims = {"state": "held", "worker": claimant.worker, "token": tokens}
    recorded = [attempt.held for attempt in running] + claimant.handed_over
    known = {(job.id, job.token) for job in recorded}
    lease = running[0].lease if running else int(QUEUE_LEASE * SECOND)
    found = [Held(job.id, job["token"], lease) for job in state.jobs.find(claims, fields=["token"])]
    return [job for job in found if (job.id, job.token) not in known]


def _complete(state: QueueState, succeeded: list[Attempt], held: list[Held]) -> list[Held]:
    """Complete the held jobs whose handlers have succeeded, and return the others."""
    keeps = {(each.id, each.token): each.keep for each in succeeded}
    for job in held:
        if (keep := keeps.get((job.id, job.token))) is not None:
            state.settle(DONE, [[job.id, job.token, {"result": None} if keep else None]], keep, 0)
    return [job for job in held if (job.id, job.token) not in keeps]


def _fail(state: QueueState, job: Held, error: str) -> None:
    logger.warning("job %r of %r has failed: %s", job.id, state.jobs.name, error)
    fields: dict[str, Any] = {"error": error, "traceback": None}
    if state.settle(RETRY, [[job.id, job.token, fields]], UNSET, int(BACKOFF * SECOND))[0]:
        return
    with suppress(VelocityError):  # its lease has ended first, so only the error is missing
        state.promote()
        ended = {"_id": job.id, "token": job.token, "state": {"$in": ["delayed", "ready", "dead"]}}
        state.jobs.update_where(ended, fields)
