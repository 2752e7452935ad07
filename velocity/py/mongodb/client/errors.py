"""Translates the driver's errors."""

import re
from collections.abc import Mapping
from typing import Any

from bson.errors import BSONError
from pymongo import errors

from velocity._core.errors import (
    ConfigError,
    PermissionDeniedError,
    SchemaError,
    StorageError,
    UnavailableError,
    VelocityError,
)
from velocity.py.mongodb.client.redaction import FENCED, WRITE_COUNTS

TEXT_MAX = 300  # characters of the server's or the driver's message
LOCKED = (
    "If a client died during a commit, its documents stay locked for the server's "
    "transactionLifetimeLimitSeconds"
)
_CACHE = (
    "a batch must fit into the server's cache (wiredTigerCacheSizeGB and "
    "transactionTooLargeForCacheThreshold). Write fewer documents at once"
)
_SIZE = (
    "it must be at most 16 MiB as BSON, including its id and about 100 bytes of metadata. Split it "
    "into several documents"
)

# The server's error codes.
BAD_VALUE = 2
UNAUTHORIZED = 13
AUTHENTICATION_FAILED = 18
INDEX_NOT_FOUND = 27
CURSOR_NOT_FOUND = 43
NAMESPACE_EXISTS = 48
CANNOT_CREATE_INDEX = 67
WRITE_CONFLICT = 112
VALIDATION_FAILED = 121
NO_SUCH_TRANSACTION = 251
LIFETIME_EXCEEDED = 290
DUPLICATE_KEY = 11000
INTERRUPTED = 11601
AMBIGUOUS_POSITION = 16746  # in the path of an index or a sort
_NO_PLAN = 291
_NO_LOCATION = 16755  # in the field of a geospatial index
_ATLAS = 8000  # any error of the proxy before a Free or Flex cluster
_DIFFERENT_CASE = 13297
_UNSTORABLE = {15, 171}  # too deep, parallel arrays
_TOO_LARGE = {10334, 17419, 17420}
TRANSACTION_TOO_LARGE = {257, 388}
SNAPSHOT_TOO_OLD = 239
SNAPSHOT_LOST = {SNAPSHOT_TOO_OLD, 246, 250, 272}  # or it is unavailable, or precedes a migration
UNSUPPORTED = {72, 115, 148, 238}  # an option, a command, a read concern or another feature
# A write was refused because its data is moving between shards: an unsharded collection is on two
# of them, or movePrimary or resharding is in progress.
_MOVING = {61, 319, 338}
# A lock timeout, a write conflict, a snapshot that is too old or unavailable, an aborted
# transaction, a migration, or outdated routing: a transaction may succeed if it is repeated.
_CONFLICTS = {
    24, 46, WRITE_CONFLICT, 150, 239, 246, 249, 250, NO_SUCH_TRANSACTION, 272, LIFETIME_EXCEEDED,
    343, 13388, *_MOVING,
}  # fmt: skip
# A server or a shard was unreachable, overloaded, shut down, stepped down or ran out of time, or
# it lost a cursor.
_UNAVAILABLE = {
    6, 7, 43, 50, 64, 70, 71, 79, 82, 89, 90, 91, 100, 133, 134, 175, 189, 202, 216, 217, 237, 262,
    279, 317, 342, 358, 365, 384, 402, 462, 9001, 10107, 11600, INTERRUPTED, 11602, 13435, 13436,
}  # fmt: skip
# Their messages describe servers, namespaces and limits, and quote values only within objects.
READABLE = {
    15, 20, 26, INDEX_NOT_FOUND, NAMESPACE_EXISTS, 59, 73, 117, 146, 166, 286, 292, 14031, _ATLAS,
    _DIFFERENT_CASE, *_CONFLICTS, *_UNAVAILABLE,
}  # fmt: skip
_DETAILS = re.compile(r" ?\(configured timeouts:[^)]*\)|, (Timeout|full error): .*", re.DOTALL)
# The driver describes the state of its connection pool instead of the cause.
_NO_RESPONSE = re.compile("^operation cancelled|connection pool paused|Timed out while checking.*")


class RejectedError(StorageError):
    """The server rejected a command, which changed nothing. `code` is MongoDB's number."""

    code: Any = None


class AbortedError(UnavailableError):
    """A MongoDB transaction was aborted, and may succeed if it is repeated."""

    server_code: int | None = None


class UnauthorizedError(PermissionDeniedError):
    """The user lacks a privilege, which only the command can tell."""


def translated(
    error: errors.PyMongoError | BSONError, attempts: int, is_retryable: bool
) -> VelocityError:
    """Return our error for one of the driver's.

    `attempts` is the number of times that a command which changes data may have been executed.
    `is_retryable` is whether it is a retryable write, whose statements each change one document.
    """
    if isinstance(error, BSONError):
        return _unstorable(_SIZE if isinstance(error, errors.DocumentTooLarge) else summary(error))
    code, text = code_of(error), summary(error)
    if "rolled back for eviction" in text:
        text = f"its cache is full, and {_CACHE}"
    if code in _MOVING:
        text = f"data is being moved between shards ({text})"
        if attempts == 1 and is_retryable and _wrote_nothing(error):
            attempts = 0
    if _is_aborted(error, code, attempts):
        return _aborted(error, code, text)
    if isinstance(error, errors.ConfigurationError) and not attempts:
        return ConfigError(f"cannot use this MongoDB deployment: {text}")
    # After a lost reply, only these codes prove that the earlier attempt had no effect.
    in_doubt = attempts > 1 and code not in (DUPLICATE_KEY, VALIDATION_FAILED)
    if in_doubt or code in _CONFLICTS or is_unavailable(error):
        return _unavailable(error, attempts, text)
    return _rejection(error, code, text)


def _aborted(error: errors.PyMongoError, code: int | None, text: str) -> AbortedError:
    is_down = code in _MOVING or is_unavailable(error)
    cause = "is unavailable" if is_down else "aborted the transaction"
    if code == WRITE_CONFLICT:
        text = f"another transaction is writing one of its documents. {LOCKED}"
    return AbortedError(f"MongoDB {cause}: {text}", "not-applied", server_code=code)


def _unavailable(error: errors.PyMongoError, attempts: int, text: str) -> UnavailableError:
    outcome = "unknown" if attempts else "not-applied"
    if attempts and isinstance(error, (errors.ExecutionTimeout, errors.NetworkTimeout)):
        text += f". {LOCKED}"
    return UnavailableError(f"MongoDB is unavailable: {text}", outcome)


def _rejection(error: errors.PyMongoError, code: int | None, text: str) -> VelocityError:
    """Return our error for a command that changed nothing, and would fail again."""
    if code == UNAUTHORIZED:
        return UnauthorizedError()
    if code == AUTHENTICATION_FAILED:
        return PermissionDeniedError(
            "authentication with MongoDB failed. Check the user and the password in the URL. If "
            "the user is defined in another database, name that one, as in ?authSource=admin"
        )
    if code in _UNSTORABLE | _TOO_LARGE:
        return _unstorable(_SIZE if code in _TOO_LARGE else text)
    if code == AMBIGUOUS_POSITION:
        return _unstorable(
            "a number in an indexed path is both a position in a list and a key of one of its "
            "objects. Rename the key"
        )
    if code == _DIFFERENT_CASE:
        return ConfigError(
            f"the names of MongoDB databases must differ in more than case ({text}). Correct the "
            "name in the URL"
        )
    if code == _NO_PLAN and "notablescan" in str(error):
        return ConfigError(
            "MongoDB's setting notablescan must be off, because this call scans a collection"
        )
    if code in TRANSACTION_TOO_LARGE:
        text = _CACHE
    return RejectedError(f"MongoDB rejected the call (error {code}): {text}", code=code)


def code_of(error: errors.PyMongoError) -> int | None:
    """Return the error's code, or the one that a server would send in place of Atlas's proxy.

    A rejection by a fence index has the code of one by the validator, which it stands in for.
    """
    details = _details(error)
    code: int | None = details.get("code")
    if code == _NO_LOCATION and FENCED.search(details.get("errmsg", "")):
        return VALIDATION_FAILED
    if code != _ATLAS:
        return code
    text = summary(error)
    if re.search("bad auth|authentication failed", text, re.IGNORECASE):
        return AUTHENTICATION_FAILED
    is_denied = re.search("not.allowed|not authorized|unauthorized", text, re.IGNORECASE)
    return UNAUTHORIZED if is_denied else _ATLAS


def server_code(error: BaseException) -> int | None:
    """Return the code of the driver's error that one of ours stands for."""
    return getattr(error.__cause__, "code", None)


def _wrote_nothing(error: errors.PyMongoError) -> bool:
    """Whether no statement of a refused write has succeeded."""
    if is_unavailable(error):
        return False
    counts = error.details if isinstance(error, errors.BulkWriteError) else {}
    return not any(counts.get(name) for name in WRITE_COUNTS)


def _is_aborted(error: errors.PyMongoError, code: int | None, attempts: int) -> bool:
    is_transient = error.has_error_label("TransientTransactionError")
    if not attempts:
        return is_transient or code in _CONFLICTS
    # The driver also adds the label, to errors that prove nothing about a commit that it has sent.
    is_verdict = isinstance(error, errors.OperationFailure) and not _is_unreplicated(error)
    return is_transient and is_verdict and (attempts == 1 or code == NO_SUCH_TRANSACTION)


def is_unavailable(error: errors.PyMongoError) -> bool:
    """Whether an error is due to the state of the servers or the network, and not the command."""
    if not isinstance(error, errors.OperationFailure):
        return True
    return (
        _details(error).get("code") in _UNAVAILABLE
        or error.timeout
        or _is_unreplicated(error)
        or error.has_error_label("RetryableWriteError")
        or error.has_error_label("SystemOverloadedError")
        or error.has_error_label("UnknownTransactionCommitResult")
    )


def _is_unreplicated(error: errors.OperationFailure) -> bool:
    details = error.details or {}
    return isinstance(error, errors.WriteConcernError) or bool(
        details.get("writeConcernError") or details.get("writeConcernErrors")
    )


def check_write_concern(reply: Mapping[str, Any]) -> None:
    """Raise the driver's error for a reply to `Database.command`, which does not check this."""
    if failure := reply.get("writeConcernError"):
        raise errors.WriteConcernError(failure.get("errmsg"), failure.get("code"), failure)


def is_dns_failure(text: str) -> bool:
    """The driver reports a failed SRV lookup like an invalid setting."""
    return bool(re.search("DNS|resolution lifetime|nameservers", text))


def summary(error: Exception) -> str:
    """Return the message of a driver's error, without its settings, topology and raw reply."""
    details = _details(error)
    if details.get("code") == INTERRUPTED:
        return "a shard did not respond within the timeout, or the operation was killed"
    if isinstance(error, errors.ExecutionTimeout):
        return "the call did not finish within the timeout"
    text = _DETAILS.sub("", details.get("errmsg") or str(error))[:TEXT_MAX].rstrip(". ")
    return _NO_RESPONSE.sub("the server does not respond", text)


def _details(error: Exception) -> Mapping[str, Any]:
    details = getattr(error, "details", None)
    if not isinstance(details, Mapping):
        return {}
    each = details.get("writeConcernErrors") or details.get("writeErrors") or [details]
    # One write of a bulk that may have been executed makes the outcome of the bulk unknown.
    first: Mapping[str, Any] = min(each, key=lambda error: error.get("code") not in _UNAVAILABLE)
    return first


def _unstorable(reason: str) -> SchemaError:
    return SchemaError(f"MongoDB cannot store the document: {reason}")
