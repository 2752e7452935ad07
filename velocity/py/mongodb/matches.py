"""`update_where` and `delete_where` in the client, for the calls that the shards cannot run.

Any write to a match fails an ordinary batch, and a large one is expensive to repeat. So the second
attempt already locks the matches, and the last starts within the timeout.
"""

import time

from velocity._core.document import Document
from velocity._core.errors import ConflictError
from velocity.py.api.writes.filtered_writes import FilteredWrite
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
    apply, timeout = collection._backend.apply, collection._backend.connection.timeout
    if (count := call.attempt(_search(collection, call), apply)) is not None:
        return count
    deadline = time.monotonic() + timeout
    with collection._attempts(call.name) as attempts:
        attempts.escalate()
        while time.monotonic() < deadline and attempts.begin():
            try:
                found = _search(collection, call)
            except ConflictError:  # the matches could not be locked in time
                break
            if (count := call.attempt(found, apply)) is not None:
                return count
    raise call.given_up(f"all attempts within the timeout of {timeout:g} s")


def _search(collection: QueryingCollection, call: FilteredWrite) -> list[Document]:
    fields = [ID] if call.update is None else None
    return collection._tentative()._matching(call.filter, (), 0, call.limit, fields)
