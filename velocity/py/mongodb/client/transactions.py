"""Runs a function in a MongoDB transaction, and repeats it while it conflicts."""

import math
import random
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial

import pymongo
from pymongo.client_session import ClientSession
from pymongo.errors import PyMongoError
from pymongo.read_concern import ReadConcern

from velocity._core.errors import UnavailableError, VelocityError
from velocity.py.mongodb.client.connection import MAJORITY, Connection
from velocity.py.mongodb.client.errors import (
    LIFETIME_EXCEEDED,
    NO_SUCH_TRANSACTION,
    WRITE_CONFLICT,
    AbortedError,
)
from velocity.py.mongodb.client.held_locks import held_locks

# Times in seconds.
BACKOFF_FIRST, BACKOFF_MAX = 0.002, 0.1
ATTEMPT_USUAL, PAUSE_MAX = 0.005, 1.0  # the backoff grows with the duration of a slower attempt
ABORT_TIMEOUT_MAX = 5.0  # the server also aborts a transaction that is too old
LIFETIME_MIN = 1.0  # the lowest transactionLifetimeLimitSeconds

DOCUMENTS_PER_TIMEOUT = 500
EXPIRIES_MAX = 2  # a failover looks like an expiry, so the first is repeated
_GONE = LIFETIME_EXCEEDED, NO_SUCH_TRANSACTION


def time_limit(connection: Connection, documents: int) -> float:
    """Return the seconds that a transaction on this many documents may take."""
    return connection.timeout * (1 + documents / DOCUMENTS_PER_TIMEOUT)


def run(
    connection: Connection,
    work: Callable[[ClientSession], bool],
    seconds: float,
    read_concern: str = "snapshot",
    session: ClientSession | None = None,
) -> bool:
    """Commit the writes of `work` if it returns True. Return its result.

    The first attempt continues the transaction of `session`, which this call then ends.
    Raises UnavailableError if no attempt has committed within `seconds`.
    """
    with connection.call(math.inf), session or connection.client.start_session() as own:
        return _repeat(partial(_attempt, connection, own, work, read_concern, True), seconds)


def read[T](connection: Connection, read: Callable[[ClientSession], T]) -> T:
    """Return the result of a linearizable read of one shard.

    The commit makes the primary log a no-op, flush its journal and wait for a majority.
    """
    results: list[T] = []

    def work(session: ClientSession) -> bool:
        results.append(read(session))
        return True

    with connection.call(), connection.client.start_session() as session:
        attempt = partial(_attempt, connection, session, work, "local", True, writes=False)
        _repeat(attempt, connection.timeout, writes=False)
    return results[-1]


def extend(
    connection: Connection,
    session: ClientSession,
    work: Callable[[ClientSession], bool],
    seconds: float,
    read_concern: str,
) -> bool:
    """Like `run`, but leave the transaction open instead of committing it."""
    with connection.call(math.inf):
        return _repeat(partial(_attempt, connection, session, work, read_concern, False), seconds)


def abandon(connection: Connection, session: ClientSession) -> None:
    """Abort the transaction of a session, if any, and end the session."""
    with suppress(PyMongoError), pymongo.timeout(min(connection.timeout, ABORT_TIMEOUT_MAX)):
        session.end_session()


def _repeat(attempt: Callable[[float], bool], seconds: float, writes: bool = True) -> bool:
    """Call `attempt` with the deadline, until its transaction is not aborted."""
    deadline, backoff, expiries = time.monotonic() + seconds, BACKOFF_FIRST, 0
    conflict = None  # explains more than the timeout that cuts the last attempt short
    while True:
        began = time.monotonic()
        try:
            return attempt(deadline)
        except UnavailableError as error:
            if error.outcome != "not-applied":
                raise
            now, is_aborted = time.monotonic(), isinstance(error, AbortedError)
            code = getattr(error, "server_code", None)
            expiries += code in _GONE and now - began >= LIFETIME_MIN
            conflict = error if code == WRITE_CONFLICT else conflict
            if not is_aborted or expiries == EXPIRIES_MAX or now + 2 * backoff >= deadline:
                if not writes:
                    raise UnavailableError(str(error), "not-applied") from error.__cause__
                cause = error if expiries else conflict or error
                raise _given_up(cause, seconds, expiries) from cause
        held_locks.release()  # they may be the cause
        # Rivals that have each locked one shard all fail, until their attempts stop overlapping.
        slowness = max(1, (now - began) / ATTEMPT_USUAL)
        time.sleep(random.uniform(0, min(backoff * slowness, PAUSE_MAX, (deadline - now) / 4)))
        backoff = min(2 * backoff, BACKOFF_MAX)


def _given_up(cause: UnavailableError, seconds: float, expiries: int) -> UnavailableError:
    if expiries:
        message = (
            "MongoDB aborted the transaction, which must commit within the server's "
            "transactionLifetimeLimitSeconds. Write fewer documents at once, or raise that limit"
        )
    else:
        message = (
            f"the write did not commit within {seconds:.3g} s, a limit that is proportional to the "
            f"timeout of velocity.connect. {cause}"
        )
    return UnavailableError(message, "not-applied")


def is_contention(error: UnavailableError) -> bool:
    """Whether a transaction was given up because other writers had its documents."""
    return getattr(error.__cause__, "server_code", None) == WRITE_CONFLICT


def _attempt(
    connection: Connection,
    session: ClientSession,
    work: Callable[[ClientSession], bool],
    read_concern: str,
    commits: bool,
    deadline: float,
    writes: bool = True,
) -> bool:
    limit, stays_open = min(connection.timeout, ABORT_TIMEOUT_MAX), False
    try:
        if not session.in_transaction:
            session.start_transaction(ReadConcern(read_concern), MAJORITY)
        with connection.call(max(deadline - time.monotonic(), BACKOFF_FIRST)):
            if not work(session):
                return False
        if stays_open := not commits:
            return True
        # A commit that is cut short has an unknown outcome, so it gets a full timeout.
        with connection.call(max(deadline - time.monotonic(), connection.timeout), writes=writes):
            session.commit_transaction()
        return True
    except AbortedError:
        raise
    except BaseException as error:
        # The driver cannot abort once a commit has begun, nor while an interrupted command runs.
        if not (session.in_transaction and isinstance(error, VelocityError)):
            with suppress(PyMongoError), pymongo.timeout(limit):
                session.client.admin.command("killSessions", [session.session_id])
        raise
    finally:
        if session.in_transaction and not stays_open:
            with suppress(PyMongoError), pymongo.timeout(limit):
                session.abort_transaction()
