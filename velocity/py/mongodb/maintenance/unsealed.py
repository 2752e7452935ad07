"""Finds and seals the collections whose documents may violate their validator.

Releases up to 0.3.0 changed a validator without sealing documents, and any change can be
interrupted. In both cases, the entry's `sealed` is below the generation that it requires.
"""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial

from velocity._core.errors import NotFoundError, PermissionDeniedError, VelocityError
from velocity._core.loggers import logger
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.definitions import sealing
from velocity.py.mongodb.definitions.catalog import CATALOG, PATIENCE, Catalog
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.definitions.entries import FORMATS, definition_in, sealed_fields, unchanged
from velocity.py.mongodb.definitions.heartbeats import heartbeat
from velocity.py.mongodb.layout import Stored

WAIT_MAX = 5.0  # seconds for which `connect` waits for a migration

_REQUIRED_GENERATION = {"$add": ["$generation", {"$cond": ["$replacement", 1, 0]}]}
_UNSEALED = {
    "name": {"$exists": True},
    "state": "live",
    "format": {"$in": FORMATS},
    "$expr": {"$lt": [{"$ifNull": ["$sealed", 1]}, _REQUIRED_GENERATION]},
}


def unattended(connection: Connection) -> list[Definition]:
    """Return the unsealed collections whose definitions no client is changing."""
    return _find(connection, _without_heartbeat("applying"))


def migrate(connection: Connection) -> None:
    """Seal the collections that no other client is sealing. `health` reports those that remain.

    The work grows with the database, so it continues in the background after a short wait.
    """
    with _logging_errors(connection):
        if definitions := unattended(connection):
            work = partial(_seal_unclaimed, connection, definitions)
            sealer = threading.Thread(target=work, name="velocity-sealing", daemon=True)
            sealer.start()
            sealer.join(min(connection.timeout, WAIT_MAX))


def repair(connection: Connection, catalog: Catalog) -> None:
    """Seal all collections, even those that another client is sealing."""
    numbers = {each.number for each in _find(connection, {})}
    for entry, _ in catalog.with_leases():
        if entry.number not in numbers:
            continue
        definition = catalog.last_seen(entry.number)
        with suppress(NotFoundError, PermissionDeniedError), catalog.using(definition):
            _seal(connection, definition)
            catalog.enforce_if_abandoned(definition)


def _seal_unclaimed(connection: Connection, definitions: list[Definition]) -> None:
    with _logging_errors(connection):
        for definition in definitions:
            unclaimed = _UNSEALED | _without_heartbeat("sealing")
            if _set(connection, definition, unclaimed, sealing=time.time()):
                _seal(connection, definition)


@contextmanager
def _logging_errors(connection: Connection) -> Iterator[None]:
    try:
        yield
    except VelocityError as error:
        logger.info("cannot prepare %s for mongodump: %s", connection.location, error)


def _seal(connection: Connection, definition: Definition) -> None:
    logger.info("preparing collection %r for mongodump", definition.name)
    with heartbeat(connection, connection.collection(CATALOG), definition, "sealing"):
        sealing.seal_all(connection, definition)
    # Until a definition is enforced, outdated clients can still write.
    result = {} if definition.applying else sealed_fields(definition)
    _set(connection, definition, {}, sealing=0.0, **result)


def _find(connection: Connection, condition: Stored) -> list[Definition]:
    with connection.call():
        return list(map(definition_in, connection.collection(CATALOG).find(_UNSEALED | condition)))


def _set(
    connection: Connection, definition: Definition, condition: Stored, **fields: float
) -> bool:
    query = unchanged(definition) | condition
    with connection.call(writes=True):
        result = connection.collection(CATALOG).update_one(query, {"$set": fields})
    return bool(result.matched_count)


def _without_heartbeat(field: str) -> Stored:
    now = time.time()
    return {field: {"$not": {"$gte": now - PATIENCE, "$lte": now + PATIENCE}}}
