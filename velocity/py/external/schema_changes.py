"""SchemaChangeJob: the steps of a change of a definition, run under the collection's lease."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING

from velocity._core.engine import validated_fields
from velocity._core.errors import (
    ConflictError,
    NotFoundError,
    SchemaError,
    UniqueError,
    VelocityError,
)
from velocity._core.limits import unlimited
from velocity.py.api.backend import Op
from velocity.py.api.collection import Collection
from velocity.py.api.writes.outcomes import preparing
from velocity.py.embedded.metadata import Metadata, pack, pack_definition, unpack
from velocity.py.external.leases import Lease, LeaseLost, State, Store, token_of
from velocity.py.external.pending import (
    FILLING,
    LEASE,
    PENDING,
    definition_of,
    has_same_schema,
    metadata_of,
    packed_definition,
    violation,
)
from velocity.py.external.primitives import CatalogEntry, Change, Record
from velocity.py.external.reads import pages, records_by_id

if TYPE_CHECKING:
    from velocity.py.external.backend import StorageBackend

REPORTED_MAX = 5  # documents in one error, as in the embedded engine

Edit = Callable[[Metadata], "Metadata | None"]
Steps = Iterator[tuple[Sequence[Record], bytes]]  # pages, each with the position after it


class SchemaChangeJob:
    """The steps on the storage primitives. A backend may override them to do less in the client."""

    def __init__(self, backend: StorageBackend, collection: Collection, call: str) -> None:
        self.backend, self.collection = backend, collection
        self.lease = Lease(self.lease_store(backend, collection), call)

    @staticmethod
    def lease_store(backend: StorageBackend, collection: Collection) -> Store:
        return _MetadataStore(backend, collection)

    def metadata(self) -> Metadata:
        return metadata_of(self.backend.entry_of(self.collection))

    def acquire(self, is_needed: Callable[[State | None], bool]) -> bool:
        """See `Lease.acquire`."""
        return self.lease.acquire(is_needed)

    def repair(self) -> None:
        """Build the storage's indexes that the current definition lacks."""

    def settle(self) -> None:
        """Wait until all writers obey the stored metadata, and it can be changed."""

    def install(self, old: bytes, new: bytes) -> bool:
        """Store a definition that no document can violate. Return False if `old` is outdated."""
        self.withdraw()
        return self._update(lambda m: _replaced(m, new) if packed_definition(m) == old else None)

    def install_checked(self, old: bytes, new: bytes) -> bool:
        """Check the documents against a new definition and store it, as pending.py describes.

        Return False if the job must start again.
        """

        def install(metadata: Metadata) -> Metadata | None:
            own = metadata.get(PENDING, {}).get(token)
            if own is not None and own["violation"] is not None:
                raise SchemaError(own["violation"])
            return None if own is None else _replaced(metadata, new)

        try:
            with preparing():
                if (token := self._announce(old, new)) is None:
                    return False
                self._check(token, new)
                if self._is_undecided(token):
                    self._build(token, new)
            return self._update(install)
        except BaseException as error:
            # After a takeover, the pending definition belongs to the successor.
            ignored = () if isinstance(error, VelocityError) else (LeaseLost,)
            with suppress(VelocityError, *ignored), unlimited():
                self.lease.renew()
                self.withdraw()
                self.clean_up()
            raise

    def withdraw(self) -> None:
        """Remove the pending definitions. The cost does not depend on the number of documents."""
        _edit(self.backend, self.collection, lambda m: m if m.pop(PENDING, None) else None)

    def clean_up(self) -> None:
        """Remove what the storage still holds for withdrawn definitions."""

    def fill(self) -> None:
        """Rewrite the documents that lack the schema's defaults or conversions, if any may."""
        token = self.metadata().get(FILLING)
        if not token:
            return
        self.lease.is_unfinished = True
        try:
            for page, position in self._unfilled(self._position("fill", token)):
                self._fill_page(page)
                self._advance("fill", token, position)
        except SchemaError:
            if self.metadata().get(FILLING) == token:  # otherwise a later schema is in effect
                raise
        self._update(lambda m: m if m.pop(FILLING, None) == token else None)
        self.lease.is_unfinished = False

    def resume_fill(self) -> None:
        """Finish an earlier `evolve`. A document that prevents it is left to the next one."""
        with suppress(SchemaError, UniqueError), preparing():
            self.fill()
        self.lease.is_unfinished = False

    # --- the scans ---

    def _suspects(self, definition: bytes, low: bytes) -> Steps:
        """Yield at least the records from `low` on that violate a definition."""
        return steps(pages(self.backend, self.collection, low))

    def _unfilled(self, low: bytes) -> Steps:
        """Yield at least the records from `low` on that the client must rewrite."""
        return steps(pages(self.backend, self.collection, low))

    def _build(self, token: str, definition: bytes) -> None:
        self.backend.prepare_definition(self.collection, definition)

    def _position(self, scan: str, token: str) -> bytes:
        """A position holds only for its token, under which all writes behind it were checked."""
        return self.lease.positions.get(f"{scan} {token}", b"")

    def _advance(self, scan: str, token: str, position: bytes) -> None:
        kept = {key: at for key, at in self.lease.positions.items() if key.endswith(f" {token}")}
        self.lease.positions = kept | {f"{scan} {token}": position}
        self.lease.confirm()

    # --- the check ---

    def _announce(self, old: bytes, new: bytes) -> str | None:
        """Adopt or add a pending definition. Return its token, or None if `old` is outdated."""
        own = {"definition": new, "violation": None, "leased": True}
        for token, pending in self.metadata().get(PENDING, {}).items():
            if pending == own:
                return str(token)
        self.withdraw()
        token = secrets.token_hex(8)
        added = {PENDING: {token: own}}
        is_added = self._update(lambda m: m | added if packed_definition(m) == old else None)
        return token if is_added else None

    def _is_undecided(self, token: str) -> bool:
        own = self.metadata().get(PENDING, {}).get(token)
        return own is not None and own["violation"] is None

    def _check(self, token: str, definition: bytes) -> None:
        """Raise a SchemaError that names the first documents which violate the definition."""
        check = partial(violation, self.collection.name, definition)
        wrong: list[Record] = []
        for page, position in self._suspects(definition, self._position("check", token)):
            if page and check(page):
                wrong += islice((each for each in page if check([each])), REPORTED_MAX - len(wrong))
            if len(wrong) == REPORTED_MAX or not self._is_undecided(token):
                break
            if not wrong:
                self._advance("check", token, position)
        if wrong:
            raise SchemaError(check(wrong))

    # --- writes ---

    def _fill_page(self, page: Sequence[Record]) -> None:
        """After a conflict each document is retried alone, so that writers cannot starve a page."""
        for id in self._try_fill(page) if page else ():
            with self.collection._attempts(f"the conversion of document {id!r}") as attempts:
                attempts.escalate()
                while attempts.begin():
                    records = records_by_id(self.backend, self.collection._number, [id])
                    if not self._try_fill(records.values()):
                        break

    def _try_fill(self, records: Iterable[Record]) -> list[str]:
        """Rewrite records in one batch. After a conflict, return the ids that remain."""
        backend, collection = self.backend, self.collection
        ops: dict[str, Op] = {}
        with backend._stages.stage() as stage:
            staged = stage.collection(collection.name, definition_of(backend.entry_of(collection)))
            for id, fields, _, _, stamp, _ in records:
                filled = dict(validated_fields(staged, id, fields, True))
                if pack(filled) != pack(fields):
                    ops[id] = "rewrite_if_present", collection, id, filled, None, stamp
        self.lease.confirm()
        try:
            backend.apply(ops.values())
        except ConflictError:
            return list(ops)
        return []

    def _update(self, edit: Edit) -> bool:
        with preparing():
            self.lease.confirm()
        return _edit(self.backend, self.collection, edit, follow=False)


class _MetadataStore:
    """Keeps the lease in the collection's metadata."""

    def __init__(self, backend: StorageBackend, collection: Collection) -> None:
        self._backend, self._collection = backend, collection

    def read(self) -> State | None:
        return metadata_of(self._backend.entry_of(self._collection)).get(LEASE)

    def replace(self, token: str, new: State | None) -> bool:
        def edit(metadata: Metadata) -> Metadata | None:
            if token_of(metadata.pop(LEASE, None)) != token:
                return None
            return metadata if new is None else {**metadata, LEASE: new}

        with self._backend.write_lock():  # so that it cannot starve a long write
            return _edit(self._backend, self._collection, edit)


def steps(scan: Iterable[Sequence[Record]]) -> Steps:
    return ((page, after(page[-1].id)) for page in scan)


def after(id: str) -> bytes:
    return id.encode() + b"\0"


def _replaced(metadata: Metadata, definition: bytes) -> Metadata:
    """Discards the pending definitions, because they were derived from the old one."""
    new = unpack(definition)
    filling = metadata.get(FILLING) if has_same_schema(metadata, new) else secrets.token_hex(8)
    if filling and "schema" in new:
        new[FILLING] = filling
    if LEASE in metadata:
        new[LEASE] = metadata[LEASE]
    return new


def _edit(backend: StorageBackend, collection: Collection, edit: Edit, follow: bool = True) -> bool:
    """Atomically replace the metadata with the result of `edit`. Return False if that is None.

    With `follow`, the collection may have been renamed.
    """
    with collection._attempts("the change of a definition") as attempts:
        while attempts.begin():
            entry = _followed(backend, collection) if follow else backend.entry_of(collection)
            edited = edit(metadata_of(entry))
            if edited is None:
                return False
            packed = pack_definition(edited)
            change = Change(entry.number, entry.metadata, new_metadata=packed, name=entry.name)
            if backend.commit([change]):
                return True


def _followed(backend: StorageBackend, collection: Collection) -> CatalogEntry:
    try:
        return backend.entry_of(collection)
    except NotFoundError:
        for entry in list(backend.catalog()):
            if entry.number == collection._number:
                return entry
        raise
