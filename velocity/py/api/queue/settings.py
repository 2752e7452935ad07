"""The settings and the pauses that are stored with a queue."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.errors import ConfigError
from velocity.py.api.queue.arguments import FOREVER, SECOND, SECONDS_MIN, UNSET, duration, integer
from velocity.py.api.queue.documents import PAUSED, SETTINGS, SLOT_INDEX
from velocity.py.config.values import Default

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

# Of each setting: its check, its minimum, and the stored form of None if that is allowed.
_SETTINGS: dict[str, tuple[Callable[..., int], float, int | None]] = {
    "lease": (duration, SECONDS_MIN, None),
    "max_attempts": (integer, 1, 0),
    "backoff": (duration, 0, UNSET),
    "time_limit": (duration, SECONDS_MIN, 0),
    "keep": (duration, 0, FOREVER),
    "keep_dead": (duration, 0, FOREVER),
    "key_limit": (integer, 1, None),
}
NAMES = list(_SETTINGS)
_PAUSES = {"state": "paused"}


def checked_setting(name: str, value: Any) -> int:
    """Return a setting as it is stored, or UNSET if the caller has not passed it."""
    check, least, for_none = _SETTINGS[name]
    if type(value) is Default:
        return UNSET
    if value is None and for_none is not None:
        return for_none
    return check(name, value, least, ConfigError)


def stored_settings(jobs: Collection) -> dict[str, int]:
    return settings_in(jobs.get(SETTINGS) or {})


def settings_in(stored: Mapping[str, Any]) -> dict[str, int]:
    return {name: stored[name] for name in _SETTINGS if stored.get(name, UNSET) != UNSET}


def public_setting(name: str, stored: int) -> float | None:
    check, _, for_none = _SETTINGS[name]
    if stored == for_none:
        return None
    return stored / SECOND if check is duration else stored


def store_settings(jobs: Collection, settings: Mapping[str, int]) -> set[str]:
    """Return the names of those that have changed.

    Writes nothing if nothing changes, so that a process can also start on a full database.
    """
    stored = jobs.get(SETTINGS)
    changed = {name for name in settings if stored is None or stored.get(name) != settings[name]}
    if stored is None or changed:
        jobs.update(SETTINGS, {"$set": {"state": "settings", **settings}}, upsert=True)
    return changed


def lacks_slot_index(jobs: Collection) -> bool:
    """A limit of 1 needs it too, for the jobs that have started under a higher one."""
    has_limit = "key_limit" in stored_settings(jobs)
    return has_limit and all(index.name != SLOT_INDEX["name"] for index in jobs.indexes)


def pause(jobs: Collection, topic: str | None) -> None:
    jobs.put(PAUSED + (topic or ""), {**_PAUSES, "topic": topic} if topic else _PAUSES)


def resume(jobs: Collection, topic: str | None) -> bool:
    """Return whether a pause has ended."""
    return jobs.delete_where({"_id": PAUSED + (topic or ""), **_PAUSES}) > 0


def is_paused(jobs: Collection, topic: str | None) -> bool:
    pauses = jobs._unpinned().get_many([PAUSED, PAUSED + (topic or "")])
    return any(each is not None for each in pauses)


def paused_topics(jobs: Collection) -> list[str]:
    return sorted(each["topic"] for each in jobs.find(_PAUSES) if "topic" in each)
