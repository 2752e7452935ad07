"""The session in which a node keeps a cursor of its own process."""

from collections.abc import Mapping
from typing import Any

from velocity.py.api.collection import Collection
from velocity.py.api.methods import Method
from velocity.py.records.staleness import Stale, stale
from velocity.py.rpc.backend import RpcBackend
from velocity.py.rpc.session import Session


class NodeConversation:
    """A session of this process, as a client has one on a server."""

    def __init__(self, backend: RpcBackend) -> None:
        self._backend, self._session = backend, Session()

    def send(self, method: Method, collection: Collection, kwargs: Mapping[str, Any]) -> Any:
        found = self._backend.send(method, collection, (), kwargs, self._session)
        return stale(*found) if type(found) is Stale else found

    def end(self, is_idle: bool) -> None:
        self._session.close()
