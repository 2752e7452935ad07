"""The rewrites (rewrites.py) that have yet to be replicated.

A node that has collected a document's clock record knows only that the clock is below the horizon
(last_write_wins.py). A rewrite is therefore sent with at least the horizon as its stamp, which is
still below that of every unsent write. If the horizon advances before the rewrite is applied, it is
sent again. That ends, because this node's watermark, which bounds the horizon, is withheld.
"""

from typing import Any

from velocity._core.document import Document
from velocity._core.errors import ConflictError
from velocity.py.api.backend import Op
from velocity.py.cluster.state.clocks import ALL_NODES, NEVER, clock_of, is_rewrite, rewrite_clock
from velocity.py.cluster.state.last_write_wins import Merger, Write, WriteRow, write_row
from velocity.py.cluster.state.rewrites import MARKERS, first_marker, replace_clock, stamp_of


class RewriteOutbox:
    """Collects rewrites into groups of their own. Not thread-safe."""

    def __init__(self, merger: Merger) -> None:
        self._merger, self._db = merger, merger.db
        self._packed: list[str] = []  # the markers of the last `pack`
        self._horizon = 0  # as of the last `pack`

    def has_more(self) -> bool:
        return first_marker(self._db.own) is not None

    def pack(self, count_max: int, bytes_max: int) -> list[Any]:
        """Return the next rewrites as the groups of a payload."""
        self._packed, self._horizon = [], self._merger.horizon  # before any document is read
        markers = list(self._db.own.scan(prefix=MARKERS, limit=count_max))
        names = {number: name for name, number in self._db.numbers.copy().items()}
        groups: dict[int, dict[str, WriteRow]] = {}
        size = 0
        for marker in markers:
            number, id = marker["collection"], marker["document"]
            if number in names:  # otherwise the collection was dropped
                document = self._db.documents(names[number]).get(id)
                try:
                    row = self._row(names[number], id, document)
                except ConflictError:  # left for the next payload
                    continue
                if row is not None:
                    groups.setdefault(number, {})[id] = row
                    size += document.__sizeof__()
            self._packed.append(marker.id)
            if size >= bytes_max:
                break
        return [[names[number], number, [*rows.values()]] for number, rows in groups.items()]

    def _row(self, name: str, id: str, document: Document | None) -> WriteRow | None:
        """Return the write to send, or None if a newer one replicates in its place.

        Raises ConflictError if the document has changed.
        """
        clock_records = self._db.clock_records(name)
        record = clock_records.get(id)
        clock = clock_of(document, record, self._merger.name)
        ops: list[Op] = [("check", self._db.documents(name), id, None, None, stamp_of(document))]
        if clock != NEVER and clock[0] < self._horizon:
            version = 0 if document is None else document.version
            clock = rewrite_clock((self._horizon, ALL_NODES), version, self._merger.name)
            ops.append(replace_clock(clock_records, id, record, clock))
        if not is_rewrite(clock):
            return None
        self._db.engine.apply(ops)
        # An expired document still supersedes the older writes on other nodes.
        return [*Write(id, *clock)] if document is None else write_row(document, *clock)

    def mark_sent(self) -> None:
        """Record that the groups from the last `pack` have been applied."""
        packed, self._packed = self._packed, []
        if packed and self._merger.horizon == self._horizon:
            self._db.engine.apply([("delete", self._db.own, id, None, None, None) for id in packed])
