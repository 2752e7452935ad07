"""Separates the figures that a backend measures from those that only have their default value."""

from typing import Any

from velocity._core.errors import VelocityError
from velocity.py.records.results import Health, Stats

UNMEASURED = "unmeasured"  # in Stats.extra: the names of the attributes that have no value


def figures(stats: Stats) -> dict[str, Any]:
    """Return the attributes and the extra counters by name, with None for unmeasured ones."""
    found = dict(vars(stats))
    found.update(found.pop("extra"))
    return found | dict.fromkeys(found.pop(UNMEASURED, ()))


def health_and_figures(db: Any) -> tuple[Health, dict[str, Any]]:
    """Return a `VelocityDB`'s health and figures. There are none if an outage prevents `stats`."""
    health = db.health()
    try:
        return health, figures(db.stats())
    except VelocityError:
        if health.ok:
            raise
        return health, {}
