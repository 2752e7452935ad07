"""Removes any number of documents in small batches, for databases without `long_batches`.

There, a write to any document of a batch aborts the batch, so busy writers would starve a large
one. A piece that conflicts is split. A single document is deleted unconditionally.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import ConflictError
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.colonyos.storage.step import Step

PIECE = 256  # documents in one batch
PARTS = 16  # into which a piece is split after a conflict


def remove_in_pieces(
    db: VelocityDB,
    name: str,
    filter: Mapping[str, Any],
    before: Callable[[list[str]], None] = lambda ids: None,
) -> None:
    """Remove the documents of a collection that match a filter on immutable fields.

    Documents that are added concurrently may remain. `before` is called with the ids of each piece.

    Raises ConflictError if full pieces remain for the database's timeout, after as many documents
    have been removed as matched at first.
    """
    collection = db[name]
    left, deadline = collection.count(filter), math.inf
    more = left > 0
    while more:
        if time.monotonic() > deadline:
            raise ConflictError(
                f"the removal from {name!r} timed out: other clients add documents faster than "
                "they are removed. Some data was removed. Stop those clients and repeat the call"
            )
        found = collection.find(filter, limit=PIECE)
        if found.documents:
            before([each.id for each in found])
            _remove(db, collection, found.documents)
        more, left = found.has_more, left - len(found.documents)
        if left <= 0:
            deadline = min(deadline, time.monotonic() + db.config.timeout)


def _remove(db: VelocityDB, collection: Collection, documents: Sequence[Document]) -> None:
    if len(documents) == 1:
        collection.delete(documents[0].id)
        return
    try:
        with Step(db) as step:
            for document in documents:
                step.remember(collection.name, document)  # fail at the first conflict
                step.delete(collection.name, document.id)
    except ConflictError:
        size = math.ceil(len(documents) / PARTS)
        for at in range(0, len(documents), size):
            _remove(db, collection, documents[at : at + size])
