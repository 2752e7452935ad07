"""Every use of Django's private names. Check this module against each new version."""

from datetime import datetime
from typing import Any


def set_outcome(result: Any, status: Any, finished_at: datetime, value: Any = None) -> None:
    """Finish a `TaskResult`. The class is frozen; Django's backends do the same."""
    for name, field in ("status", status), ("finished_at", finished_at), ("_return_value", value):
        object.__setattr__(result, name, field)
