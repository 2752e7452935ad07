"""Recognizes the documents of a queue by their contents, because an export has no indexes."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from velocity.py.api.queue.documents import OTHER_STATES, RESERVED
from velocity.py.api.queue.info import STATES
from velocity.py.api.queue.settings import NAMES

_DUE_MIN = 10**17  # 1973 in ns, which no time in seconds, ms or µs reaches
_INTEGER = re.compile(r"-?\d{1,19}", re.ASCII)

_INTEGERS = {
    "priority", "due", "sequence", "position", "attempts", "max_attempts", "token", "claims",
    "claimed", "deadline", "next_expiry", *NAMES,
}  # fmt: skip
_STRINGS = {"topic", "key", "worker", "error", "traceback", "job", "lease_id"}
_OBJECTS = {"next", "schedule"}
_PARTS = {"job", "timing"}  # the objects within a schedule
_OWN = {*_INTEGERS, *_STRINGS, *_OBJECTS, "body", "result", "cancelled"}  # at the top level


def queue_fields(id: str, fields: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return a document as its queue stores it, or None if it is not a document of a queue.

    This reverses what a table does to the queue's own fields: it gives each row all columns, and
    may change integers, objects and strings into each other. Bodies and results stay as they are.
    """
    state = fields.get("state")
    if state in OTHER_STATES and id.startswith(RESERVED):
        return _restored(fields) | _foreign(fields)
    if state not in STATES or "due" not in fields:
        return None
    job = _restored(fields)
    has_numbers = all(type(job.get(name)) is int for name in ("priority", "attempts", "due"))
    is_job = has_numbers and job["due"] >= _DUE_MIN and type(job.get("topic")) is str
    return job | _foreign(fields) if is_job else None


def _foreign(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields that no queue writes. They keep their nulls."""
    return {name: value for name, value in fields.items() if name not in _OWN}


def _restored(fields: Mapping[str, Any]) -> dict[str, Any]:
    is_job = fields.get("priority") is not None
    return {
        name: _value(name, value)
        for name, value in fields.items()
        if value is not None or (name == "body" and is_job)
    }


def _value(name: str, value: Any) -> Any:
    if name in _INTEGERS and isinstance(value, str) and _INTEGER.fullmatch(value):
        return int(value)
    if name in _STRINGS and type(value) in (int, float):
        return str(value)
    if name in _OBJECTS and isinstance(value, str):
        with suppress(ValueError):
            value = json.loads(value)
    if name in _OBJECTS | _PARTS and isinstance(value, dict):
        return _restored(value)
    return value
