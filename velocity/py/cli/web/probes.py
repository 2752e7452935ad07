"""The liveness and readiness endpoints. They require no token, so a reason is a fixed phrase."""

from __future__ import annotations

import json

from velocity._core.errors import DatabaseClosedError
from velocity.py.api.database import VelocityDB
from velocity.py.cli.web.routes import JSON, Response
from velocity.py.monitoring.status import Monitoring

LIVE, READY = PROBES = "/livez", "/readyz"


def probe(db: VelocityDB | None, path: str, stopping: bool) -> Response:
    """Answer a request for a path in PROBES. `db` is None until the database is open."""
    reason = _reason(db, path, stopping)
    body = {"ok": True} if reason is None else {"ok": False, "reason": reason}
    return Response(503 if reason else 200, JSON, (json.dumps(body) + "\n").encode())


def _reason(db: VelocityDB | None, path: str, stopping: bool) -> str | None:
    if db is None or stopping:
        return None if path == LIVE else "stopping" if stopping else "starting"
    admin = db._backend.admin
    if not isinstance(admin, Monitoring):  # another process may own the files
        return None
    try:
        if admin.needs_restart():
            return "failed"
        return None if path == LIVE else admin.unready_reason()
    except DatabaseClosedError:
        return _reason(db, path, stopping=True)
