"""The import command: stores export records or plain documents from a file."""

from __future__ import annotations

import argparse
import codecs
import io
import os
import re
import time
from collections import defaultdict
from collections.abc import Container, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from datetime import datetime, timedelta, timezone
from tempfile import TemporaryDirectory
from typing import Any, cast

from velocity._core.errors import (
    ConsistencyError,
    DatabaseClosedError,
    ReadOnlyError,
    StorageError,
    UnavailableError,
    VelocityError,
)
from velocity._core.suggestions import did_you_mean
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.cli.common.arguments import one_of
from velocity.py.cli.common.console import Progress, open_stream, print_notice
from velocity.py.cli.common.database import MANIFEST, open_database, warn_if_unreplicated
from velocity.py.cli.common.errors import CorruptInputError, InputError
from velocity.py.cli.common.json_text import (
    WRAPPERS,
    Wrappers,
    from_plain,
    parse_time,
    print_result,
)
from velocity.py.cli.common.options import (
    add_command,
    add_database,
    add_json,
    add_unsharded,
    address_of_server,
    check_minimum,
    data_dir,
)
from velocity.py.cli.common.writing import collection_to_write, open_for_writing
from velocity.py.cli.formats import FORMATS, ReadOptions, Source, read, read_folder
from velocity.py.cli.formats.cells import DATE_ORDERS, Choices
from velocity.py.cli.formats.nested_lists import lists_in
from velocity.py.cli.formats.parquet_folders import parts_of
from velocity.py.cli.transfer.generated_ids import IdGenerator, seed_directory
from velocity.py.cli.transfer.lookalikes import Normalizer
from velocity.py.cli.transfer.schema_lines import create_collection, is_schema_line
from velocity.py.cli.transfer.summary import ERRORS_SHOWN, InputDocument, Position, Summary
from velocity.py.config.settings import Config
from velocity.py.records.operation import BatchOperation
from velocity.py.wire.values import encoded

BATCH = 1000  # documents per write
BATCH_BYTES = 2 << 20  # a write also ends at this size, well below the limit of a Raft log entry
# Errors of the database, which --on-error skip must not take for those of a document.
FATAL = (DatabaseClosedError, ReadOnlyError, StorageError, UnavailableError)
FIELDS_SHOWN = 10  # in an error message
RECORD_KEYS = {"collection", "id", "fields", "expires", "version", "created", "modified"}

_OBJECT_ID = re.compile("[0-9a-f]{24}")  # MongoDB mixes these with ids of other types
_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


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
    add_database(parser)
    add_json(parser)
    add = parser.add_argument
    add("file", nargs="?", default="-", help="file to import (standard input by default)")
    add("-c", "--collection", help="target collection (the one in each export record by default)")
    add("--id-field", metavar="NAME", help="read plain documents, with the id in this field")
    add("--auto-id", action="store_true", help="read plain documents and generate their ids")
    add(
        "--skip", type=int, default=0, metavar="N", help="skip the first N documents (0 by default)"
    )
    add(
        "--on-error",
        default="stop",
        help="stop at an invalid document, or skip it (stop by default)",
        **one_of(["stop", "skip"]),
    )
    add("--insert-only", action="store_true", help="skip documents whose id already exists")
    add_unsharded(parser)
    add("--dry-run", action="store_true", help="validate the file without storing anything")
    add("--clean", action="store_true", help="trim strings and normalize spaces and accents")
    add(
        "--format",
        metavar="FORMAT",
        help=f"file format: {', '.join(FORMATS)} (detected by default)",
        **one_of(FORMATS),
    )
    add("--table", metavar="NAME", help="Excel sheet, SQLite table or nested list to read")
    add("--encoding", type=_encoding, help="text encoding, such as cp1252 (detected by default)")

    add = parser.add_argument_group("CSV and TSV").add_argument
    add(
        "--separator", type=_separator, metavar="CHAR", help="field delimiter (detected by default)"
    )
    add("--header", type=_names, metavar="A,B", help="column names, for a file without a header")
    add(
        "--decimal",
        metavar="CHAR",
        help="decimal separator, ',' or '.' (detected by default)",
        **one_of([",", "."]),
    )
    add("--null", type=_words, default=(), metavar="A,B", help="cell values to import as null")
    add(
        "--dates",
        help="order of day and month in dates such as 03/04/2024 (detected by default)",
        **one_of(DATE_ORDERS),
    )


def _encoding(name: str) -> str:
    try:
        return codecs.lookup(name).name
    except LookupError:
        raise argparse.ArgumentTypeError(
            f"unknown encoding {name!r}. Example: windows-1252"
        ) from None


def _separator(text: str) -> str:
    character = {"tab": "\t", "\\t": "\t"}.get(text, text)
    if len(character) != 1 or character in '"\r\n':
        raise argparse.ArgumentTypeError(
            f"must be 'tab' or one character other than a quote or line break, got {text!r}"
        )
    return character


def _words(text: str) -> list[str]:
    return [word.strip() for word in text.split(",")]


def _names(text: str) -> list[str]:
    names = _words(text)
    if "" in names or len(set(names)) != len(names):
        raise argparse.ArgumentTypeError(f"must be unique names separated by commas, got {text!r}")
    return names


def run(options: argparse.Namespace) -> int:
    importer = _Importer(options)
    choices = Choices(options.decimal, options.dates, frozenset(options.null))
    read_options = ReadOptions(
        options.format, options.encoding, options.separator, options.header, options.table, choices
    )
    with ExitStack() as opened:
        parts = (
            parts_of(options.file) if options.file != "-" and os.path.isdir(options.file) else []
        )
        path = parts[0].path if parts else options.file  # identifies the input for --auto-id
        file = cast(io.BufferedReader, opened.enter_context(open_stream(path, "rb")))
        source = read_folder(parts) if parts else read(file, path, read_options, opened)
        if options.dry_run:
            target = opened.enter_context(_open_target(options))
            return importer.run(
                opened.enter_context(_scratch_database(target)), file, source, target
            )
        db = opened.enter_context(open_for_writing(options, create=True))
        return importer.run(db, file, source)


class _Importer:
    """Stores documents in file order. After an error, the documents before it remain stored."""

    def __init__(self, options: argparse.Namespace) -> None:
        if options.id_field is not None and options.auto_id:
            raise InputError("--id-field and --auto-id cannot be used together")
        self._plain = options.id_field is not None or options.auto_id
        if self._plain and not options.collection:
            raise InputError("--id-field and --auto-id require --collection")
        check_minimum("--skip", options.skip, 0)
        self._options = options
        self._collection: str | None = None  # the first collection that a record names
        # Ids must have one type: a number among strings may have lost its leading zeros.
        self._id_kind: type | None = None
        self._read = options.skip  # the number of documents processed so far
        self._summary = Summary()
        self._normalizer = Normalizer(options.clean)

    def run(
        self,
        db: VelocityDB,
        file: io.BufferedReader,
        source: Source,
        target: VelocityDB | None = None,
    ) -> int:
        """Import into `db`. In a dry run, `db` is a scratch database and `target` the real one."""
        self._target_db = target
        self._progress = Progress("import")
        self._summary.unit = source.unit
        self._ids = None
        if self._options.auto_id and not self._options.dry_run:
            self._ids = IdGenerator(seed_directory(self._options), self._options.collection, file)
        try:
            self._import(db, source)
        except InputError:
            raise
        except BaseException:  # a full disk, a lost majority, Ctrl-C
            print_notice(f"velocity import: stopped {self._resume_hint('Resume')}")
            raise
        if self._ids:
            db.flush()
            self._ids.done()
        self._progress.end(self._summary.documents)
        counted = self._summary.notes(self._options.insert_only)
        notes = [*source.notes, *self._normalizer.notes(), *counted]
        for note in notes:
            print_notice(f"velocity import: {note}")
        would = "would be " if self._options.dry_run else ""
        documents = self._summary.documents
        print_result(
            self._options,
            {"documents": documents, "dry_run": self._options.dry_run, "notes": notes},
            f"{documents} documents {would}imported",
        )
        return int(self._summary.errors > 0)

    def _import(self, db: VelocityDB, source: Source) -> None:
        batch: list[InputDocument] = []
        last, nth, size = 0, 0, 0
        for number, (line, value) in enumerate(source.values, 1):
            nth = nth + 1 if line == last else 1
            last = line
            if number <= self._options.skip and not isinstance(value, CorruptInputError):
                continue
            position = Position(number, source.unit, line, nth)
            try:
                if not self._plain and is_schema_line(value):
                    name = self._target(value["collection"])
                    with warn_if_unreplicated(self._options, db, name):
                        create_collection(db, name, value, not self._options.unsharded)
                    continue
                document = self._document(position, value, source.wrappers)
                size = (size if batch else 0) + len(encoded({"fields": document.fields}))
                batch.append(document)
            except FATAL:
                raise
            except (InputError, VelocityError, RecursionError) as error:
                self._store(db, batch)
                batch.clear()
                deep = isinstance(error, RecursionError)
                self._reject(position, InputError("nested too deeply") if deep else error)
            if len(batch) == BATCH or size >= BATCH_BYTES:
                self._store(db, batch)
                batch.clear()
                self._progress.show(self._summary.documents)
        self._store(db, batch)

    def _reject(self, position: Position, error: Exception) -> None:
        """Stop at an invalid document or skip it, according to --on-error."""
        if self._options.on_error == "stop":
            hint = self._resume_hint(f"Fix the {self._summary.unit} and resume")
            raise InputError(f"{position}: {error} {hint}") from None
        self._summary.errors += 1
        if isinstance(error, CorruptInputError):
            self._summary.corrupt_at = str(position)
        if self._summary.errors <= ERRORS_SHOWN:
            print_notice(f"velocity import: {position}: {error}")

    def _resume_hint(self, action: str) -> str:
        done = f"({self._summary.documents} documents imported)"
        return f"{done}. {action} with --skip {self._read}" if self._read else done

    def _document(self, position: Position, value: Any, wrappers: Wrappers) -> InputDocument:
        if isinstance(value, InputError):
            raise value
        if not isinstance(value, dict):
            raise InputError(f"a document must be an object, got {type(value).__name__}")
        if self._plain:
            fields = self._normalizer.checked(position, _fields(value, wrappers))
            if self._options.auto_id:
                new_id = self._ids.id(position.number) if self._ids else str(position.number)
                self._summary.hidden_ids |= "_id" in fields
            else:
                new_id = self._id(value, fields)
            return InputDocument(position, self._options.collection, new_id, fields, 0)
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
        id, kind = fields[name], type(plain[name])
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
                    f"Convert all ids to strings, for example with jq -c '.{name} |= tostring'"
                )
        return str(id)

    def _store(self, db: VelocityDB, batch: list[InputDocument]) -> None:
        """Store a batch. If a document is rejected, those before it are still stored."""
        now = (datetime.now(timezone.utc) - _EPOCH) // timedelta(microseconds=1) * 1000
        live = [each for each in batch if not each.expiry or each.expiry > now]
        try:
            self._apply(db, live)
            self._summary.expired += len(batch) - len(live)
        except FATAL:
            raise
        except VelocityError as error:
            if len(batch) > 1:
                # Bisect to find the invalid document, or the end of a consistency level.
                self._store(db, batch[: len(batch) // 2])
                self._store(db, batch[len(batch) // 2 :])
                return
            self._reject(batch[0].position, error)
        if batch:
            self._read = batch[-1].position.number

    def _apply(self, db: VelocityDB, batch: list[InputDocument]) -> None:
        options = self._options
        names = dict.fromkeys(each.collection for each in batch)
        handles = {name: collection_to_write(options, db, name) for name in names}
        existing = _stamps(handles, batch)
        if target := self._target_db:
            in_target = {name: target[name] for name in target if name in names}
            existing = {**_stamps(in_target, batch), **existing}
        stored = _with_free_ids(batch, existing) if options.insert_only else batch
        _write(db, handles, stored)
        self._summary.count(batch, existing, options.insert_only)
        if not self._summary.first_stamp:
            self._summary.first_stamp = min(_stamps(handles, stored).values(), default=0)


def _write(
    db: VelocityDB, collections: Mapping[str, Collection], batch: list[InputDocument]
) -> None:
    """Store a batch atomically."""
    try:
        db._backend.apply(
            ("restore", collections[each.collection], each.id, each.fields, each.expiry, None)
            for each in batch
        )
    except ConsistencyError:
        # A node takes that for a transaction, which eventual collections do not support. A batch
        # has no absolute expiry times, so documents expire later by the duration of the call.
        now = time.time_ns()
        db.batch(
            BatchOperation(
                "put",
                each.collection,
                each.id,
                each.fields,
                ttl=max(each.expiry - now, 1000) / 1e9 if each.expiry else None,
            )
            for each in batch
        )


def _stamps(
    collections: Mapping[str, Collection], batch: list[InputDocument]
) -> dict[tuple[str, str], int]:
    """Return the commit timestamps of those documents of a batch that exist in `collections`."""
    ids = defaultdict(list)
    for each in batch:
        ids[each.collection].append(each.id)
    return {
        (name, document.id): document._stamp
        for name, collection in collections.items()
        for document in collection.get_many(ids[name])
        if document is not None
    }


def _with_free_ids(
    batch: list[InputDocument], existing: Container[tuple[str, str]]
) -> list[InputDocument]:
    """Return the first document of a batch for each id that does not exist."""
    first: dict[tuple[str, str], InputDocument] = {}
    for each in batch:
        first.setdefault((each.collection, each.id), each)
    return [each for key, each in first.items() if key not in existing]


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
    if lists := lists_in(fields):
        message += f". Use --table {lists[0]} to import that list"
    return message


def _expiry(expires: Any) -> int:
    """Convert a string (export) or a $time (scan --meta) to ns since 1970, and None to 0."""
    if expires is None:
        return 0
    try:
        instant = parse_time(expires) if isinstance(expires, str) else from_plain(expires)
        ns = (instant - _EPOCH) // timedelta(microseconds=1) * 1000
    except (TypeError, ValueError, InputError):
        raise InputError(f"expires must be an RFC 3339 datetime, got {expires!r:.80}") from None
    if ns >= 1 << 63:
        raise InputError(f"expires must be no later than 2262-04-11, got {expires!r}")
    return max(ns, 1)


def _fields(plain: dict[str, Any], wrappers: Wrappers) -> dict[str, Any]:
    """Unwrap a document's values. The document itself is never a wrapper."""
    return {name: from_plain(value, wrappers) for name, value in plain.items()}
