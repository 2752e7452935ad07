"""Deferred: JSON objects that may stand for a document of the database."""

from typing import Any

from velocity._core.document import OfDocument
from velocity.py.colonyos.serialization.json_object import JSONObject


class Deferred(JSONObject, OfDocument):
    """A dataclass whose instances may compute their fields from a document on first access.

    Such instances behave like all others; see processes/lazy.py. Copies and pickles contain every
    field and no document.
    """

    def __getstate__(self) -> dict[str, Any]:
        names: dict[str, Any] = self.__dataclass_fields__  # type: ignore[attr-defined]
        return {name: getattr(self, name) for name in names}
