"""The connection on which a server keeps a client's cursor."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from velocity._core.errors import DatabaseClosedError, database_closed
from velocity.py.api.collection import Collection
from velocity.py.api.methods import Method
from velocity.py.client.pool import DedicatedConnection, Pool
from velocity.py.rpc.backend import RpcBackend


class RemoteConversation:
    """Takes a connection from the pool, and returns it unless the server has something open."""

    def __init__(self, backend: RpcBackend, pool: Pool) -> None:
        self._backend, self._pool, self._dedicated = backend, pool, DedicatedConnection()

    def send(self, method: Method, collection: Collection, kwargs: Mapping[str, Any]) -> Any:
        if self._pool.closed:
            raise database_closed()
        return self._backend.send(method, collection, (), kwargs, self._dedicated)

    def end(self, is_idle: bool) -> None:
        with suppress(DatabaseClosedError):  # it has ended before
            if is_idle and (connection := self._dedicated.take()) is not None:
                self._pool.keep(connection)
        self._dedicated.close()
