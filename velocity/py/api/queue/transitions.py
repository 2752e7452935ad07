"""The state machine of a job, for the stores that run in Python. queue/states.c has the same rules.

Nothing here reads a clock or a database. Times and durations are in ns.
"""

from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

from velocity._core.engine import retry_delay
from velocity.py.api.queue import events
from velocity.py.api.queue.arguments import FOREVER, UNSET
from velocity.py.api.queue.documents import BLOCKED, is_held, position_of
from velocity.py.api.queue.events import Event

Fields = Mapping[str, Any]

LEASE_ENDED, TIME_ENDED = "the lease expired", "the time limit was exceeded"
# The outcomes of the other events do not depend on the rules.
RULED_EVENTS = frozenset(
    (events.RETRY, events.FAIL, events.PROMOTE, events.CANCEL, events.CANCEL_RUNNING, events.REVIVE)
)


class Rules(NamedTuple):
    """The stored settings that affect transitions."""

    backoff: int = UNSET
    keep_dead: int = FOREVER

    @classmethod
    def of(cls, settings: Mapping[str, int]) -> Rules:
        return cls(settings.get("backoff", UNSET), settings.get("keep_dead", FOREVER))


class Change(NamedTuple):
    """What an event does to a job.

    Attributes:
        kind: `update` merges the fields. `replace` stores them as the whole job, and `put` as a
            new job in its place. These two are complete only if they come from a complete job.
        expiry: When the job is removed. With 0, an update keeps the job's expiry.
    """

    kind: Literal["update", "replace", "put", "delete"]
    fields: Fields
    expiry: int = 0

    @property
    def is_whole(self) -> bool:
        """Whether its fields are all that the job has afterwards."""
        return self.kind == "replace" or self.kind == "put"

    def applied_to(self, job: Fields) -> dict[str, Any] | None:
        """Return the job's fields afterwards, or None if it is removed."""
        if self.kind == "delete":
            return None
        return {**job, **self.fields} if self.kind == "update" else dict(self.fields)


NO_RULES = Rules()
PROMOTION = Event(events.PROMOTE)
REMOVAL = Change("delete", {})


def transition(job: Fields, event: Event, rules: Rules, now: int) -> Change | None:
    """Return the change that an event makes to a job, or None if it does not apply.

    The `due` of a held job must be the end of its lease.
    """
    if event.kind == events.PROMOTE:
        return _promote(job, rules, now)
    if event.kind >= events.CANCEL:
        return _control(job, event.kind, rules, now)
    if event.kind == events.UNCLAIM:
        return _unclaim(job, now) if job.get("token") == event.token else None
    if not is_held(job, event.token, now):
        return None
    if event.kind in (events.EXTEND, events.RENEW):
        return _prolong(job, event, now)
    return _settle(job, event, rules, now)


def reject_replacement(job: Fields, rules: Rules) -> Change:
    """In place of a promotion, if the job's replacement cannot be stored. It stays in the job."""
    error = "its replacement violates an index or the schema of the queue"
    return _finish({"state": "dead", "error": error}, job["due"], rules.keep_dead)


def _prolong(job: Fields, event: Event, now: int) -> Change:
    if event.kind == events.EXTEND and event.backoff > 0:
        return Change("update", {"deadline": min(now + event.backoff, BLOCKED - 1)})
    end = max(now + event.duration, job["due"] if event.kind == events.RENEW else 0)
    return Change("update", {"due": min(end, job.get("deadline") or end)})


# --- the end of an attempt ---


def _settle(job: Fields, event: Event, rules: Rules, now: int) -> Change:
    uncounted = job.get("claims", 0) - job.get("attempts", 0)
    if event.kind == events.RETURN and 0 < event.duration <= uncounted:
        return Change("update", {"due": now})
    if superseding := _supersede(job, is_done=event.kind == events.DONE):
        return superseding
    fields = event.fields or {}
    if event.kind == events.DONE:
        return _finish({**fields, "state": "done"}, now, event.duration)
    if event.kind == events.RETURN:
        return Change("update", _uncount(job) | _return_to_position(job, now))
    if event.kind == events.RELEASE:
        return Change("update", _uncount(job) | _go_last(job, now, event.duration))
    if event.kind == events.FAIL or is_exhausted(job):
        return _finish({**fields, "state": "dead"}, now, rules.keep_dead)
    if (delay := event.duration) < 0:
        delay = _backoff(job, event.backoff if rules.backoff == UNSET else rules.backoff)
    return Change("update", {**fields, **_go_last(job, now, delay)})


def _promote(job: Fields, rules: Rules, now: int) -> Change | None:
    if job.get("state") not in ("delayed", "held") or job["due"] > now:
        return None
    if job["state"] == "delayed":
        return Change("update", {"state": "ready"})
    if superseding := _supersede(job, is_done=False):
        return superseding
    is_late = 0 < (job.get("deadline") or 0) <= job["due"]
    failure = {"error": TIME_ENDED if is_late else LEASE_ENDED, "traceback": None}
    if is_exhausted(job):
        return _finish({**failure, "state": "dead"}, job["due"], rules.keep_dead)
    if is_late and rules.backoff != UNSET:
        return Change(
            "update", failure | _wait(job["deadline"] + _backoff(job, rules.backoff), now)
        )
    return Change("update", failure | _return_to_position(job, now))


def _unclaim(job: Fields, now: int) -> Change | None:
    """Undo a claim, even if its lease has ended and the job has been promoted since."""
    state, attempts = job["state"], job.get("attempts", 0)
    if state == "held":
        return _settle(job, Event(events.RETURN), NO_RULES, now)
    is_promoted = _has_lease_error(job) and job.get("released") != job["token"]
    if state == "done" or not (attempts and is_promoted):
        return None
    undone = {"attempts": attempts - 1, "error": None}
    if job["due"] == BLOCKED:
        return Change("update", undone | {"position": min(position_of(job), now)})
    if state != "dead":
        return Change("update", undone | _return_to_position(job, now))
    if not job.get("key"):
        return Change("replace", {**job, **undone, **_return_to_position(job, now)})
    # A dead job has given up its key, and only one without attempts can wait for it again.
    return Change("replace", {**job, **undone, **_wait(BLOCKED, now)}) if attempts == 1 else None


def _supersede(job: Fields, is_done: bool) -> Change | None:
    """Apply a replacement or a cancellation that arrived during the attempt, if there is one."""
    if replacement := job.get("next"):
        return Change("put", replacement, job.get("next_expiry") or 0)
    return REMOVAL if job.get("cancelled") and not is_done else None


def _finish(fields: Fields, at: int, keep: int) -> Change:
    if keep <= 0:
        return REMOVAL
    return Change("update", {**fields, "due": at}, 0 if keep == FOREVER else at + keep)


def _uncount(job: Fields) -> dict[str, Any]:
    """The error of an earlier attempt stays, so UNCLAIM must be told that it is not this one's."""
    released = {"released": job["token"]} if _has_lease_error(job) else {}
    return {"attempts": job.get("attempts", 0) - 1, **released}


def _has_lease_error(job: Fields) -> bool:
    return job.get("error") in (LEASE_ENDED, TIME_ENDED)


def is_exhausted(job: Fields) -> bool:
    return bool(0 < job.get("max_attempts", 0) <= job.get("attempts", 0))


def _backoff(job: Fields, first: int) -> int:
    return retry_delay(first, job.get("attempts", 0), job["token"] ^ job.get("sequence", 0))


# --- jobs that wait ---


def _wait(due: int, now: int) -> dict[str, Any]:
    return {"state": "delayed" if due > now else "ready", "due": due}


def _return_to_position(job: Fields, now: int) -> dict[str, Any]:
    """The job has been ready before, even if the clock has stepped back since."""
    return _wait(min(position_of(job), now), now)


def _go_last(job: Fields, now: int, delay: int) -> dict[str, Any]:
    """A job of a key keeps its place in that key."""
    due = now + max(delay, 0)
    place = {"position": due} if job.get("key") else {"position": due, "sequence": now}
    return _wait(due, now) | place


# --- operators ---


def _control(job: Fields, kind: int, rules: Rules, now: int) -> Change | None:
    if promotion := _promote(job, rules, now):
        job = promotion.applied_to(job) or {}
    state = job.get("state")
    if kind == events.REVIVE:
        return _revive(job, now) if state == "dead" else None
    if state in ("delayed", "ready", "dead"):
        return REMOVAL
    if state == "held" and kind == events.CANCEL_RUNNING:
        return Change("update", {"cancelled": True, "next": None})
    return None


def _revive(job: Fields, now: int) -> Change:
    """The fence stays, and the earlier attempts do not look like uncounted claims."""
    place = _wait(BLOCKED if job.get("key") else now, now) | {"sequence": now, "position": now}
    fence = job.get("claimed", 0) + job.get("claims", 0)
    return Change("replace", {**job, **place, "attempts": 0, "claims": 0, "claimed": fence})
