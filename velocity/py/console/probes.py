"""The liveness and readiness endpoints. They require no token, so a reason is a fixed phrase."""

from __future__ import annotations

from velocity.py.console.responses import Response, json_response
from velocity.py.console.sampler import Sampler
from velocity.py.console.subject import Access
from velocity.py.monitoring.probes import failure_reason

LIVE, READY = PROBES = "/livez", "/readyz"


def probe(sampler: Sampler | None, path: str, stopping: bool) -> Response:
    """Answer a request for a path in PROBES. `sampler` is None until the database is open."""
    reason = _reason(sampler, path, stopping)
    body = {"ok": True} if reason is None else {"ok": False, "reason": reason}
    return json_response(body, 503 if reason else 200)


def _reason(sampler: Sampler | None, path: str, stopping: bool) -> str | None:
    if sampler is None or stopping:
        return None if path == LIVE else "stopping" if stopping else "starting"
    subject = sampler.source.subject
    if subject.access is Access.PROCESS:
        return failure_reason(subject.db._backend.admin, path == READY)
    return "unreachable" if path == READY and sampler.status.error is not None else None
