"""Deferred: JSON objects that may stand for a document of the database."""

from __future__ import annotations

from typing import Any

from velocity._core.document import OfDocument
from velocity.py.colonyos.serialization.json_object import JSONObject


class Deferred(JSONObject, OfDocument):
    """A dataclass of which some objects make their values from a document when these are first
    looked at, and are like any other all the same: stored_processes.py says how. Copies and pickles
    have every value, and no document."""

    def __getstate__(self) -> dict[str, Any]:
        names: dict[str, Any] = self.__dataclass_fields__  # type: ignore[attr-defined]
        return {name: getattr(self, name) for name in names}
