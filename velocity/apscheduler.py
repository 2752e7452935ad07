"""A job store that several APScheduler schedulers can share. Requires the `apscheduler` extra."""

from importlib.util import find_spec

from velocity.py.runtime.extras import missing_extra

if find_spec("apscheduler") is None:
    raise ImportError(
        missing_extra("velocity.apscheduler", "APScheduler", "apscheduler"),
        name="apscheduler",
    )

from velocity.py.integrations.apscheduler.store import JobStore

__all__ = ["JobStore"]
