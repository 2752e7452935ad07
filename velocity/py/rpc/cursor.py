"""The batches of a cursor that another process, or a node's replica, keeps open."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Protocol

from velocity._core.engine import QueryResult
from velocity.py.api.cursor import Batch, checked_size
from velocity.py.api.methods import METHODS, Method

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection


class Conversation(Protocol):
    """A sequence of calls that share one session (rpc/session.py)."""

    def send(self, method: Method, collection: Collection, kwargs: Mapping[str, Any]) -> Any:
        """Run a call and return its result."""

    def end(self, is_idle: bool) -> None:
        """End the session. Idempotent. `is_idle` means that it has nothing open."""


class RemoteBatches:
    """Opens a cursor with the first fetch. A later fetch in another session raises an error."""

    def __init__(
        self,
        conversation: Conversation,
        collection: Collection,
        query: Mapping[str, Any],
        size: Any,
        consistency: Any,
    ) -> None:
        self._conversation, self._collection = conversation, collection
        self._opening = {**query, "batch_size": checked_size("batch_size", size)}
        self._level = {} if consistency is None else {"consistency": consistency}
        self._number = 0
        self._is_exhausted = False

    def fetch(self) -> Batch:
        if self._number:
            method, kwargs = METHODS["read_cursor"], {"number": self._number}
        else:
            method, kwargs = METHODS["open_cursor"], self._opening
        reply = self._conversation.send(method, self._collection, {**kwargs, **self._level})
        results, more = (reply.documents, reply.has_more) if type(reply) is QueryResult else reply
        self._number, self._is_exhausted = self._number + 1, not more
        return results, more

    def close(self) -> None:
        self._conversation.end(self._is_exhausted)
