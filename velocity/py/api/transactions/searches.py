"""Records the searches of a transaction, so that its commit can validate their results.

The records are plain data, which a client sends to its server. revalidation.py reads them, and
docs/internals/wire-protocol.md lists their fields.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from hashlib import blake2b
from operator import attrgetter
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import DocumentTable, document_states
from velocity.py.api.backend import Op, OpKind
from velocity.py.api.transactions.lookup import new_table
from velocity.py.api.transactions.overlay import Page, StoredMatches, id_bytes

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

DIGESTED_AT_ONCE = 32  # documents

_state, _expires = attrgetter("id", "_stamp"), attrgetter("expires")


class Digest:
    """Identifies a sequence of document states, in constant memory."""

    def __init__(self) -> None:
        self._hash = blake2b(digest_size=16)

    def add(self, documents: Iterable[Document]) -> None:
        self._hash.update(document_states(documents))

    @property
    def value(self) -> bytes:
        return self._hash.digest()


class _FirstExpiry:
    """The document that expires first, among those that were added."""

    document: Document | None = None

    def add(self, documents: Iterable[Document]) -> None:
        for each in filter(_expires, documents):
            if self.document is None or _expires(each) < _expires(self.document):
                self.document = each


class Searches:
    """The searches of one transaction in one collection.

    A search ignores the stored documents that the transaction had written by then, whose timestamps
    the commit checks. It records their number, since they are a prefix of the written ids. Filters
    are kept, so they must not be the application's own objects.

    Attributes:
        handle: The handle on which to run the searches.
        must_repeat: Whether a result depends on documents whose expiry neither `condition` nor
            `expiry_check` would detect: those that were only counted or skipped.
    """

    def __init__(self, collection: Collection) -> None:
        self.handle, self._expected = collection._observed()
        self._queries: list[Sequence[Any]] = []
        self._scans: list[ScannedRange] = []
        self._expiry = _FirstExpiry()
        self.must_repeat = False

    @cached_property
    def stored(self) -> StoredMatches:
        return StoredMatches()

    @cached_property
    def replaced(self) -> DocumentTable:
        """The stored states of the written documents, as far as counts have needed them."""
        return new_table()

    def add_count(self, filter: Mapping[str, Any], total: int) -> None:
        """Record the number of stored matches."""
        self._queries.append(["count", 0, filter, total])
        self.must_repeat |= total > 0 and not self.handle._observes_expiry

    def add_find(
        self,
        filter: Mapping[str, Any],
        page: Page,
        written: int,
        own: Sequence[Document] = (),
        result: Sequence[Document] = (),
        has_more: bool | None = None,
    ) -> None:
        """Record a result. `own` are the first written documents that match, on the page or not.
        `has_more` is None if the caller does not get it."""
        entries: list[Any] = [_state(each) for each in result]  # `map` would hold the GIL
        first_keys: list[bytes] = []
        if own:
            keys = {each.id: page.key(each) for each in own}
            entries = [keys.get(entry[0], entry) for entry in entries]
            first_keys = sorted(keys.values())
        window = [page.order, page.start, page.limit]
        self._queries.append(["find", written, filter, *window, entries, first_keys, has_more])
        self._expiry.add(result)
        self.must_repeat |= bool(page.start or has_more) and not self.handle._observes_expiry

    def add_first(self, filter: Mapping[str, Any], written: int, result: Document | None) -> None:
        """Like `add_find`, for a `find_one` without a sort."""
        entries: Sequence[Any] = ()
        keys: Sequence[bytes] = ()
        if result is not None and result._stamp:
            entries = (_state(result),)
            self._expiry.add((result,))
        elif result is not None:
            entries = keys = (b"",)
        self._queries.append(("find", written, filter, (), 0, 1, entries, keys, None))

    def add_scan(
        self, bounds: tuple[bytes, bytes | None], reverse: bool, written: int
    ) -> ScannedRange:
        self._scans.append(scanned := ScannedRange(self._expiry, bounds, reverse, written))
        return scanned

    def expiry_check(self) -> list[Op]:
        """Return the condition that no result has expired. The change count is not one, because it
        rises only when an expired document is removed."""
        for scan in self._scans:
            scan.flush()
        first = self._expiry.document
        return [] if first is None else [("check", self.handle, first.id, None, None, first._stamp)]

    def condition(self, kind: OpKind) -> Op:
        """Return the condition that the collection has not changed since the first search."""
        return kind, self.handle, None, None, None, self._expected

    def described(self, kind: OpKind, written: Iterable[str]) -> Op:
        """Return the condition that all results still hold, for `revalidate`."""
        scans = [record for each in self._scans if (record := each.record()) is not None]
        fields = {"written": list(written), "searches": [*self._queries, *scans]}
        return kind, self.handle, None, fields, None, None


class ScannedRange:
    """The part of its range that a scan has passed."""

    def __init__(
        self, expiry: _FirstExpiry, bounds: tuple[bytes, bytes | None], reverse: bool, written: int
    ) -> None:
        self._expiry, self._bounds = expiry, bounds
        self._reverse, self._written = bool(reverse), written
        self._digest, self._is_complete = Digest(), False
        self._pending: list[Document] = []
        self._last: Document | None = None

    def reached(self, document: Document, is_stored: bool) -> None:
        self._last = document
        if is_stored:
            self._pending.append(document)
            if len(self._pending) == DIGESTED_AT_ONCE:
                self.flush()

    def flush(self) -> None:
        self._digest.add(self._pending)
        self._expiry.add(self._pending)
        self._pending.clear()

    def completed(self) -> None:
        self._is_complete = True

    def record(self) -> list[Any] | None:
        """Return None if the scan has not begun."""
        self.flush()
        low, high = self._bounds
        if not self._is_complete:
            if self._last is None:
                return None
            last = id_bytes(self._last.id)
            low, high = (last, high) if self._reverse else (low, last + b"\0")
        return ["scan", self._written, low, high, self._reverse, self._digest.value]
