"""Range: the documents that one step of a job covers."""

import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from velocity.py.api.reads.paged_scan import PAGE_MAX
from velocity.py.external.schema_changes import after
from velocity.py.mongodb.layout import Stored, id_range, unexpired
from velocity.py.mongodb.reads.source import Source

DOCUMENTS_MAX = 250_000  # in a range, which bounds a command's time and the work that a crash loses
BY_ID = [("_id", 1)]  # no write moves an entry of this index, so a scan misses no document


class Range(NamedTuple):
    """The ids from `low` up to `high`, or to the end."""

    source: Source
    low: bytes
    high: bytes | None

    def query(self, condition: Any) -> Stored:
        ids = id_range(self.low, self.high)
        return {"_id": ids, **unexpired(time.time_ns()), "$expr": condition}

    def pages(self, condition: Any, projection: Stored | None) -> Iterator[list[Stored]]:
        """Yield the live documents for which an expression is true, one reply at a time."""
        rest = self
        while page := rest.find(rest.query(condition), projection, PAGE_MAX):
            low = after(page[-1]["_id"])
            yield page
            rest = self._replace(low=low)

    def find(
        self, query: Stored, projection: Stored | None, limit: int, skip: int = 0
    ) -> list[Stored]:
        """A router also fetches the documents that it skips in batches of the given size."""
        # Unlike a snapshot, this read concern does not limit the time of a scan.
        documents = self.source.connection.collection(
            self.source.definition.stored_name, "majority"
        )
        with self.source.query():
            found = documents.find(  # a negative limit ends the cursor after one batch
                query, projection, skip, -limit, sort=BY_ID, hint=BY_ID, batch_size=skip + limit
            )
            return list(found)


def ranges(current: Callable[[], Source], low: bytes | None) -> Iterator[Range]:
    """Divide the ids from `low` on. Each range has the definition that is current at its start."""
    while low is not None:
        rest = Range(current(), low, None)
        beyond = rest.find({"_id": id_range(low, None)}, {"_id": 1}, 1, DOCUMENTS_MAX)
        low = beyond[0]["_id"].encode() if beyond else None
        yield rest._replace(high=low)
