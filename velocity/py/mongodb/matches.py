"""`update_where` and `delete_where` in the client, for the calls that the shards cannot run.

Any write to a match fails an ordinary batch, and a large one is expensive to repeat. So the second
attempt already locks the matches.
"""

from __future__ import annotations

from velocity._core.document import Document
from velocity.py.api.filtered_writes import FilteredWrite
from velocity.py.language.id_field import ID
from velocity.py.mongodb.client import transfer
from velocity.py.mongodb.querying import QueryingCollection


def write(collection: QueryingCollection, call: FilteredWrite) -> int:
    """Return the number of documents written."""
    if call.update is not None:
        transfer.note(
            "the client computes the update",
            "Use operators on fixed paths outside unique indexes, or select fewer documents",
        )
    with collection._attempts(call.name) as attempts:
        while attempts.begin():
            count = call.attempt(_search(collection, call), collection._backend.apply)
            if count is not None:
                return count
            attempts.escalate()


def _search(collection: QueryingCollection, call: FilteredWrite) -> list[Document]:
    fields = [ID] if call.update is None else None
    return collection._tentative()._matching(call.filter, (), 0, call.limit, fields)
