"""Renews a time in a catalog entry, so that other clients do not take over a long step."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from velocity._core.errors import VelocityError
from velocity.py.external.leases import RENEWAL
from velocity.py.mongodb.client.connection import Connection, StoredCollection
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.definitions.entries import unchanged


@contextmanager
def heartbeat(
    connection: Connection, entries: StoredCollection, definition: Definition, field: str
) -> Iterator[None]:
    """Keep a field at the current time during a block, unless it has been cleared."""
    ended = threading.Event()
    unfinished = {**unchanged(definition), field: {"$gt": 0}}

    def renew() -> None:
        while not ended.wait(RENEWAL):
            with suppress(VelocityError), connection.call(writes=True):
                entries.update_one(unfinished, {"$set": {field: time.time()}})

    renewer = threading.Thread(target=renew, name="velocity-heartbeat", daemon=True)
    try:
        renewer.start()
        yield
    finally:
        ended.set()
        if renewer.is_alive():
            renewer.join(RENEWAL)
