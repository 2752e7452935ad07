"""A job store that several APScheduler schedulers can share. Requires the `apscheduler` extra."""

from importlib.util import find_spec

if find_spec("apscheduler") is None:
    raise ImportError(
        "velocity.apscheduler requires APScheduler. Install velocitydb[apscheduler]",
        name="apscheduler",
    )

from velocity.py.integrations.apscheduler.store import JobStore

VelocityJobStore = JobStore

__all__ = ["JobStore", "VelocityJobStore"]
