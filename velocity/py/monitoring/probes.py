"""The answers to liveness and readiness probes. Anyone may ask, so a reason is a fixed phrase."""

from velocity._core.errors import DatabaseClosedError
from velocity.py.monitoring.status import Monitoring


def failure_reason(admin: object, readiness: bool) -> str | None:
    """Return why a database fails the liveness probe, or with `readiness` the readiness probe."""
    if not isinstance(admin, Monitoring):  # another process may own the files
        return None
    try:
        if admin.needs_restart():
            return "failed"
        return admin.unready_reason() if readiness else None
    except DatabaseClosedError:
        return "stopping" if readiness else None
