"""JobStates: the write that an event makes to a job, by the rules of the core's queue/states.c."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import Any

from velocity._core.document import Document
from velocity.py.api.backend import Op
from velocity.py.api.queue import events
from velocity.py.api.queue.arguments import FOREVER, SECOND
from velocity.py.api.queue.documents import BLOCKED, LEASE_ERRORS, is_held, position_of, when_due
from velocity.py.api.queue.ruled import RuledJobStore
from velocity.py.api.queue.store import completion, return_of


class JobStates(RuledJobStore, ABC):
    """Each write is conditional on the job that was passed, which may lack its body."""

    @abstractmethod
    def _settings(self) -> Mapping[str, int]: ...

    def _event_op(
        self, event: int, job: Document, token: int, fields: Any, duration: int, backoff: int
    ) -> Op | None:
        """Return None if the event does not apply."""
        now = self.time()
        if event >= events.CANCEL:
            return self._control_op(event, job, now)
        if event == events.UNCLAIM:
            return self._unclaim_op(job) if job.get("token") == token else None
        if event == events.RENEW:
            return self.change_op(job, now, token, {}, max(fields, job["due"] - now), 0)
        if event == events.EXTEND:
            return self.change_op(job, now, token, {}, duration, 0)
        if event == events.DONE:
            return self.change_op(job, now, token, *completion(fields, duration))
        if event == events.RETRY:
            backoff = self._settings().get("backoff", backoff)
        change = return_of(job, event, fields or {}, duration, backoff)
        return self.change_op(job, now, token, *change)

    def change_op(
        self,
        job: Document | None,
        now: int,
        token: int,
        fields: Mapping[str, Any] | None,
        delay: int,
        ttl: int,
    ) -> Op | None:
        if job is None or not is_held(job, token, now):
            return None
        if fields is not None and "state" not in fields:
            return self._update(job, {"due": min(now + delay, job.get("deadline") or FOREVER)})
        is_done = fields is None or fields["state"] == "done"
        return self._superseding(job, is_done) or super().change_op(
            job, now, token, fields, delay, ttl
        )

    def _promotion(self, job: Document) -> Op:
        return self._superseding(job, False) or super()._promotion(job)

    def _superseding(self, job: Document, is_done: bool) -> Op | None:
        """Apply a replacement or a cancellation that arrived during the attempt, if any."""
        if not job.get("next"):
            return self._removal(job) if job.get("cancelled") and not is_done else None
        whole = self._whole(job)
        expiry = whole.get("next_expiry")
        if expiry and (left := expiry - self.time()) <= 0:
            return self._removal(job)
        return (
            "put",
            self.jobs,
            job.id,
            whole["next"],
            left / SECOND if expiry else None,
            job._stamp,
        )

    def _whole(self, job: Document) -> Document:
        """Read all fields. If the job has changed, any will do, because its write fails."""
        whole = self.jobs.get(job.id)
        return whole if whole is not None and whole._stamp == job._stamp else job

    def _update(self, job: Document, fields: dict[str, Any], ttl: int = 0) -> Op:
        if job.get("key"):  # it keeps its place in that key
            fields = {name: value for name, value in fields.items() if name != "sequence"}
        if fields.get("state") == "dead":
            if (keep := self._settings().get("keep_dead", FOREVER)) != FOREVER:
                if (ttl := fields.get("due", job["due"]) + keep - self.time()) <= 0:
                    return self._removal(job)
        return super()._update(job, fields, ttl)

    def _unclaim_op(self, job: Document) -> Op | None:
        state, attempts = job["state"], job["attempts"]
        ready = {"state": "ready", "attempts": attempts - 1, "due": position_of(job)}
        if state == "held":
            return self._superseding(job, False) or self._update(job, ready)
        if not attempts or state not in ("ready", "dead") or job.get("error") not in LEASE_ERRORS:
            return None
        if state == "dead" and job.get("key"):  # only a job without attempts can wait for its key
            if attempts > 1:
                return None
            ready.update(state="delayed", due=BLOCKED)
        return self._without_expiry(self._whole(job), **ready, error=None)

    def _control_op(self, event: int, job: Document, now: int) -> Op | None:
        state, ended = job["state"], {}
        if state == "held" and job["due"] <= now:
            state = (ended := when_due(job) or {}).get("state")
        if event == events.REVIVE:
            if state != "dead":
                return None
            job = self._whole(job)
            state, due = ("delayed", BLOCKED) if job.get("key") else ("ready", now)
            place = {"state": state, "due": due, "sequence": now, "position": now}
            # The fence stays, and the earlier attempts do not look like uncounted claims.
            fence = job.get("claimed", 0) + job.get("claims", 0)
            return self._without_expiry(job, **ended | place, attempts=0, claims=0, claimed=fence)
        if state in ("delayed", "ready", "dead"):
            return self._removal(job)
        if state == "held" and event == events.CANCEL_RUNNING:
            return self._update(job, {"cancelled": True, "next": None})
        return None
