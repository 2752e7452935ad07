"""Imports files: reads and validates all documents, and only then stores them."""

from __future__ import annotations

import io
import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from tempfile import TemporaryDirectory, TemporaryFile
from typing import cast

from velocity._core.errors import PermissionDeniedError
from velocity.py.api.database import VelocityDB
from velocity.py.config.settings import Config
from velocity.py.formats.arrow.parquet_folders import parts_of
from velocity.py.formats.errors import InputError
from velocity.py.formats.options import ReadOptions
from velocity.py.formats.readers import Source, read, read_database, read_folder
from velocity.py.formats.sqlite import is_database
from velocity.py.formats.streams import open_stream
from velocity.py.records.importing import ImportReport
from velocity.py.transfer.documents import Documents, Model
from velocity.py.transfer.generated_ids import IdGenerator, identity_of
from velocity.py.transfer.mongodump import define_indexes
from velocity.py.transfer.plan import Plan
from velocity.py.transfer.settings import Settings
from velocity.py.transfer.spool import Spool
from velocity.py.transfer.storing import Store
from velocity.py.transfer.target import Target
from velocity.py.transfer.validation import Validation

OUT_OF_MEMORY = "out of memory: a document is too large for the memory that is available"


def import_files(
    paths: Sequence[str], settings: Settings, target: Target, model: Model | None = None
) -> ImportReport:
    """Import files, directories of Parquet files, or standard input for "-". Raises InputError."""
    existing = (
        target.find(settings.collection) if settings.collection and settings.is_plain else None
    )
    native_types = target.native_types if existing is None else existing.native_types
    plan = Plan(settings, existing, native_types, None if model is None else model.types)
    with TemporaryFile(buffering=0) as file:
        spool = Spool(file)
        with _scratch_database() as scratch:
            validation = Validation(settings, target, scratch, spool)
            documents = Documents(settings, target, plan, validation, model)
            try:
                notes, identities = _read(paths, settings, plan, documents, validation)
                validation.finish()
            except MemoryError:
                raise InputError(f"{OUT_OF_MEMORY} (0 documents imported)") from None
        plan.check()
        summary = validation.summary
        if not settings.dry_run:
            summary.forget_writes()
            _store(spool, settings, target, validation, identities)
    if settings.is_plain:
        notes += plan.notes(notes, len(paths) > 1)
    return ImportReport(
        documents=summary.documents,
        replaced=summary.replaced,
        repeated=summary.repeated,
        skipped=summary.skipped_existing + summary.expired,
        invalid=summary.invalid,
        errors=summary.errors,
        columns=plan.columns(),
        notes=[*notes, *documents.notes(), *summary.notes(settings.insert_only)],
        dry_run=settings.dry_run,
    )


@contextmanager
def _scratch_database() -> Iterator[VelocityDB]:
    """It is on disk because the input may be larger than memory."""
    with (
        TemporaryDirectory() as directory,
        VelocityDB(Config(data_dir=directory, storage_mode="persistent")) as db,
    ):
        yield db


def _read(
    paths: Sequence[str],
    settings: Settings,
    plan: Plan,
    documents: Documents,
    validation: Validation,
) -> tuple[list[str], list[object]]:
    """Read the files. Return their notes, and what identifies each for generated ids."""
    notes: list[str] = []
    identities = []
    for path in paths:
        prefix = f"{os.fsencode(path).decode(errors='replace')}: " if len(paths) > 1 else ""
        if settings.is_plain and settings.collection:
            notes += define_indexes(path, settings.collection, settings.rename, validation)
        with ExitStack() as opened:
            options = plan.read_options()
            try:
                source, statuses = _open(path, options, opened)
            except InputError as error:
                raise InputError(prefix + str(error).removeprefix(prefix)) from None
            identities += [identity_of(status, options) for status in statuses]
            documents.add_all(source, options, prefix)
        notes += [prefix + note for note in source.notes]
    return notes, identities


def _open(
    path: str, options: ReadOptions, opened: ExitStack
) -> tuple[Source, list[os.stat_result]]:
    """Return the documents at a path, and the status of each of its files."""
    if path != "-" and os.path.isdir(path) and (parts := parts_of(path)):
        return read_folder(parts, options), [os.stat(each.path) for each in parts]
    if path != "-" and options.format in (None, "sqlite") and is_database(path):
        return read_database(path, options), [os.stat(path)]
    file = cast(io.BufferedReader, opened.enter_context(open_stream(path, "rb")))
    return read(file, path, options, opened), [os.fstat(file.fileno())]


def _store(
    spool: Spool,
    settings: Settings,
    target: Target,
    validation: Validation,
    identities: list[object],
) -> None:
    db, summary = target.open(), validation.summary
    store = Store(settings, target, db, summary)
    for name, define in validation.definitions:
        target.define(name, define)
    for name, create_index in validation.indexes:
        create_index(store.collection(name))
    ids = None
    if settings.auto_id:
        directory = target.seed_directory() if all(identities) else None
        ids = IdGenerator(directory, (settings.collection, identities))
    progress = target.progress("import", spool.documents)
    try:
        for batch in spool:
            store.store(ids.assigned(batch) if ids else batch)
            progress.show(summary.documents)
    except InputError:
        raise
    except MemoryError:
        raise InputError(f"{OUT_OF_MEMORY} {store.resume_hint('Resume')}") from None
    except BaseException as error:  # a full disk, a lost majority, Ctrl-C
        target.stopped(error, store.resume_hint("Resume"))
        raise
    progress.end(summary.documents)
    if ids:
        with suppress(PermissionDeniedError):  # it requires the admin role
            db.flush()
        ids.done()
