"""Rewrites: the changes that maintenance makes to the documents of eventual collections.

A rewrite wins over the write that it completes, and loses to every write that wins over that one
(clocks.py). It is stored atomically with a marker, from which rewrite_outbox.py replicates it.

An update that a node makes between the schema and the rewrite wins without the defaults, so
`evolve` catches up and repeats its pass a bounded number of times.
"""

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import islice
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.engine import validated_fields
from velocity._core.errors import ConflictError
from velocity.py.api.backend import Op
from velocity.py.api.writes.attempts import Attempts
from velocity.py.cluster.state.clocks import Clock, clock_of, rewrite_clock
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.embedded.metadata import pack

MARKERS = "rewrite/"  # ID prefix of the markers
BATCH_SIZE = 64  # small, so that other writers are not stalled
SENT_POLL = 0.01  # seconds

Change = Callable[[Document], Mapping[str, Any] | None]  # returns all new fields, or None to skip


class Rewriter(NamedTuple):
    """Rewrites the documents of one collection on one node."""

    documents: EmbeddedCollection
    clock_records: EmbeddedCollection
    number: int  # of the collection
    own: EmbeddedCollection  # has the markers
    node: str

    def fill(self, ids: Iterable[str]) -> bool:
        """Apply the schema's defaults and conversions. Return whether any document has changed.

        Raises SchemaError.
        """
        remaining = iter(ids)
        has_changed = False
        while batch := list(islice(remaining, BATCH_SIZE)):
            has_changed |= self.rewrite(batch, self._filled)
        return has_changed

    def _filled(self, document: Document) -> Mapping[str, Any] | None:
        fields = document.to_dict()
        filled = dict(validated_fields(self.documents, document.id, fields, True))
        return None if pack(filled) == pack(fields) else filled

    def rewrite(self, ids: Sequence[str], change: Change) -> bool:
        """Change the documents that exist, atomically. Return whether any has changed."""
        with Attempts("the rewrite of documents", [self.documents]) as attempts:
            while attempts.begin():
                ops: list[Op] = []
                found = zip(self.documents.get_many(ids), self.clock_records.get_many(ids))
                for document, record in found:
                    if document is not None and (fields := change(document)) is not None:
                        ops += self._operations(document, record, fields)
                try:
                    self.documents._engine.apply(ops)
                    return bool(ops)
                except ConflictError:
                    continue

    def _operations(
        self, old: Document, record: Document | None, fields: Mapping[str, Any]
    ) -> list[Op]:
        base = clock_of(old, record, self.node)
        clock = rewrite_clock(base, old.version + 1, self.node)
        marker = {"collection": self.number, "document": old.id}
        return [
            ("check", self.documents, old.id, None, None, old._stamp),
            ("rewrite", self.documents, old.id, fields, None, None),
            replace_clock(self.clock_records, old.id, record, clock),
            ("put", self.own, f"{MARKERS}{old._stamp}/{self.node}", marker, None, None),
        ]


def stamp_of(document: Document | None) -> int:
    """Return the precondition that a document is unchanged, or still absent."""
    return 0 if document is None else document._stamp


def replace_clock(records: EmbeddedCollection, id: str, old: Document | None, clock: Clock) -> Op:
    """Return the operation that stores a clock, unless its record differs from `old`."""
    stamp, node = clock
    return "put", records, id, {"clock": stamp, "node": node}, None, stamp_of(old)


def first_marker(own: EmbeddedCollection) -> str | None:
    """Return the ID of the next marker, or None if all rewrites are replicated."""
    return next((marker.id for marker in own.scan(prefix=MARKERS, limit=1)), None)


def wait_until_sent(own: EmbeddedCollection, timeout: float) -> None:
    """Wait until all rewrites are replicated, or none has been for `timeout` seconds."""
    previous, end = None, 0.0
    while (marker := first_marker(own)) is not None:
        if marker != previous:
            previous, end = marker, time.monotonic() + timeout
        elif time.monotonic() > end:
            return
        time.sleep(SENT_POLL)
