"""The writes of a JobStore as encoded calls, which the core or a server executes."""

from __future__ import annotations

from abc import abstractmethod
from typing import TYPE_CHECKING, Any

from velocity.py.api.methods import METHODS
from velocity.py.api.queue.store import JobStore

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

VERBS = {method.queue_verb: method for method in METHODS.values() if method.queue_verb}
NO_KEYWORDS: dict[str, Any] = {}


def call_fields(verb: str, jobs: Collection) -> dict[str, Any]:
    """Return the fields of a CALL that precede its arguments."""
    return {"method": VERBS[verb].wire, "collection": [jobs.name, jobs._number]}


class EncodedJobStore(JobStore):
    @abstractmethod
    def _call(self, verb: str, args: tuple[Any, ...]) -> Any:
        """Return the result of the JobStore method of this name."""

    def put(self, *args: Any) -> Any:
        return self._call("put", args)

    def claim(self, *args: Any) -> Any:
        return self._call("claim", args)

    def change(self, *args: Any) -> Any:
        return self._call("change", args)

    def renew(self, *args: Any) -> Any:
        return self._call("renew", args)
