"""Batching of the single-document requests and the queue calls that clients send to a node.

The writes of all connections share log entries, without being encoded again. Their reads share read
barriers.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from velocity._core.engine import Request, queue_call_jobs
from velocity._core.errors import VelocityError
from velocity._core.waiting import steady_clock
from velocity.py.api.methods import METHODS
from velocity.py.cluster.node import sizes
from velocity.py.cluster.node.admission import admit_at_once
from velocity.py.cluster.node.calls import CALL_MAX
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.node.readers import ServedRead
from velocity.py.cluster.node.replies import ClientRequest, encode_reply
from velocity.py.cluster.state.replica import Failure, Reply, is_merge
from velocity.py.embedded.collection import EmbeddedCollection, direct
from velocity.py.rpc.deadline import bounded, served
from velocity.py.rpc.requests import WRITES
from velocity.py.rpc.session import handle_of
from velocity.py.wire.values import decoded

_SHAPE = list, list, dict  # of the arguments, the collection and the keyword arguments


class RequestBatcher:
    """Serves requests without blocking a thread for each (see NodeHooks).

    Args:
        is_replicated: Whether a collection's writes go through the Raft log.
        needs_extra_acks: Whether they wait for more than a majority, which requires a thread.
        is_ready: Whether a method with these arguments may be proposed as it is.
        is_ready_for_queue: Likewise, for a decoded call of a queue and its size.
    """

    def __init__(
        self,
        node: Node,
        timeout: float,
        is_replicated: Callable[[str], bool],
        needs_extra_acks: Callable[[str], bool],
        is_ready: Callable[[str, list[Any], dict[str, Any]], bool],
        is_ready_for_queue: Callable[[dict[str, Any], int], bool],
    ) -> None:
        self._is_ready_for_queue = is_ready_for_queue
        self._needs_extra_acks, self._is_ready = needs_extra_acks, is_ready
        self._node, self._timeout, self._is_replicated = node, timeout, is_replicated
        # The replica's handles of replicated collections.
        self._handles: dict[str, EmbeddedCollection] = {}

    def begin(self, payload: bytes, request: Request) -> bool:
        if len(payload) > CALL_MAX or is_merge(payload):
            return False
        try:
            call = decoded(payload)
            method, args, (name, number) = call["method"], call["args"], call["collection"]
            if (type(args), type(call["collection"]), type(call.get("kwargs", call))) != _SHAPE:
                return False
            if "timeout" in call.get("kwargs", ()):  # the log must not carry it
                return False
            if "snapshot" in call:
                return False
            if method == "get" and len(args) == 1 and "kwargs" not in call:
                return self._begin_read(name, number, args[0], request)
            if method not in WRITES and queue_call_jobs(payload) < 0:
                return False
            if self._find(name, number) is None or not self._may_propose(call, len(payload)):
                return False
            if self._needs_extra_acks(name):
                return False
        except VelocityError, ValueError, TypeError, LookupError:
            return False  # the ordinary path raises the proper error
        write = ClientRequest(payload, request.server, request, self._deadline())
        write.caller = served.caller
        self._node.submit(self._node.writes, write)
        return True

    def _may_propose(self, call: dict[str, Any], size: int) -> bool:
        if (method := call["method"]) not in WRITES:
            return self._is_ready_for_queue(call, size)
        (name, _), args, kwargs = call["collection"], call["args"], call.get("kwargs", {})
        if not self._is_ready(method, args, kwargs):
            return False
        extra = sizes.of_call(self._node, method, name, args, kwargs)
        return admit_at_once(self._node, size, extra, adds=not METHODS[method].removes)

    def _deadline(self) -> float:
        return steady_clock() + bounded(self._timeout)

    def _find(self, name: str, number: int) -> EmbeddedCollection | None:
        """Return the replica's handle, or None if the collection is not written through the log.

        Raises NotFoundError if it was dropped or renamed.
        """
        replica, collection = self._node.replica, self._handles.get(name)
        if (
            collection is None
            or collection._engine is not replica.engine
            or collection._number != number
            or collection._stale
        ):
            if not self._is_replicated(name):
                return None
            self._handles[name] = collection = direct(handle_of(replica.db, name, number))
        return collection

    def _begin_read(self, name: str, number: int, id: Any, request: Request) -> bool:
        can_read_locally = self._node.can_read_locally()
        collection = self._find(name, number)
        if collection is None:
            return False
        if can_read_locally:
            request.answer_later(*encode_reply(collection.get(id)))
            return True
        document = self._node.replica.quorum_read_key(name, number, id)
        call = ServedRead(document, request.server, request, self._deadline())
        call.caller, call.read = served.caller, partial(self._read, name, number, id)
        self._node.submit(self._node.reads, call)
        return True

    def _read(self, name: str, number: int, id: Any) -> Reply:
        try:
            return self._node.replica.reading(lambda db: handle_of(db, name, number).get(id))
        except Exception as error:
            return Failure(error)
