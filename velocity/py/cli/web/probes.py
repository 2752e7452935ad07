"""The liveness and readiness endpoints. They require no token, so a reason is a fixed phrase."""

from __future__ import annotations

import json

from velocity.py.api.database import VelocityDB
from velocity.py.cli.web.routes import JSON, Response
from velocity.py.monitoring.probes import failure_reason

LIVE, READY = PROBES = "/livez", "/readyz"


def probe(db: VelocityDB | None, path: str, stopping: bool) -> Response:
    """Answer a request for a path in PROBES. `db` is None until the database is open."""
    reason = _reason(db, path, stopping)
    body = {"ok": True} if reason is None else {"ok": False, "reason": reason}
    return Response(503 if reason else 200, JSON, (json.dumps(body) + "\n").encode())


def _reason(db: VelocityDB | None, path: str, stopping: bool) -> str | None:
    if db is None or stopping:
        return None if path == LIVE else "stopping" if stopping else "starting"
    return failure_reason(db._backend.admin, path == READY)
