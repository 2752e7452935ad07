"""Translates the driver's errors."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bson.errors import BSONError
from pymongo import errors

from velocity._core.errors import (
    PermissionDeniedError,
    SchemaError,
    StorageError,
    UnavailableError,
    VelocityError,
)

# The server's error codes.
BAD_VALUE = 2
INDEX_NOT_FOUND = 27
NAMESPACE_EXISTS = 48
VALIDATION_FAILED = 121
DUPLICATE_KEY = 11000
_DENIED = {13, 18}
_UNSTORABLE = {15, 171, 10334, 17419, 17420}  # too deep, parallel arrays, too large
_CONFLICTS = {24, 112, 246, 251, 272, 13388}  # a transaction may succeed if it is repeated
# A server or a shard was unreachable, shut down, stepped down or ran out of time.
_UNAVAILABLE = {
    6, 7, 50, 64, 89, 91, 133, 134, 189, 202, 216, 217, 262, 279, 317, 9001, 10107, 11600, 11601,
    11602, 13435, 13436,
}  # fmt: skip


class RejectedError(StorageError):
    """The server rejected a command, which changed nothing."""

    code: int | None = None


class AbortedError(UnavailableError):
    """A MongoDB transaction was aborted, and may succeed if it is repeated."""


def translated(error: errors.PyMongoError | BSONError, attempts: int) -> VelocityError:
    """Return our error for one of the driver's.

    `attempts` is the number of times that a command which changes data was sent.
    """
    if isinstance(error, BSONError):
        return _unstorable(str(error))
    details = _details(error)
    code, text = details.get("code"), details.get("errmsg") or str(error)
    if error.has_error_label("TransientTransactionError") or (code in _CONFLICTS and attempts < 2):
        return AbortedError(f"MongoDB aborted the transaction: {text}", "not-applied")
    # After a lost reply, only these codes prove that the earlier attempt had no effect.
    in_doubt = attempts > 1 and code not in (DUPLICATE_KEY, VALIDATION_FAILED)
    if in_doubt or _is_unavailable(error, code):
        outcome = "unknown" if attempts else "not-applied"
        return UnavailableError(f"MongoDB is unavailable: {text}", outcome)
    if code in _DENIED:
        return PermissionDeniedError(f"MongoDB denied access: {text}")
    if code in _UNSTORABLE:
        return _unstorable(text)
    rejected = RejectedError(f"MongoDB rejected the call: {text} (error {code})")
    rejected.code = code
    return rejected


def _details(error: errors.PyMongoError) -> Mapping[str, Any]:
    details = getattr(error, "details", None)
    if not isinstance(details, Mapping):
        return {}
    return next(
        iter(details.get("writeConcernErrors") or details.get("writeErrors") or ()), details
    )


def _is_unavailable(error: errors.PyMongoError, code: int | None) -> bool:
    if not isinstance(error, errors.OperationFailure):
        return True
    return (
        code in _UNAVAILABLE
        or error.timeout
        or isinstance(error, errors.WriteConcernError)
        or bool((error.details or {}).get("writeConcernErrors"))
        or error.has_error_label("UnknownTransactionCommitResult")
    )


def _unstorable(reason: str) -> SchemaError:
    return SchemaError(f"MongoDB cannot store the document: {reason:.300}")
