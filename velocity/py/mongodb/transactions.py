"""Runs a function in a MongoDB transaction, and repeats it while it conflicts."""

from __future__ import annotations

import math
import random
import time
from collections.abc import Callable
from contextlib import suppress

import pymongo
from pymongo.client_session import ClientSession
from pymongo.errors import PyMongoError
from pymongo.read_concern import ReadConcern

from velocity._core.errors import UnavailableError
from velocity.py.mongodb.connection import MAJORITY, Connection
from velocity.py.mongodb.errors import AbortedError

BACKOFF_FIRST, BACKOFF_MAX = 0.002, 0.1  # seconds
ABORT_TIMEOUT = 1.0  # seconds; the server also aborts a transaction that is too old
DOCUMENTS_PER_TIMEOUT = 500


def time_limit(connection: Connection, documents: int) -> float:
    """Return the seconds that a transaction on this many documents may take."""
    return connection.timeout * (1 + documents / DOCUMENTS_PER_TIMEOUT)


def run(connection: Connection, work: Callable[[ClientSession], bool], seconds: float) -> bool:
    """Commit the writes of `work` if it returns True. Return its result.

    Raises UnavailableError if no attempt has committed within `seconds`.
    """
    deadline, backoff = time.monotonic() + seconds, BACKOFF_FIRST
    with connection.call(math.inf), connection.client.start_session() as session:
        while True:
            try:
                return _attempt(connection, session, work, deadline)
            except AbortedError as error:
                if time.monotonic() + 2 * backoff >= deadline:
                    raise UnavailableError(
                        f"the write did not commit within {seconds:.3g} s. Write fewer documents "
                        f"at once, or retry. {error}",
                        "not-applied",
                    ) from error
            time.sleep(random.uniform(0, backoff))
            backoff = min(2 * backoff, BACKOFF_MAX)


def _attempt(
    connection: Connection,
    session: ClientSession,
    work: Callable[[ClientSession], bool],
    deadline: float,
) -> bool:
    session.start_transaction(ReadConcern("snapshot"), MAJORITY)
    try:
        with connection.call(max(deadline - time.monotonic(), BACKOFF_FIRST)):
            if not work(session):
                return False
        # A commit that is cut short has an unknown outcome, so it gets a full timeout.
        with connection.call(max(deadline - time.monotonic(), connection.timeout), writes=True):
            session.commit_transaction()
        return True
    finally:
        if session.in_transaction:
            with suppress(PyMongoError), pymongo.timeout(ABORT_TIMEOUT):
                session.abort_transaction()
