"""The import command: stores export records or plain documents from a file."""

from __future__ import annotations

import argparse
import gc
import io
import os
import re
from collections.abc import Container, Iterator
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from tempfile import TemporaryDirectory
from typing import Any, cast

from velocity._core.errors import VelocityError
from velocity._core.suggestions import did_you_mean
from velocity.py.api.database import VelocityDB
from velocity.py.cli.common.console import print_notice
from velocity.py.cli.common.database import open_database, warn_if_unreplicated
from velocity.py.cli.common.options import (
    add_command,
    add_database,
    add_json,
    address_of_server,
    check_minimum,
    data_dir,
)
from velocity.py.cli.common.values import print_result
from velocity.py.cli.common.writing import open_for_writing
from velocity.py.cli.transfer.fields import Nesting, Retyping
from velocity.py.cli.transfer.generated_ids import IdGenerator, seed_directory
from velocity.py.cli.transfer.import_options import add_arguments, read_options
from velocity.py.cli.transfer.lookalikes import Normalizer, has_lookalikes
from velocity.py.cli.transfer.storing import EPOCH, FATAL, Store
from velocity.py.cli.transfer.summary import InputDocument, Position, Summary
from velocity.py.config.settings import Config
from velocity.py.console.attachment import MANIFEST
from velocity.py.formats.arrow.parquet_folders import parts_of
from velocity.py.formats.csv.reader import Delimited, Run
from velocity.py.formats.errors import CorruptInputError, InputError
from velocity.py.formats.json_text import WRAPPERS, Wrappers, from_plain, parse_time
from velocity.py.formats.options import ReadOptions, types_option
from velocity.py.formats.readers import Source, read, read_folder
from velocity.py.formats.streams import open_stream
from velocity.py.transfer.schema_lines import create_collection, is_schema_line
from velocity.py.wire.values import encoded

FIELDS_SHOWN = 10  # in an error message
RECORD_KEYS = {"collection", "id", "fields", "expires", "version", "created", "modified"}
OUT_OF_MEMORY = "out of memory: a document is too large for the memory that is available"

_OBJECT_ID = re.compile("[0-9a-f]{24}")  # MongoDB mixes these with ids of other types


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "import",
        run,
        "import documents from JSON, CSV, Parquet and other files",
        [
            "import -d copy shop.jsonl.gz",
            "import -d shop people.csv -c people --id-field email",
            "import -d shop people.csv -c people --auto-id --dry-run",
        ],
        "Files written by other programs require --collection, and --id-field or --auto-id.",
    )
    parser.usage = "%(prog)s [-h] [-d DIR] [-c COLLECTION] [--OPTION ...] [file]"
    add_database(parser)
    add_json(parser)
    add_arguments(parser)


def run(options: argparse.Namespace) -> int:
    if options.id_field is not None and options.auto_id:
        raise InputError("--id-field and --auto-id cannot be used together")
    if (options.id_field is not None or options.auto_id) and not options.collection:
        raise InputError("--id-field and --auto-id require --collection")
    check_minimum("--skip", options.skip, 0)
    reading = read_options(options)
    with ExitStack() as opened:
        # The documents of a batch have no cycles, so collecting while they exist only costs time.
        opened.callback(gc.set_threshold, *gc.get_threshold())
        gc.set_threshold(100_000)
        is_folder = options.file != "-" and os.path.isdir(options.file)
        parts = parts_of(options.file) if is_folder else []
        path = parts[0].path if parts else options.file  # identifies the input for --auto-id
        file = cast(io.BufferedReader, opened.enter_context(open_stream(path, "rb")))
        try:
            source = read_folder(parts, reading) if parts else read(file, path, reading, opened)
        except MemoryError:
            raise InputError(OUT_OF_MEMORY) from None
        target = None
        if options.dry_run:
            target = opened.enter_context(_open_target(options))
            db = opened.enter_context(_scratch_database(target))
        else:
            db = opened.enter_context(open_for_writing(options, create=True))
        ids = None
        if options.auto_id and not options.dry_run:
            ids = IdGenerator(seed_directory(options), options.collection, file)
        return _Importer(options, source, db, target, ids).run()


class _Importer:
    """Converts the values of a file to documents with ids, and stores them."""

    def __init__(
        self,
        options: argparse.Namespace,
        source: Source,
        db: VelocityDB,
        target: VelocityDB | None,
        ids: IdGenerator | None,
    ) -> None:
        """In a dry run, `db` is a scratch database and `target` the real one."""
        self._options, self._source, self._db, self._ids = options, source, db, ids
        self._plain = options.id_field is not None or options.auto_id
        self._collection: str | None = None  # the first collection that a record names
        # Ids must have one type: a number among strings may have lost its leading zeros.
        self._id_kind: type | None = None
        self._position = Position(0, source.unit, 0, 0)  # of the last value
        self._summary = Summary(source.unit)
        self._store = Store(options, db, target, self._summary)
        self._normalizer = Normalizer(options.clean)
        self._nesting = Nesting(options.nest)
        is_typed = isinstance(source.values, Delimited)  # it applies --types and --null itself
        self._retyping = Retyping(ReadOptions() if is_typed else read_options(options))

    def run(self) -> int:
        options, summary, values = self._options, self._summary, self._source.values
        try:
            for each in values.runs() if isinstance(values, Delimited) else values:
                if isinstance(each, Run):
                    self._add_run(each)
                else:
                    self._add(*each)
            self._store.finish()
        except InputError:
            raise
        except MemoryError:
            raise InputError(f"{OUT_OF_MEMORY} {self._store.resume_hint('Resume')}") from None
        except BaseException:  # a full disk, a lost majority, Ctrl-C
            print_notice(f"velocity import: stopped {self._store.resume_hint('Resume')}")
            raise
        if self._ids:
            self._db.flush()
            self._ids.done()
        notes = [
            *self._source.notes,
            *self._retyping.notes(),
            *self._nesting.notes(),
            *self._normalizer.notes(),
            *summary.notes(options.insert_only),
        ]
        if not self._plain and (options.null or options.types or options.nest):
            notes.append("--null, --types and --nest have no effect on export records")
        for note in notes:
            print_notice(f"velocity import: {note}")
        print_result(
            options,
            {"documents": summary.documents, "dry_run": options.dry_run, "notes": notes},
            f"{summary.documents} documents {'would be ' if options.dry_run else ''}imported",
        )
        return int(summary.errors > 0)

    def _add(self, line: int, value: Any) -> None:
        number, unit, last, nth = self._position
        self._position = position = Position(number + 1, unit, line, nth + 1 if line == last else 1)
        if number < self._options.skip and not isinstance(value, CorruptInputError):
            return
        try:
            if not self._plain and is_schema_line(value):
                name = self._target(value["collection"])
                with warn_if_unreplicated(self._options, self._db, name):
                    create_collection(self._db, name, value, not self._options.unsharded)
                return
            document = self._document(position, value, self._source.wrappers)
            size = len(encoded({"fields": document.fields}))
        except FATAL:
            raise
        except (InputError, VelocityError, RecursionError) as error:
            deep = isinstance(error, RecursionError)
            self._store.reject(position, InputError("nested too deeply") if deep else error)
        else:
            self._store.add([document], size)

    def _add_run(self, run: Run) -> None:
        """Add the rows of a table at once, unless one may require more than storing it."""
        options, first = self._options, self._position.number + 1
        numbers = range(first, first + len(run.lines))
        is_simple = first > options.skip and not options.clean and not options.nest
        ids = self._ids_of(run, numbers) if is_simple else None
        if ids is None:
            for line, document in zip(run.lines, run.documents):
                self._add(line, document)
            return
        positions = Position.of_rows(numbers, self._source.unit, run.lines)
        self._position = positions[-1]
        self._nesting.applied(run.columns)  # only records the dotted names
        if any(map(has_lookalikes, run.columns.values())):
            for position, document in zip(positions, run.documents):
                self._normalizer.checked(position, document)
        documents = InputDocument.of_rows(positions, options.collection, ids, run.documents)
        self._store.add(documents, run.size // len(documents) + 1)

    def _ids_of(self, run: Run, numbers: range) -> list[str] | None:
        """Return the ids of the rows, or None if one may be invalid."""
        if self._options.auto_id:
            return self._generated_ids(numbers, run.columns)
        values = run.columns.get(self._options.id_field, ())
        kinds = set(map(type, values))
        if kinds not in ({str}, {int}):  # a column has only one of them
            return None
        return list(map(str, values))

    def _generated_ids(self, numbers: range, names: Container[str]) -> list[str]:
        self._summary.hidden_ids |= "_id" in names
        return self._ids.ids(numbers) if self._ids else list(map(str, numbers))

    def _document(self, position: Position, value: Any, wrappers: Wrappers) -> InputDocument:
        if isinstance(value, InputError):
            raise value
        if not isinstance(value, dict):
            raise InputError(f"a document must be an object, got {type(value).__name__}")
        if self._plain:
            fields = self._retyping.applied(_fields(value, wrappers))
            fields = self._normalizer.checked(position, fields)
            if self._options.auto_id:
                (id,) = self._generated_ids(range(position.number, position.number + 1), fields)
            else:
                id = self._id(value, fields)
            fields = self._nesting.applied(fields)
            return InputDocument(position, self._options.collection, id, fields, 0)
        return self._record(position, value)

    def _record(self, position: Position, value: dict[str, Any]) -> InputDocument:
        id, plain = value.get("id"), value.get("fields")
        if not isinstance(id, str) or not isinstance(plain, dict):
            names = f" with one of {_field_list(value)}," if value else ""
            raise InputError(f"no id field given. Use --id-field{names} or --auto-id")
        if not RECORD_KEYS.issuperset(value):
            extra = next(name for name in value if name not in RECORD_KEYS)
            raise InputError(
                f"unexpected key {extra!r} in an export record. "
                "Use --id-field id to import the entire object as a document"
            )
        collection = self._target(value.get("collection"))
        expiry = _expiry(value.get("expires"))
        return InputDocument(position, collection, id, _fields(plain, WRAPPERS), expiry)

    def _target(self, named: Any) -> str:
        """Return the target collection of a record that names the collection `named`, or None."""
        if named is not None and not isinstance(named, str):
            raise InputError(f"collection must be a string, got {named!r:.80}")
        requested: str | None = self._options.collection
        if requested is None:
            if named is None:
                raise InputError("the record has no collection. Use --collection")
            return named
        self._collection = self._collection or named
        if named and named != self._collection:
            raise InputError(
                f"--collection {requested} would mix documents of {self._collection!r} and "
                f"{named!r}. Export them separately, or import without --collection"
            )
        return requested

    def _id(self, plain: dict[str, Any], fields: dict[str, Any]) -> str:
        name = self._options.id_field
        if name not in fields:
            matches = [each for each in fields if each.lower() == name.lower()]
            if len(matches) != 1:
                raise InputError(_missing_id_field(name, plain))
            name = matches[0]
        id = fields[name]
        kind = dict if isinstance(plain.get(name), dict) else type(id)  # a wrapper has any type
        if kind is float and id.is_integer():  # spreadsheets store integers as floats
            id, kind = int(id), int
        if type(id) not in (str, int):
            raise InputError(f"id field {name!r} must be a string or an integer, got {id!r:.80}")
        if kind is int or (kind is str and not _OBJECT_ID.fullmatch(id)):
            self._id_kind = self._id_kind or kind
            if kind is not self._id_kind:
                other = "a string" if kind is int else "an integer"
                raise InputError(
                    f"id field {name!r} must be {other}, as in earlier documents, got {id!r}. "
                    f"Convert all ids to strings with {types_option(name, 'string')}, or with "
                    f"jq -c '.{name} |= tostring'"
                )
        return str(id)


@contextmanager
def _open_target(options: argparse.Namespace) -> Iterator[VelocityDB | None]:
    """Open the target database read-only. Yield None if it does not exist yet."""
    if address_of_server(options) or os.path.exists(os.path.join(data_dir(options), MANIFEST)):
        with open_database(options, read_only=True) as target:
            yield target
    else:
        yield None


@contextmanager
def _scratch_database(target: VelocityDB | None) -> Iterator[VelocityDB]:
    """Create a temporary database with empty copies of the target's collections.

    It is on disk because the file may be larger than memory.
    """
    with (
        TemporaryDirectory() as directory,
        VelocityDB(Config(data_dir=directory, storage_mode="persistent")) as db,
    ):
        for original in map(target.collection, target) if target else ():
            db.create_collection(original.name, original.schema, consistency=original.consistency)
        yield db


def _field_list(fields: dict[str, Any]) -> str:
    names = [*map(repr, list(fields)[:FIELDS_SHOWN])]
    return ", ".join([*names, "..."] if len(fields) > FIELDS_SHOWN else names)


def _missing_id_field(name: str, fields: dict[str, Any]) -> str:
    """Describe a document that lacks the field of --id-field."""
    message = f"id field {name!r} not found"
    if suggestion := did_you_mean(name, fields):
        return message + suggestion
    message += f". The document's fields are: {_field_list(fields) or 'none'}"
    if lists := _lists_in(fields):
        message += f". Use --table {lists[0]} to import that list"
    return message


def _expiry(expires: Any) -> int:
    """Convert a string (export) or a $time (scan --meta) to ns since 1970, and None to 0."""
    if expires is None:
        return 0
    try:
        instant = parse_time(expires) if isinstance(expires, str) else from_plain(expires)
        ns = (instant - EPOCH) // timedelta(microseconds=1) * 1000
    except (TypeError, ValueError, InputError):
        raise InputError(f"expires must be an RFC 3339 datetime, got {expires!r:.80}") from None
    if ns >= 1 << 63:
        raise InputError(f"expires must be no later than 2262-04-11, got {expires!r}")
    return max(ns, 1)


def _fields(plain: dict[str, Any], wrappers: Wrappers) -> dict[str, Any]:
    """Unwrap a document's values. The document itself is never a wrapper."""
    return {name: from_plain(value, wrappers) for name, value in plain.items()}


def _lists_in(fields: dict[Any, Any]) -> list[Any]:
    """Return the names of the fields that look like lists of documents."""
    return [
        name
        for name, value in fields.items()
        if isinstance(value, list) and value and isinstance(value[0], dict)
    ]
