"""Decides how a write reaches the Raft log: as the call itself, or as its effects."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing
from typing import Any

from velocity._core.errors import ConsistencyError, SchemaError
from velocity._core.usage import unchecked
from velocity.py.api.backend import SEARCH_CONDITIONS
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import Method
from velocity.py.cluster.node import sizes
from velocity.py.cluster.node.admission import adds_data, admitted
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.state.closed import is_deterministic
from velocity.py.cluster.writes.claims import Claims
from velocity.py.cluster.writes.contention import Attempts, Turns
from velocity.py.cluster.writes.evaluation import EffectsBackend
from velocity.py.cluster.writes.migration import migrate
from velocity.py.cluster.writes.proposer import Proposer
from velocity.py.cluster.writes.transactions import CommitBackend
from velocity.py.cluster.writes.validation import check_catalog_change
from velocity.py.config.settings import Config
from velocity.py.records.operation import BatchOperation
from velocity.py.records.results import Compare
from velocity.py.rpc.dispatch import WireCall, execute
from velocity.py.rpc.session import Session
from velocity.py.wire.frames import MESSAGE_MAX
from velocity.py.wire.values import call_encoder, decoded


class Writer:
    """Executes the writes of one node to quorum and strong collections. Thread-safe."""

    def __init__(self, node: Node, config: Config) -> None:
        self.proposer = Proposer(node, config)
        self.claims = Claims(self.proposer)
        self._turns = Turns()

    def write(
        self,
        method: Method,
        collection: Collection | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
    ) -> Any:
        """Return the result of a call. `collection` is None for a call of the database."""
        if method.name == "commit" and any(op[0] in SEARCH_CONDITIONS for op in args[0]):
            # Its change counts differ between nodes. On this error, a transaction revalidates.
            raise ConsistencyError("a replicated commit with queries must be revalidated")
        if method.name == "migrate_types" and collection is not None:
            return migrate(self.proposer, collection, *args, **kwargs)
        if method.name == "load" and collection is not None:
            return self.proposer.propose_records(collection, *args, **kwargs)
        if is_deterministic(method.name, args, kwargs):
            try:
                message = self.proposer.encoder(method, collection)((*args,), dict(kwargs))
            except SchemaError:  # if a commit is only too large, its effects take several entries
                if not method.commits:
                    raise
            else:
                return self.write_deterministic(method, collection, message)
        if (default := self.proposer.config.default) is not None:  # once, as a client does
            encode = call_encoder({}, default, MESSAGE_MAX)
            args, kwargs = arguments_of(encode((*args,), {**kwargs}))
        return self._evaluate(method, collection, args, kwargs)

    def write_deterministic(
        self, method: Method, collection: Collection | None, message: bytes
    ) -> Any:
        """Like `write`, for an encoded call of the closed list."""
        args, kwargs = arguments_of(message)
        if method.changes_catalog:
            check_catalog_change(method, collection, args, kwargs)
        elif not self.is_ready(method.name, args, kwargs):
            return self._evaluate(method, collection, args, kwargs)
        return self._propose_call(method, collection, args, kwargs, message)

    def is_ready(self, method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bool:
        """Whether a write of documents with these decoded arguments may be proposed as it is."""
        validator = self.proposer.validator
        return is_deterministic(method, args, kwargs) and validator.accepts(method, args, kwargs)

    def _propose_call(
        self,
        method: Method,
        collection: Collection | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        message: bytes,
    ) -> Any:
        node, name = self.proposer.node, None if collection is None else collection.name
        extra = sizes.of_call(node, method.name, name, args, kwargs)
        with admitted(node, len(message), extra, adds_data(method.name, args, kwargs)):
            return self.proposer.propose(message, _names_in(method, collection, args, kwargs))

    def _evaluate(
        self,
        method: Method,
        collection: Collection | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
    ) -> Any:
        names = _names_in(method, collection, args, kwargs)
        attempts = Attempts(self.proposer, method.name, names, self._turns)
        backend_type = CommitBackend if method.name == "revalidate" else EffectsBackend
        with closing(backend_type(self.proposer, self.claims, attempts)) as backend:
            if collection is None:
                call = WireCall(method, None, [*args], {**kwargs})
                return unchecked(execute, VelocityDB(backend=backend), call, Session())
            handle = backend.handle(collection.name, collection._number)
            return unchecked(method.invoke, handle, *args, **kwargs)


def arguments_of(message: bytes) -> tuple[list[Any], dict[str, Any]]:
    """Return the arguments of an encoded call, as every node will decode them."""
    call = decoded(message)
    return call["args"], call.get("kwargs", {})


def _names_in(
    method: Method, collection: Collection | None, args: Sequence[Any], kwargs: Mapping[str, Any]
) -> list[str]:
    """Return the collections that a call reads or writes."""
    if collection is not None:
        return [collection.name]
    if method.commits:
        names = [op[1][0] for op in args[0]]
    else:
        names = collections_of(*args, *kwargs.values())
    return sorted({name for name in names if isinstance(name, str)})


def collections_of(*given: Iterable[Any]) -> list[Any]:
    """The collections that operations and comparisons name. Anything else is rejected later."""
    names = []
    for part in (part for each in given if isinstance(each, Iterable) for part in each):
        if isinstance(part, (Compare, BatchOperation)):
            names.append(part.collection)
        elif isinstance(part, Mapping) and "collection" in part:
            names.append(part["collection"])
    return names
