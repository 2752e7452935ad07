"""Executes calls that came over the wire on an open database.

Only what wire/methods.py and server/session.py list can be called, and arguments are data: nothing
a client sends names an attribute or a module.
"""

from __future__ import annotations

import logging
from typing import Any

from velocity._core.engine import FastPathHandler
from velocity._core.errors import QueryError, VelocityError
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import COLLECTION_CALLS, DATABASE_CALLS
from velocity.py.server.session import EXTRA, Session, handle_of
from velocity.py.wire.errors import error_data
from velocity.py.wire.frames import ERROR, RESULT
from velocity.py.wire.values import decoded, encoded

logger = logging.getLogger("velocity")


def answer(db: VelocityDB, payload: bytes, session: Session) -> tuple[int, bytes]:
    """Execute one CALL: the kind of the reply, and its payload. Any thread. It never raises."""
    try:
        return reply_of(execute(db, decoded(payload), session))
    except Exception as error:
        if not isinstance(error, (VelocityError, ValueError, TypeError, LookupError)):
            logger.exception("a call failed in an unexpected way")
        return reply_of(error, failed=True)


def reply_of(result: Any, failed: bool = False) -> tuple[int, bytes]:
    """The kind of the reply to a CALL, and its payload. failed: it has raised the result."""
    if failed:
        return ERROR, encoded(error_data(result))
    return RESULT, encoded({"value": result})


def answer_documents(answers: FastPathHandler, kind: int, payload: bytes) -> tuple[int, bytes]:
    """Execute a READ or an APPLY, with errors as the database raises them."""
    try:
        return kind, answers.answer(kind, payload)
    except Exception as error:
        return ERROR, encoded(error_data(error))


def execute(db: VelocityDB, call: dict[str, Any], session: Session) -> Any:
    """What a call gives, or raises."""
    method, collection = call.get("method"), call.get("collection")
    args, kwargs = call.get("args") or [], call.get("kwargs") or {}
    if not isinstance(method, str) or not isinstance(args, list) or not isinstance(kwargs, dict):
        raise QueryError("a call wants a method, a list of arguments, and a dict of named ones")
    elsewhere = getattr(db, "execute_replicated", None)  # of a cluster's node
    if elsewhere is not None and (found := elsewhere(call, session)) is not NotImplemented:
        return found
    refuse_unknown(method, collection)
    owner: Any = db if collection is None else handle_of(db, *collection)
    if method in EXTRA:
        return EXTRA[method](owner, session, *args, **kwargs)
    known = DATABASE_CALLS if collection is None else COLLECTION_CALLS
    return known[method](owner, *args, **kwargs)


def refuse_unknown(method: str, collection: object) -> None:
    """Raises QueryError for a call that this release does not have."""
    if method not in EXTRA and method not in (COLLECTION_CALLS if collection else DATABASE_CALLS):
        raise QueryError(
            f"this server knows no call {method[:80]!r}: it may be older than the client"
        )
