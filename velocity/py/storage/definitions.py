"""Changes a collection's schema and indexes while other threads and processes write to it."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice, takewhile
from typing import TYPE_CHECKING

from velocity._core.engine import CollectionBase, validated_fields
from velocity._core.errors import ConflictError, SchemaError, VelocityError
from velocity.py.api.attempts import Attempts
from velocity.py.api.backend import Op, unsupported
from velocity.py.api.collection import Collection
from velocity.py.embedded.metadata import (
    NATIVE_TYPES,
    Metadata,
    pack,
    pack_definition,
    read_metadata,
    unpack,
)
from velocity.py.storage.pending import (
    FILLING,
    PENDING,
    definition_of,
    metadata_of,
    packed_definition,
    violation,
)
from velocity.py.storage.primitives import CatalogEntry, Change, Record
from velocity.py.storage.reads import pages, records_by_id
from velocity.py.storage.stage import Stage

if TYPE_CHECKING:
    from velocity.py.storage.backend import StorageBackend

REPORTED_MAX = 5  # documents in one error, as in the embedded engine
PENDING_MAX = 16  # per collection; the oldest is discarded, and its owner starts again


def check_supported(backend: StorageBackend, metadata: Metadata) -> None:
    """Raise ConfigError for a definition that the backend would not enforce."""
    unique = any(index["unique"] for index in metadata.get("indexes", ()))
    if unique and not backend.capabilities.unique_indexes:
        raise unsupported("unique indexes")
    if metadata.get(NATIVE_TYPES) and not backend.capabilities.native_types:
        raise unsupported("native_types")


def alter(
    backend: StorageBackend,
    collection: Collection,
    change: Callable[[CollectionBase], None],
    check: bool = True,
) -> None:
    """Store the definition that `change` gives an empty copy of the collection.

    `check` is whether existing documents could violate it.
    """
    attempts = Attempts("the change of a definition")  # too long for the write lock
    while attempts.begin():
        entry = backend.entry_of(collection)
        old = definition_of(entry)
        with Stage() as stage:
            staged = stage.collection(entry.name, old)
            change(staged)
            new = packed_definition(read_metadata(staged))
        check_supported(backend, unpack(new))
        if new == old:
            return
        if check:
            if _install_checked(backend, collection, old, new):
                return
        elif _store(backend, entry, _replaced(metadata_of(entry), new)):
            return


def _install_checked(
    backend: StorageBackend, collection: Collection, old: bytes, new: bytes
) -> bool:
    """Check the documents against a new definition and store it, as pending.py describes.

    Return False if a concurrent change of the definition came first.
    """
    token = secrets.token_hex(8)

    def announce(metadata: Metadata) -> Metadata | None:
        if packed_definition(metadata) != old:
            return None
        others = list(metadata.get(PENDING, {}).items())[1 - PENDING_MAX :]
        own = {"definition": new, "violation": None}
        return {**metadata, PENDING: {**dict(others), token: own}}

    def undecided(_: object) -> bool:
        own = metadata_of(backend.entry_of(collection)).get(PENDING, {}).get(token)
        return own is not None and own["violation"] is None

    def install(metadata: Metadata) -> Metadata | None:
        own = metadata.get(PENDING, {}).get(token)
        if own is not None and own["violation"] is not None:
            raise SchemaError(own["violation"])
        return None if own is None else _replaced(metadata, new)

    def withdraw(metadata: Metadata) -> Metadata | None:
        """Also withdraws the same definition of a process that has crashed."""
        pending = metadata.get(PENDING, {})
        others = {key: each for key, each in pending.items() if each["definition"] != new}
        return {**metadata, PENDING: others} if token in pending else None

    if not _update(backend, collection, announce):
        return False
    try:
        _check_documents(collection.name, new, takewhile(undecided, pages(backend, collection)))
        if undecided(None):
            backend.prepare_definition(collection, new)
        return _update(backend, collection, install)
    except BaseException:
        with suppress(VelocityError):
            for entry in list(backend.catalog()):
                if entry.number == collection._number:  # it may have been renamed
                    _update(backend, backend.collection_type(backend, entry), withdraw)
        raise


def _check_documents(name: str, definition: bytes, scan: Iterable[Sequence[Record]]) -> None:
    """Raise a SchemaError that names the first documents which violate the definition."""
    check = partial(violation, name, definition)
    suspects = (each for page in scan if check(page) for each in page)
    wrong = list(islice((each for each in suspects if check([each])), REPORTED_MAX))
    if wrong:
        raise SchemaError(check(wrong))


def fill(backend: StorageBackend, collection: Collection) -> None:
    """Rewrite the documents that lack the schema's defaults or conversions, if there may be any."""
    token = metadata_of(backend.entry_of(collection)).get(FILLING)
    if not token:
        return
    try:
        for page in pages(backend, collection):
            _fill_page(backend, collection, page)
    except SchemaError:
        if metadata_of(backend.entry_of(collection)).get(FILLING) == token:
            raise
        return  # a later schema has replaced this one

    def finish(metadata: Metadata) -> Metadata | None:
        return metadata if metadata.pop(FILLING, None) == token else None

    _update(backend, collection, finish)


def _fill_page(backend: StorageBackend, collection: Collection, page: Sequence[Record]) -> None:
    """After a conflict each document is retried alone, so that writers cannot starve a page."""
    for id in _try_fill(backend, collection, page):
        with collection._attempts(f"the conversion of document {id!r}") as attempts:
            attempts.escalate()
            while attempts.begin():
                records = records_by_id(backend, collection._number, [id])
                if not _try_fill(backend, collection, records.values()):
                    break


def _try_fill(
    backend: StorageBackend, collection: Collection, records: Iterable[Record]
) -> list[str]:
    """Rewrite records in one batch. After a conflict, return the ids that remain."""
    ops: dict[str, Op] = {}
    with backend._stages.stage() as stage:
        staged = stage.collection(collection.name, definition_of(backend.entry_of(collection)))
        for record in records:
            id, filled = record.id, dict(validated_fields(staged, record.id, record.fields, True))
            if pack(filled) != pack(record.fields):
                ops[id] = "rewrite_if_present", collection, id, filled, None, record.stamp
    try:
        backend.apply(ops.values())
    except ConflictError:
        return list(ops)
    return []


def _replaced(metadata: Metadata, definition: bytes) -> Metadata:
    """Discards the pending definitions, because they were derived from the old one."""
    new = unpack(definition)
    same = pack({"schema": metadata.get("schema")}) == pack({"schema": new.get("schema")})
    filling = metadata.get(FILLING) if same else secrets.token_hex(8)
    return {**new, FILLING: filling} if filling and "schema" in new else new


def _update(
    backend: StorageBackend, collection: Collection, edit: Callable[[Metadata], Metadata | None]
) -> bool:
    """Atomically replace the metadata with the result of `edit`. Return False if that is None."""
    with collection._attempts("the change of a definition") as attempts:
        while attempts.begin():
            entry = backend.entry_of(collection)
            edited = edit(metadata_of(entry))
            if edited is None:
                return False
            if _store(backend, entry, edited):
                return True


def _store(backend: StorageBackend, entry: CatalogEntry, metadata: Metadata) -> bool:
    change = Change(
        entry.number, entry.metadata, new_metadata=pack_definition(metadata), name=entry.name
    )
    return backend.commit([change])
