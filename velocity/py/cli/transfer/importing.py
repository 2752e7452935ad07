"""import: documents from a file, each an exported line or the document itself."""

from __future__ import annotations

import argparse
import codecs
import io
import os
import re
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import datetime, timedelta, timezone
from tempfile import TemporaryDirectory
from typing import Any, cast

from velocity._core.errors import StorageError, VelocityError
from velocity.py.api.database import VelocityDB
from velocity.py.cli.common.console import Progress, open_stream, say
from velocity.py.cli.common.database import MANIFEST, open_database
from velocity.py.cli.common.errors import DamageError, InputError
from velocity.py.cli.common.json_text import (
    WRAPPERS,
    Wrappers,
    from_plain,
    parse_time,
    print_result,
)
from velocity.py.cli.common.options import add_command, add_database, add_json, data_dir
from velocity.py.cli.formats import FORMATS, ReadOptions, Source, read
from velocity.py.cli.formats.cells import DATE_ORDERS, Choices
from velocity.py.cli.formats.nested_lists import lists_in
from velocity.py.cli.transfer.generated_ids import IdGenerator
from velocity.py.cli.transfer.lookalikes import Normalizer
from velocity.py.cli.transfer.schema_lines import create_collection, is_schema_line
from velocity.py.cli.transfer.summary import ERRORS_SHOWN, InputDocument, Position, Summary
from velocity.py.config.settings import Config

BATCH = 1000  # documents that are stored together
LINE = {"collection", "id", "fields", "expires", "version", "created", "modified"}  # its fields

_OBJECT_ID = re.compile("[0-9a-f]{24}")  # of MongoDB, which has other ids beside them
_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


def add_commands(commands: Any) -> None:
    load = add_command(commands, "import", run, "store documents from a file")
    add_database(load)
    add_json(load)
    load.add_argument("file", nargs="?", default="-", help="default: standard input")
    load.add_argument("-c", "--collection", help="where they go, whatever the lines name")
    load.add_argument("--id-field", metavar="NAME", help="lines are documents; their id field")
    load.add_argument("--auto-id", action="store_true", help="lines are documents; ids are made")
    load.add_argument("--skip", type=int, default=0, metavar="N", help="leave out the first N")
    load.add_argument("--on-error", choices=["stop", "skip"], default="stop")
    load.add_argument("--insert-only", action="store_true", help="leave documents that are there")
    load.add_argument("--dry-run", action="store_true", help="read and check, store nothing")
    load.add_argument("--clean", action="store_true", help="mend odd spaces and accents in texts")
    load.add_argument("--format", choices=FORMATS, help="default: as the file shows")
    load.add_argument("--table", metavar="NAME", help="the sheet, table or list that is meant")
    load.add_argument("--encoding", type=_encoding, help="of a text that is not UTF-8")
    tables = load.add_argument_group("tables as text (CSV)")
    tables.add_argument("--separator", type=_separator, metavar="C", help="what parts the cells")
    tables.add_argument("--header", type=_names, metavar="A,B", help="names of the columns")
    tables.add_argument("--decimal", choices=[",", "."], help="the decimal mark")
    tables.add_argument("--null", type=_words, default=(), metavar="A,B", help="cells to be null")
    tables.add_argument("--dates", choices=DATE_ORDERS, help="what 03/04/2024 begins with")


def _encoding(name: str) -> str:
    try:
        return codecs.lookup(name).name
    except LookupError:
        raise argparse.ArgumentTypeError(f"no encoding {name!r}, such as windows-1252") from None


def _separator(text: str) -> str:
    character = {"tab": "\t", "\\t": "\t"}.get(text, text)
    if len(character) != 1 or character in '"\r\n':
        raise argparse.ArgumentTypeError(f"one character is wanted, or tab, not {text!r}")
    return character


def _words(text: str) -> list[str]:
    return [word.strip() for word in text.split(",")]


def _names(text: str) -> list[str]:
    names = _words(text)
    if "" in names or len(set(names)) != len(names):
        raise argparse.ArgumentTypeError(f"different names are wanted, parted by commas: {text!r}")
    return names


def run(options: argparse.Namespace) -> int:
    importer = _Importer(options)
    choices = Choices(options.decimal, options.dates, frozenset(options.null))
    read_options = ReadOptions(
        options.format, options.encoding, options.separator, options.header, options.table, choices
    )
    with ExitStack() as opened:
        file = cast(io.BufferedReader, opened.enter_context(open_stream(options.file, "rb")))
        source = read(file, options.file, read_options, opened)
        if options.dry_run:
            there = opened.enter_context(_there(options))
            return importer.run(opened.enter_context(_rehearsal(there)), file, source, there)
        return importer.run(opened.enter_context(open_database(options, make=True)), file, source)


class _Importer:
    """Stores documents in their order. An error names the line. What came before it stays
    stored."""

    def __init__(self, options: argparse.Namespace) -> None:
        if options.id_field is not None and options.auto_id:
            raise InputError("--id-field and --auto-id cannot be used together")
        self._plain = options.id_field is not None or options.auto_id
        if self._plain and not options.collection:
            raise InputError("--collection is needed with --id-field and --auto-id")
        if options.skip < 0:
            raise InputError(f"--skip: {options.skip} is below 0")
        self._options = options
        self._collection: str | None = None  # that the lines name
        self._id_kind: type | None = None  # a number among texts has lost its zeros, or is damage
        self._read = options.skip  # documents of the file that are dealt with
        self._summary = Summary()
        self._normalizer = Normalizer(options.clean)

    def run(
        self,
        db: VelocityDB,
        file: io.BufferedReader,
        source: Source,
        there: VelocityDB | None = None,
    ) -> int:
        """there: the database that is meant, if db is for a rehearsal."""
        self._there = there
        self._progress = Progress("import")
        self._summary.unit = source.unit
        self._ids = None
        if self._options.auto_id and not self._options.dry_run:
            self._ids = IdGenerator(data_dir(self._options), self._options.collection, file)
        try:
            self._import(db, source)
        except InputError:
            raise
        except BaseException:  # a full disk, Ctrl-C
            say(f"velocity import: stopped {self._where_to_go_on()}")
            raise
        if self._ids:
            db.flush()
            self._ids.done()
        self._progress.end(self._summary.documents)
        counted = self._summary.notes(self._options.insert_only)
        notes = [*source.notes, *self._normalizer.notes(), *counted]
        for note in notes:
            say(f"velocity import: {note}")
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
        last, nth = 0, 0
        for number, (line, value) in enumerate(source.values, 1):
            nth = nth + 1 if line == last else 1
            last = line
            if number <= self._options.skip and not isinstance(value, DamageError):
                continue
            position = Position(number, source.unit, line, nth)
            try:
                if not self._plain and is_schema_line(value):
                    create_collection(db, self._target(value["collection"]), value)
                    continue
                batch.append(self._document(position, value, source.wrappers))
            except (InputError, VelocityError, RecursionError) as error:
                self._store(db, batch)
                batch.clear()
                deep = isinstance(error, RecursionError)
                self._refuse(position, InputError("nested too deeply") if deep else error)
            if len(batch) == BATCH:
                self._store(db, batch)
                batch.clear()
                self._progress.show(self._summary.documents)
        self._store(db, batch)

    def _refuse(self, position: Position, error: Exception) -> None:
        """Stop at a document that cannot be taken, or leave it out, as the user wants."""
        if self._options.on_error == "stop":
            raise InputError(f"{position}: {error} {self._where_to_go_on()}") from None
        self._summary.errors += 1
        if isinstance(error, DamageError):
            self._summary.damaged = str(position)
        if self._summary.errors <= ERRORS_SHOWN:
            say(f"velocity import: {position}: {error}")

    def _where_to_go_on(self) -> str:
        done = f"({self._summary.documents} documents imported)"
        return f"{done}; go on with --skip {self._read}" if self._read else done

    def _document(self, position: Position, value: Any, wrappers: Wrappers) -> InputDocument:
        if isinstance(value, InputError):
            raise value
        if not isinstance(value, dict):
            raise InputError(f"an object is wanted, not {type(value).__name__}")
        if self._plain:
            fields = self._normalizer.checked(position, _fields(value, wrappers))
            if self._options.auto_id:
                made = self._ids.id(position.number) if self._ids else str(position.number)
                self._summary.hidden_ids |= "_id" in fields
            else:
                made = self._id(value, fields)
            return InputDocument(position, self._options.collection, made, fields, 0)
        id, plain = value.get("id"), value.get("fields")
        if not isinstance(id, str) or not isinstance(plain, dict):
            there = ", ".join(map(repr, list(value)[:10]))
            raise InputError(
                f'"id" and "fields" are wanted, or use --id-field or --auto-id (there is {there})'
            )
        if not LINE.issuperset(value):
            extra = next(name for name in value if name not in LINE)
            raise InputError(
                f"{extra!r} is no part of an exported line and would be lost: "
                "with --id-field id all of the line is the document"
            )
        collection = self._target(value.get("collection"))
        expiry = _expiry(value.get("expires"))
        return InputDocument(position, collection, id, _fields(plain, WRAPPERS), expiry)

    def _target(self, named: Any) -> str:
        """The collection of a line, which may name one or not."""
        if named is not None and not isinstance(named, str):
            raise InputError(f"collection: a text is wanted, not {named!r}")
        requested: str | None = self._options.collection
        if requested is None:
            if named is None:
                raise InputError("names no collection: use --collection")
            return named
        self._collection = self._collection or named
        if named and named != self._collection:
            raise InputError(
                f"--collection {requested} would mix documents of {self._collection!r} and "
                f"{named!r}: export them one by one, or import without --collection"
            )
        return requested

    def _id(self, plain: dict[str, Any], fields: dict[str, Any]) -> str:
        name = self._options.id_field
        if name not in fields:
            alike = [each for each in fields if each.lower() == name.lower()]
            if len(alike) != 1:
                there = ", ".join(map(repr, list(fields)[:10]))
                lists = "".join(f"; --table {each} reads that list" for each in lists_in(plain)[:1])
                raise InputError(f"there is no field {name!r}, but {there or 'none'}{lists}")
            name = alike[0]
        id, kind = fields[name], type(plain[name])
        if kind is float and id.is_integer():  # as spreadsheets write whole numbers
            id, kind = int(id), int
        if type(id) not in (str, int):
            raise InputError(f"field {name!r} is neither a text nor a whole number: {id!r}")
        if kind is int or (kind is str and not _OBJECT_ID.fullmatch(id)):
            self._id_kind = self._id_kind or kind
            if kind is not self._id_kind:
                other = "a text" if kind is int else "a number"
                raise InputError(
                    f"field {name!r} is {id!r}, and {other} in the lines before it: make all of "
                    f"them texts, as with jq -c '.{name} |= tostring'"
                )
        return str(id)

    def _store(self, db: VelocityDB, batch: list[InputDocument]) -> None:
        """Store a batch. If one document cannot be stored, those before it are."""
        now = (datetime.now(timezone.utc) - _EPOCH) // timedelta(microseconds=1) * 1000
        live = [each for each in batch if not each.expiry or each.expiry > now]
        try:
            self._apply(db, live)
            self._summary.expired += len(batch) - len(live)
        except StorageError:
            raise
        except VelocityError as error:
            if len(batch) > 1:
                for each in batch:  # to find the one that it is about
                    self._store(db, [each])
                return
            self._refuse(batch[0].position, error)
        if batch:
            self._read = batch[-1].position.number

    def _apply(self, db: VelocityDB, batch: list[InputDocument]) -> None:
        names = {each.collection for each in batch}
        handles = {name: db.create_collection(name, if_not_exists=True) for name in names}
        ids = defaultdict(list)
        for each in batch:
            ids[each.collection].append(each.id)

        def stamps(db: VelocityDB) -> dict[tuple[str, str], int]:
            return {
                (name, document.id): document._stamp
                for name in names.intersection(db.list_collections())
                for document in db[name].get_many(ids[name])
                if document is not None
            }

        there = stamps(db)
        if self._there:
            there = {**stamps(self._there), **there}
        if self._options.insert_only:
            batch = self._summary.new(batch, there)
            there = {}
        db._backend.apply(
            ("restore", handles[each.collection], each.id, each.fields, each.expiry, None)
            for each in batch
        )
        self._summary.count(batch, there)
        if not self._summary.first_stamp:
            stored = {(each.collection, each.id) for each in batch}
            self._summary.first_stamp = min(
                (stamp for key, stamp in stamps(db).items() if key in stored), default=0
            )


@contextmanager
def _there(options: argparse.Namespace) -> Iterator[VelocityDB | None]:
    """The database that is meant, to read it; None if there is none yet."""
    if options.connect or os.path.exists(os.path.join(data_dir(options), MANIFEST)):
        with open_database(options, reads=True) as there:
            yield there
    else:
        yield None


@contextmanager
def _rehearsal(there: VelocityDB | None) -> Iterator[VelocityDB]:
    """A database with the collections of the one that is meant, without their documents. It is gone
    afterwards, and on disk meanwhile, for a file may be larger than memory."""
    with (
        TemporaryDirectory() as directory,
        VelocityDB(Config(data_dir=directory, storage_mode="persistent")) as db,
    ):
        for like in map(there.collection, there) if there else ():
            db.create_collection(like.name, like.schema, consistency=like.consistency)
        yield db


def _expiry(expires: Any) -> int:
    """ns since 1970; 0 for None. As text (export) or as any time (scan --meta)."""
    if expires is None:
        return 0
    try:
        time = parse_time(expires) if isinstance(expires, str) else from_plain(expires)
        ns = (time - _EPOCH) // timedelta(microseconds=1) * 1000
    except (TypeError, ValueError, InputError):
        raise InputError(f"expires: {expires!r} is no RFC 3339 time") from None
    if ns >= 1 << 63:
        raise InputError(f"expires: {expires!r} is too far ahead")
    return max(ns, 1)


def _fields(plain: dict[str, Any], wrappers: Wrappers) -> dict[str, Any]:
    """The fields of a line; the document itself is never a wrapper."""
    return {name: from_plain(value, wrappers) for name, value in plain.items()}
