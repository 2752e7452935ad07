"""JobInfo: the state of any job, as its document and the time determine it."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

from velocity._core.document import Document
from velocity._core.errors import QueryError
from velocity.py.api.queue.arguments import EPOCH
from velocity.py.api.queue.documents import BLOCKED
from velocity.py.api.queue.settings import stored_settings
from velocity.py.api.queue.transitions import NO_RULES, PROMOTION, Rules, transition

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

State = Literal["delayed", "ready", "held", "done", "dead"]
STATES: tuple[State, ...] = "delayed", "ready", "held", "done", "dead"


@dataclass(frozen=True)
class JobInfo[Body = Any]:
    """The state of a job at one moment, as returned by `Queue.get`, `Queue.wait` and `Queue.list`.

    Attributes:
        id: The job's id.
        topic: Its topic.
        body: The value that was put.
        priority: Its priority.
        state: `"delayed"`, `"ready"`, `"held"`, `"done"` or `"dead"`.
        attempts: The number of claims so far, without those that were released.
        due: When a delayed job becomes ready, or the lease of a held job ends. In the other states,
            when the job entered the state. A job that kept its position also kept this time.
        result: The value that was passed to `Job.done`, or None.
        error: The error of the latest attempt that failed, or None. If the result could not be
            stored, it is `"result dropped: "` and the reason.
        traceback: The traceback of that error, or None if it was not an exception.
        key: The job's key, or None.
        worker: The `"host:pid"` of the latest claim, or None.
        created: When the job was put.
        started: When its latest attempt began, or None before the first.
        finished: When it became done or dead, or None in the other states.
        max_attempts: The limit on attempts at its latest claim, or None if there was none.
        blocked: Whether it is delayed because it waits for other jobs of its key.
        cancelled: Whether it was cancelled while it was held.
        cursor: An opaque string. `Queue.list(after=cursor)` continues after this job.
    """

    id: str
    topic: str
    body: Body
    priority: int
    state: State
    attempts: int
    due: datetime
    result: Any
    error: Any
    traceback: str | None = None
    key: str | None = None
    worker: str | None = None
    created: datetime | None = None
    started: datetime | None = None
    finished: datetime | None = None
    max_attempts: int | None = None
    blocked: bool = False
    cancelled: bool = False
    cursor: str = field(default="", repr=False, compare=False)


class Place(NamedTuple):
    """Where a job is in a listing. Places compare in the order of the listing."""

    state: int  # an index of STATES
    rank: int  # the negated priority
    due: int
    sequence: int
    id: str

    @classmethod
    def of(cls, id: str, job: Mapping[str, Any]) -> Place:
        state = STATES.index(job["state"])
        return cls(state, -job.get("priority", 0), job["due"], job.get("sequence", 0), id)

    @classmethod
    def of_cursor(cls, cursor: Any) -> Place:
        try:
            place = cls(*json.loads(base64.urlsafe_b64decode(cursor + "==")))
            numbers = place.state, -place.rank, place.due, place.sequence
            if all(type(n) is int and -(2**63) <= n < 2**63 for n in numbers):
                if 0 <= place.state < len(STATES) and str.encode(place.id):
                    return place
        except TypeError, ValueError, RecursionError:
            pass
        raise QueryError(f"after must be the cursor of a job, got {cursor!r:.80}")

    @property
    def cursor(self) -> str:
        text = json.dumps(self, ensure_ascii=False, separators=(",", ":"))
        return base64.urlsafe_b64encode(text.encode()).decode().rstrip("=")


def lease_end(jobs: Collection, job: Document) -> int:
    """Return when the lease of a held job ends. A large job has a separate document for it."""
    lease = jobs.get(lease_id) if (lease_id := job.get("lease_id")) else None
    is_current = lease is not None and lease.get("token") == job.get("token")
    end: int = (lease if lease is not None and is_current else job)["due"]
    return end


def rules_for(jobs: Collection, ended: Iterable[Document]) -> Rules:
    """Return the rules for `promoted`, which are read only for a job that has a time limit.

    They omit `keep_dead`, so a job is reported as dead for as long as it occupies its id.
    """
    if not any(job.get("deadline") for job in ended):
        return NO_RULES
    return Rules(backoff=Rules.of(stored_settings(jobs)).backoff)


def promoted(job: Document, due: int, rules: Rules, now: int) -> dict[str, Any] | None:
    """Return a job's fields as a promotion would leave them, or None if it would remove the job.

    For a held job, `due` is the end of its lease.
    """
    fields: Any = job.to_dict()
    if fields["state"] == "held" and (
        change := transition(fields | {"due": due}, PROMOTION, rules, now)
    ):
        if (fields := change.applied_to(fields)) is None:
            return None
    if fields["state"] == "delayed" and fields["due"] <= now:
        fields["state"] = "ready"
    return dict(fields)


def info_of(jobs: Collection, job: Document, now: int) -> JobInfo | None:
    """Return None for a document that is not a job, and for a job that only awaits its removal."""
    if job["state"] not in STATES:
        return None
    end = lease_end(jobs, job) if job["state"] == "held" else job["due"]
    rules = rules_for(jobs, [job]) if job["state"] == "held" and end <= now else NO_RULES
    if (fields := promoted(job, end, rules, now)) is None:
        return None
    state, due = fields["state"], fields["due"]
    if blocked := due == BLOCKED:
        due = fields.get("position") or fields["sequence"]
    fields.update(
        id=job.id,
        due=_time(end if state == "held" else due),
        created=job.created,
        started=_time(fields.get("claimed")),
        finished=_time(due) if state in ("done", "dead") else None,
        max_attempts=fields.get("max_attempts") or None,
        blocked=blocked,
        cancelled=bool(fields.get("cancelled")),
        cursor=Place.of(job.id, fields).cursor,
    )
    named: dict[str, Any] = {name: fields.get(name) for name in JobInfo.__dataclass_fields__}
    return JobInfo(**named)


def _time(ns: int | None) -> datetime | None:
    return None if ns is None else EPOCH + timedelta(microseconds=ns // 1000)
