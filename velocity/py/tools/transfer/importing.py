"""Imports files: reads and validates all documents, and only then stores them.

A pipe of documents may never end, so it is stored as it arrives.
"""

import errno
import io
import os
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from itertools import chain
from tempfile import TemporaryFile
from typing import NamedTuple, cast

from velocity._core.errors import StorageError
from velocity.py.api.database import VelocityDB
from velocity.py.platform.temporary import temporary_directory
from velocity.py.records.importing import ImportReport
from velocity.py.runtime.files import DISK_FULL
from velocity.py.runtime.sqlite_files import is_database
from velocity.py.tools.formats.arrow.parquet_folders import parts_of
from velocity.py.tools.formats.errors import InputError, PathError
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.readers import Source, read, read_database, read_folder
from velocity.py.tools.formats.streams import open_stream
from velocity.py.tools.transfer.destination import OUT_OF_MEMORY, writing
from velocity.py.tools.transfer.documents import Documents, Model
from velocity.py.tools.transfer.generated_ids import IdGenerator, identity_of
from velocity.py.tools.transfer.mongodump import define_indexes
from velocity.py.tools.transfer.plan import Plan
from velocity.py.tools.transfer.scratch import SeenIds, scratch_database
from velocity.py.tools.transfer.settings import Settings
from velocity.py.tools.transfer.spool import NO_SPACE, Spool
from velocity.py.tools.transfer.summary import Summary
from velocity.py.tools.transfer.target import Target
from velocity.py.tools.transfer.validation import Validation

_SEQUENTIAL = ("json", "msgpack", "bson")  # the other formats are read to their end anyway
_VALIDATION_CACHE = "100MB"
_STREAM_CACHE = "16MB"  # it is in use together with that of the target


class _Input(NamedTuple):
    path: str
    source: Source
    options: ReadOptions
    prefix: str  # of its messages

    @property
    def is_stream(self) -> bool:
        return self.source.format in _SEQUENTIAL and identity_of(self.path, self.options) is None


def import_files(
    paths: Sequence[str], settings: Settings, target: Target, model: Model | None = None
) -> ImportReport:
    """Import files, directories of Parquet files, or standard input for "-". Raises InputError."""
    existing = (
        target.find(settings.collection) if settings.collection and settings.is_plain else None
    )
    model_types = None if model is None else model.types
    plan = Plan(settings, existing, model_types, has_several_files=len(paths) > 1)
    summary = Summary()
    try:
        with closing(_inputs(paths, plan)) as inputs:
            first = next(inputs)
            ids = _id_generator(paths, settings, target) if settings.auto_id else None
            if first.is_stream and len(paths) == 1 and not settings.dry_run:
                with (
                    scratch_database(_STREAM_CACHE) as scratch,
                    writing(settings, target, summary, ids, SeenIds(scratch), None) as writer,
                ):
                    documents = Documents(settings, target, plan, writer, model, ids)
                    documents.add_all(first.source, first.options, first.prefix)
                notes = [*first.source.notes, *plan.unmatched_options(), *documents.notes()]
            else:
                notes = _validate_and_store(
                    chain([first], inputs), settings, target, plan, model, summary, ids
                )
    except MemoryError:
        raise InputError(f"{OUT_OF_MEMORY} (0 documents imported)") from None
    if settings.is_plain:
        notes += plan.notes()
    return ImportReport(
        documents=summary.documents,
        replaced=summary.replaced,
        repeated=summary.repeated,
        skipped=summary.skipped_existing + summary.expired,
        invalid=summary.invalid,
        errors=summary.errors,
        columns=plan.columns(),
        notes=[*notes, *summary.notes()],
        dry_run=settings.dry_run,
    )


def _id_generator(paths: Sequence[str], settings: Settings, target: Target) -> IdGenerator:
    identities = [identity_of(path, settings.reading) for path in paths]
    directory = target.seed_directory() if all(identities) and not settings.dry_run else None
    return IdGenerator(directory, (settings.collection, identities))


def _validate_and_store(
    inputs: Iterable[_Input],
    settings: Settings,
    target: Target,
    plan: Plan,
    model: Model | None,
    summary: Summary,
    ids: IdGenerator | None,
) -> list[str]:
    """Return the notes on the files."""
    notes: list[str] = []
    with TemporaryFile(buffering=0, dir=temporary_directory()) as file:
        spool = Spool(file)
        with _validation_database() as scratch:
            validation = Validation(settings, target, scratch, summary, ids, spool)
            documents = Documents(settings, target, plan, validation, model, ids)
            for each in inputs:
                notes += define_indexes(each.path, settings, validation)
                documents.add_all(each.source, each.options, each.prefix)
                notes += [each.prefix + note for note in each.source.notes]
            validation.finish()
        if problem := next(plan.unmatched_options(), ""):
            raise InputError(problem)
        plan.check_inferred_types(validation.replaces_all)
        if not settings.dry_run:
            summary.forget_writes()
            with writing(settings, target, summary, ids, None, spool.documents) as writer:
                for name, define in validation.definitions:
                    writer.define(name, define)
                writer.described = validation.described
                for name in validation.expected:
                    writer.expect(name)
                for name, create_index in validation.indexes:
                    create_index(writer.collection(name))
                for batch in spool:
                    writer.store(batch)
    return notes + documents.notes()


@contextmanager
def _validation_database() -> Iterator[VelocityDB]:
    try:
        with scratch_database(_VALIDATION_CACHE) as db:
            yield db
    except StorageError as error:
        if error.errno not in (*DISK_FULL, errno.EFBIG):  # the target is only read meanwhile
            raise
        raise StorageError(f"{error}. {NO_SPACE}") from None


def _inputs(paths: Sequence[str], plan: Plan) -> Generator[_Input]:
    """Open one file at a time."""
    for path in paths:
        prefix = f"{os.fsencode(path).decode(errors='replace')}: " if len(paths) > 1 else ""
        with ExitStack() as opened:
            options = plan.read_options()
            try:
                source = _open(path, options, opened)
            except PathError:
                raise
            except InputError as error:
                raise InputError(f"{prefix}{error}") from None
            yield _Input(path, source, options, prefix)


def _open(path: str, options: ReadOptions, opened: ExitStack) -> Source:
    if path != "-" and os.path.isdir(path) and (parts := parts_of(path)):
        return read_folder(parts, options)
    if path != "-" and options.format in (None, "sqlite") and is_database(path):
        return read_database(path, options)
    file = cast(io.BufferedReader, opened.enter_context(open_stream(path, "rb")))
    return read(file, path, options, opened)
