"""Calls about documents that clients ask a node for. The writes of all connections go into the log
together, as they came, and their reads share barriers."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from velocity._core.errors import VelocityError
from velocity._core.waiting import Call, steady_clock
from velocity.py.client.fast_path import WRITES
from velocity.py.cluster.node.node import CALL_MAX, Node
from velocity.py.cluster.node.readers import ServedRead
from velocity.py.cluster.node.replies import answer_of
from velocity.py.cluster.state.replica import Failure, Reply, is_merge
from velocity.py.embedded.collection import Collection
from velocity.py.server.connection import Served
from velocity.py.server.session import handle_of
from velocity.py.wire.values import decoded


class Gathering:
    """What the server asks (server/threads.py)."""

    def __init__(
        self,
        node: Node,
        timeout: float,
        in_log: Callable[[str], bool],
        wants_copies: Callable[[str], bool],
    ) -> None:
        """in_log: whether the log has a collection's writes. wants_copies: whether they wait for
        more than the log, which takes a thread."""
        self._wants_copies = wants_copies
        self._node, self._timeout, self._in_log = node, timeout, in_log
        self._known: dict[str, Collection] = {}  # of the replica, whose writes the log has

    def begin(self, payload: bytes, place: Served, request: int) -> bool:
        if len(payload) > CALL_MAX or is_merge(payload):
            return False
        try:
            call = decoded(payload)
            method, args, (name, number) = call["method"], call["args"], call["collection"]
            if type(args) is not list or type(call.get("kwargs", call)) is not dict:
                return False
            if method == "get" and len(args) == 1 and "kwargs" not in call:
                return self._begin_read(name, number, args[0], place, request)
            if method not in WRITES or self._find(name, number) is None:
                return False
            if self._wants_copies(name) or not place.leave():
                return False
        except (VelocityError, ValueError, TypeError, LookupError):
            return False  # the call raises the error that it means
        until = steady_clock() + self._timeout
        self._node.submit(self._node.writes, Call(payload, place, request, until))
        return True

    def go(self) -> None:
        self._node.go()

    def _find(self, name: str, number: int) -> Collection | None:
        """None: the log has not its writes. Raises NotFoundError when it was dropped."""
        db, here = self._node.replica.db, self._known.get(name)
        if here is None or here._engine is not db._engine or here._number != number:
            if not self._in_log(name):
                return None
            self._known[name] = here = handle_of(db, name, number)
        return here

    def _begin_read(self, name: str, number: int, id: Any, place: Served, request: int) -> bool:
        has_all = self._node.has_all()
        here = self._find(name, number)
        if here is None:
            return False
        if has_all:
            place.send_soon(request, *answer_of(here.get(id)))
            return True
        document = self._node.replica.one_document(name, id)
        if not place.shared or not place.leave():
            return False
        call = ServedRead(document, place, request, steady_clock() + self._timeout)
        call.read = partial(self._read, name, number, id)
        self._node.submit(self._node.reads, call)
        return True

    def _read(self, name: str, number: int, id: Any) -> Reply:
        try:
            return handle_of(self._node.replica.db, name, number).get(id)
        except Exception as error:
            return Failure(error)
