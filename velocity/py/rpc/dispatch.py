"""Executes the calls that arrive over the wire or in the Raft log.

Only methods with a wire name in the method table can be called, and arguments are data: nothing
that a client sends names an attribute or a module.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from velocity._core.engine import FastPathHandler
from velocity._core.errors import QueryError, VelocityError
from velocity._core.limits import release
from velocity._core.loggers import logger
from velocity._core.usage import unchecked
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import WIRE_METHODS, Method, Target
from velocity.py.rpc.session import HANDLERS, Session, handle_of
from velocity.py.rpc.snapshot_backend import RpcSnapshotCollection, check_in_snapshot
from velocity.py.rpc.snapshots import ServedSnapshot
from velocity.py.wire.errors import error_data
from velocity.py.wire.frames import ERROR, RESULT
from velocity.py.wire.sorts import convert_sort, received_sort
from velocity.py.wire.values import decoded, encoded, encoded_result

FREED_AT_ONCE_MAX = 1 << 20  # bytes of a call and its reply


class WireCall(NamedTuple):
    """A decoded call. collection: its name and number, or None for a call of the database."""

    method: Method
    collection: tuple[str, int] | None
    args: list[Any]
    kwargs: dict[str, Any]
    timeout: float | None = None  # of a bounded method; it is not in `kwargs`
    snapshot: Any = None  # the token of the snapshot that it reads


Execute = Callable[[VelocityDB, WireCall, Session], Any]


def parse(message: dict[str, Any]) -> WireCall:
    """Raises QueryError for a malformed call, or one that this release does not have."""
    name, collection = message.get("method"), message.get("collection")
    args, kwargs = message.get("args") or [], message.get("kwargs") or {}
    if not isinstance(name, str) or not isinstance(args, list) or not isinstance(kwargs, dict):
        raise QueryError(
            "malformed request: method must be a string, args a list and kwargs a dict"
        )
    method = WIRE_METHODS.get(name)
    if method is None or (method.target is Target.DATABASE) != (collection is None):
        raise QueryError(
            f"the server does not support the method {name[:80]!r}",
            code="unsupported_method",
            remedy="Upgrade the server if it is older than the client",
        )
    if collection is not None:
        collection = parse_collection(collection)
    if method._has_open_ties:
        convert_sort(received_sort, args, kwargs)
    timeout = kwargs.pop("timeout", None) if method.bounded else None
    return WireCall(method, collection, args, kwargs, timeout, message.get("snapshot"))


def parse_collection(sent: Any) -> tuple[str, int]:
    """Return the name and the number of a collection. Raises QueryError unless it is a pair."""
    if not isinstance(sent, (list, tuple)) or len(sent) != 2:
        raise QueryError("malformed request: a collection must be a list of its name and number")
    return sent[0], sent[1]


def execute(db: VelocityDB, call: WireCall, session: Session) -> Any:
    """Return the result of a call."""
    if call.snapshot is not None:
        return _execute_in_snapshot(db, call, session)
    handle = db if call.collection is None else handle_of(db, *call.collection)
    return execute_on(handle, call, session)


def _execute_in_snapshot(db: VelocityDB, call: WireCall, session: Session) -> Any:
    check_in_snapshot(call.method)
    if call.collection is None:
        raise QueryError("malformed request: a call in a snapshot requires a collection")
    handle = ServedSnapshot.find(db, call.snapshot).collection(call.collection[0])
    if type(handle) is RpcSnapshotCollection:  # that of a node
        return handle._backend.send(call.method, handle, call.args, call.kwargs, session)
    return execute_on(handle, call, session)


def execute_on(handle: object, call: WireCall, session: Session) -> Any:
    """Like `execute`, given the call's database or collection."""
    method, args, kwargs = call.method, call.args, call.kwargs
    if handler := HANDLERS.get(method.name):
        return handler(handle, session, *args, **kwargs)
    return method.invoke(handle, *args, **kwargs)


def handle_call(
    db: VelocityDB, payload: bytes, session: Session, execute: Execute = execute
) -> tuple[int, bytes]:
    """Execute a CALL frame, on any thread. Return the reply's kind and payload; never raise."""
    try:
        return unchecked(_reply_to, db, payload, session, execute)
    except Exception as error:
        if not isinstance(error, (VelocityError, ValueError, TypeError, LookupError)):
            logger.exception("unexpected error while executing a client's request")
        return reply_of(error, failed=True)


def _reply_to(
    db: VelocityDB, payload: bytes, session: Session, execute: Execute
) -> tuple[int, bytes]:
    """The objects of a large call or result are freed in steps."""
    objects = [parse(decoded(payload))]
    objects.append(execute(db, objects[0], session))
    reply = reply_of(objects[1])
    if len(payload) + len(reply[1]) > FREED_AT_ONCE_MAX:
        release(objects)
    return reply


def reply_of(result: Any, failed: bool = False) -> tuple[int, bytes]:
    """The kind and the payload of the reply to a CALL. failed: the result is an exception."""
    if failed:
        return ERROR, encoded(error_data(result))
    return RESULT, encoded_result(result)


def handle_documents(handler: FastPathHandler, kind: int, payload: bytes) -> tuple[int, bytes]:
    """Execute a READ or an APPLY frame, with the errors that the database raises."""
    try:
        return kind, handler.answer(kind, payload)
    except Exception as error:
        return reply_of(error, failed=True)
