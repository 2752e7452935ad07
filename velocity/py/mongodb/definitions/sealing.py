"""Keeps stored documents valid when their collection's validator requires a later generation.

A validator cannot tell an outdated client's write from `mongorestore` inserting an old document.
So before it changes, the documents of earlier generations are sealed: they get a generation that
every validator accepts. A document stays sealed until its next write.

A cutoff by timestamp would avoid these updates, but would admit delayed writes and clients with
slow clocks.

MongoDB cannot check documents and change a validator atomically. So a change seals once more after
it has changed the validator, and only then sets `sealed` in the catalog.
"""

import math
import time
from contextlib import AbstractContextManager

from velocity._core.errors import ConfigError
from velocity._core.limits import remaining
from velocity.py.api.writes.attempts import Attempts
from velocity.py.mongodb.client.connection import Connection, within_limit
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.layout import SEALED

OUTDATED = 1.0  # seconds for which a client writes under a cached definition


def seal(connection: Connection, definition: Definition) -> bool:
    """Seal the documents that a definition's validator rejects. Return whether there were any."""
    try:
        return _seal(connection, definition, "$natural")
    except ConfigError:  # the server has `notablescan`
        return _seal(connection, definition, "_id")


def seal_outdated(connection: Connection, definition: Definition, is_in_use: bool) -> None:
    """Seal what clients write until they have read a definition that is not yet enforced.

    `is_in_use` is whether the collection was written since the previous change.
    """
    if is_in_use or seal(connection, definition):
        time.sleep(OUTDATED)
        seal(connection, definition)


def seal_all(connection: Connection, definition: Definition) -> None:
    """Seal until nothing remains, because an update can miss documents that change shards."""
    attempts = Attempts("the sealing of documents")
    while seal(connection, definition):
        attempts.begin()


def _seal(connection: Connection, definition: Definition, order: str) -> bool:
    documents = connection.collection(definition.stored_name)
    outdated, hint = {"_v.g": {"$lt": definition.required_generation}}, [(order, 1)]
    with _scan(connection):
        if documents.find_one(outdated, {"_id": 1}, hint=hint) is None:
            return False
    with _scan(connection):
        documents.update_many(outdated, {"$set": {"_v.g": SEALED}}, hint=hint)
    return True


def _scan(connection: Connection) -> AbstractContextManager[object]:
    """Only the caller's own time limit applies. No reader can observe the effect."""
    seconds = remaining()
    return connection.call(math.inf) if seconds is None else within_limit(connection.call(seconds))
