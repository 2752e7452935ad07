"""Failed requests, and the HTTP status of each kind of error."""

from http import HTTPStatus

from velocity._core.errors import (
    ConflictError,
    DatabaseClosedError,
    DuplicateKeyError,
    NotFoundError,
    PermissionDeniedError,
    QueryError,
    SchemaError,
    UnavailableError,
    VelocityError,
)
from velocity._core.loggers import child_logger
from velocity.py.colonyos.errors import ProcessStateError

_log = child_logger("colonyos")

_STATUSES = (
    ((SchemaError, QueryError, DuplicateKeyError, ProcessStateError), HTTPStatus.BAD_REQUEST),
    (PermissionDeniedError, HTTPStatus.FORBIDDEN),
    (NotFoundError, HTTPStatus.NOT_FOUND),
    ((UnavailableError, ConflictError, DatabaseClosedError), HTTPStatus.SERVICE_UNAVAILABLE),
)


class RequestError(Exception):
    """A request has failed. The client receives the status and the message."""

    def __init__(self, status: HTTPStatus, message: str) -> None:
        super().__init__(message)
        self.status = status


def bad_request(message: str) -> RequestError:
    return RequestError(HTTPStatus.BAD_REQUEST, message)


def access_denied(reason: str) -> RequestError:
    """Clients recognize this error by the first two words of its message."""
    return RequestError(HTTPStatus.FORBIDDEN, f"Access denied, {reason}")


def as_request_error(error: Exception) -> RequestError:
    """Convert any error to what the client receives. Log errors that the client did not cause."""
    if isinstance(error, RequestError):
        return error
    for kinds, status in _STATUSES:
        if isinstance(error, kinds):
            return RequestError(status, str(error))
    if isinstance(error, VelocityError):
        _log.error("a request failed: %s", error)
    else:
        _log.error("a request failed", exc_info=error)
    return RequestError(HTTPStatus.INTERNAL_SERVER_ERROR, "internal error. See the server's log")
