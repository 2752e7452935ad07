"""Reads a file in any format, which is detected from its first bytes and its name."""

import io
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from itertools import islice
from typing import Any, NamedTuple

from velocity._core.plurals import counted
from velocity.py.tools.formats import (
    archives,
    bson_files,
    json_values,
    msgpack_values,
    sqlite,
    yaml_files,
)
from velocity.py.tools.formats.arrow import parquet_folders
from velocity.py.tools.formats.arrow import reader as columnar
from velocity.py.tools.formats.compressions import decompressed
from velocity.py.tools.formats.csv.dialect import export_separator, separates
from velocity.py.tools.formats.csv.reader import Delimited
from velocity.py.tools.formats.csv.tokenizer import bounded_lines
from velocity.py.tools.formats.errors import CorruptInputError, InputError
from velocity.py.tools.formats.excel import reader as excel
from velocity.py.tools.formats.excel.binary_workbooks import is_xls
from velocity.py.tools.formats.extended_json import extended_wrappers
from velocity.py.tools.formats.extensions import extension_of, format_of
from velocity.py.tools.formats.json_text import Wrappers
from velocity.py.tools.formats.notes import Notes
from velocity.py.tools.formats.options import ReadOptions, check_options
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.streams import (
    START,
    buffered,
    chunks_of,
    is_text,
    seekable,
    temporary_copy,
    text_chunks,
)

FORMATS = ("json", "msgpack", "csv", "tsv", "xlsx", "parquet", "arrow", "bson", "sqlite", "yaml")
TABLES = ("csv", "tsv", "xlsx", "parquet", "arrow", "sqlite")  # every row has every column

_MAGIC = {
    b"PAR1": "parquet",
    b"ARROW1": "arrow",
    b"\xff\xff\xff\xff": "arrow",  # the stream format
    b"SQLite format 3\0": "sqlite",
}
_ZIP = b"PK\x03\x04"
_CONTAINERS = ("parquet", "arrow", "sqlite", "xlsx")  # never empty, even without rows
_NAMED = ("yaml", "csv", "tsv", "bson")  # the extension is more reliable than the first bytes

_UNSUPPORTED = {
    b"\x6d\xe2\x99\x81": "a mongodump archive. Dump without --archive and import a .bson file",
    b"\x89PNG": "a PNG image",
    b"%PDF": "a PDF. Export the data from its original source instead",
}
_TAR = (b"ustar\0", b"ustar  \0")
_HTML = (b"<!doctype html", b"<html", b"<table")


class Source(NamedTuple):
    """The documents of a file. An unreadable document is replaced by an InputError.

    A CorruptInputError is always the last value.
    """

    values: Iterable[tuple[int, Any]]  # each with the number of its line, row or document
    unit: str = "line"
    wrappers: Wrappers = {}  # the notation for types that the format lacks
    notes: list[str] = []
    format: str = ""


class _Input(NamedTuple):
    """The unpacked content of a file."""

    content: io.BufferedReader
    start: bytes  # its first bytes
    path: str
    is_original: bool  # `content` is the file itself
    opened: ExitStack


def read(file: io.BufferedReader, path: str, options: ReadOptions, opened: ExitStack) -> Source:
    """Read a file. `path` is its name, or "-" for standard input. `opened` closes temporaries."""
    content, path = _unpacked(file, path, options.member, opened)
    start = content.peek(START)[:START]
    _reject_unsupported(start, not options.format and not options.encoding)
    format = _chosen_format(start, path, options)
    if start:
        check_options(format, options)
    lines = [] if start else ["the file is empty"]
    given = _Input(content, start, path, content is file, opened)
    if format in ("csv", "tsv"):
        return Source(_delimited(given, format, options, lines), notes=lines, format=format)
    notes = Notes(lines)
    if format == "json":
        values = _json_values(given, options, notes)
    elif format == "msgpack":
        values = msgpack_values.values(content, options.table, notes)
    elif format == "yaml":
        text = text_chunks(content, options.encoding)
        values = yaml_files.documents(text, options.table, notes, options.needs_text)
    elif format == "bson":
        values = bson_files.documents(content, notes)
    elif format == "sqlite":
        values = sqlite.rows(_path_on_disk(given), options.table)
    elif format == "xlsx":
        values = excel.rows(seekable(content, opened), options, lines)
    else:
        values = _columnar_rows(given, format, options, notes)
    if format in ("json", "msgpack"):
        wrappers = extended_wrappers(notes)
        return Source(_until_damage(values), "line", wrappers, lines, format)
    unit = "row" if format in _CONTAINERS else "document"
    return Source(_until_damage(values), unit, {}, lines, format)


def _delimited(given: _Input, format: str, options: ReadOptions, lines: list[str]) -> Delimited:
    content = given.content
    if not given.is_original:
        content = buffered(bounded_lines(chunks_of(content)))
    separator = options.separator or ("\t" if options.format == "tsv" else None)
    options = options._replace(format=format, separator=separator)
    return Delimited(seekable(content, given.opened), given.start, options, lines)


def _json_values(given: _Input, options: ReadOptions, notes: Notes) -> Iterator[tuple[int, Any]]:
    text = text_chunks(given.content, options.encoding)
    values = json_values.values(text, options.table, notes, options.needs_text)
    is_identified = options.format or format_of(given.path) or _is_json(given.start)
    if not is_identified and is_text(given.start):
        return _with_format_advice(values)
    return values


def _path_on_disk(given: _Input) -> str:
    """Return the path of a file that has the content, which may be a temporary copy."""
    if given.is_original and given.path != "-":
        return given.path
    return temporary_copy(given.content, given.opened).name


def _columnar_rows(
    given: _Input, format: str, options: ReadOptions, notes: Notes
) -> Iterator[tuple[int, Any]]:
    if given.path != "-":
        parquet_folders.note_partition(given.path, notes)
    return columnar.rows(seekable(given.content, given.opened), format, options, notes)


def _unpacked(
    file: io.BufferedReader, path: str, member: str | None, opened: ExitStack
) -> tuple[io.BufferedReader, str]:
    """Return the content of a file that may be compressed or zipped, and the content's name."""
    file = file if file.seekable() else buffered(chunks_of(file))
    if file.peek(START).startswith(archives.MAGIC) and format_of(path) != "xlsx":
        file = seekable(file, opened)
        if found := archives.extracted(file, member, opened):
            return found
    if member is not None:
        raise InputError(
            f"{option('member')} requires a zip archive. To select a sheet or table, use "
            f"{option('table')}"
        )
    return decompressed(file, path), path


def read_database(path: str, options: ReadOptions) -> Source:
    """Read an SQLite database that the application may have open."""
    check_options("sqlite", options)
    values = sqlite.rows(path, options.table)
    return Source(_until_damage(values), "row", {}, [], "sqlite")


def read_folder(parts: list[parquet_folders.Part], options: ReadOptions) -> Source:
    """Read the Parquet files of a directory."""
    check_options("parquet", options)
    lines: list[str] = []
    values = parquet_folders.rows(parts, options, Notes(lines))
    return Source(_until_damage(values), "row", {}, lines, "parquet")


def _until_damage(values: Iterator[tuple[int, Any]]) -> Iterator[tuple[int, Any]]:
    """Yield a CorruptInputError as the last value, so that the documents before it are stored."""
    number = 0
    try:
        for number, value in values:
            yield number, value
    except CorruptInputError as error:
        yield number + 1, error


def _with_format_advice(values: Iterator[tuple[int, Any]]) -> Iterator[tuple[int, Any]]:
    """Explain the first error of a text that is read as JSON because it fits no other format."""
    for line, value in islice(values, 1):
        if not isinstance(value, dict):
            error = value if isinstance(value, InputError) else InputError("not a JSON object")
            value = type(error)(
                f"{error}. If the file is not JSON, specify its format, such as "
                f"{option('format', 'csv')} with {option('separator', ' ')}"
            )
        yield line, value
    yield from values


def _is_json(start: bytes) -> bool:
    return start.lstrip(b"\xef\xbb\xbf \t\r\n").startswith((b"{", b"["))


def _implies_table(start: bytes, options: ReadOptions) -> bool:
    """Return whether a file of no recognizable format is delimited text."""
    if options.separator or export_separator(start, options):
        return True
    has_layout = options.header or options.header_row or options.quote is not None
    return bool(has_layout) and not _is_json(start)


def _chosen_format(start: bytes, path: str, options: ReadOptions) -> str:
    """Return the format that the options specify or imply, or else the detected one."""
    format = options.format or _format(start, path, options.encoding)
    if format in _CONTAINERS and not start:
        raise InputError(f"the {format} file is empty")
    if format == "json" and not options.format and _implies_table(start, options):
        return "csv"
    return format


def _format(start: bytes, path: str, encoding: str | None) -> str:
    """Detect the format from the magic bytes, then from the extension, then from the content."""
    if format := _format_by_magic(start, path):
        return format
    named = format_of(path)
    if named in _CONTAINERS and any(magic.startswith(start) for magic in (*_MAGIC, _ZIP)):
        raise InputError(f"the {named} file is truncated: it has {counted(len(start), 'bytes')}")
    if named in _NAMED:
        return named
    return _format_by_content(start, named, encoding)


def _format_by_magic(start: bytes, path: str) -> str | None:
    for magic, format in _MAGIC.items():
        if start.startswith(magic) and (format_of(path) == format or not is_text(start)):
            return format
    if start.startswith(_ZIP):
        if b"xl/" in start or b"[Content_Types].xml" in start or path.lower().endswith("xlsx"):
            return "xlsx"
        raise InputError(f"nested zip archives are not supported. {archives.EXTRACT}")
    if is_xls(start, extension_of(path)):
        return "xlsx"
    return None


def _format_by_content(start: bytes, named: str | None, encoding: str | None) -> str:
    """Guess the format of a file without magic bytes. `named` is that of its extension."""
    if msgpack_values.is_msgpack(start) or (named == "msgpack" and start[:1] not in (b"{", b"[")):
        return "msgpack"
    if len(start) > 4 and start[3] == 0 and start[2] == 0 and 0 < start[4] < 0x14:
        return "bson"
    if named == "json":
        return "json"
    text = start.decode(encoding or "utf-8", "replace")
    text = text.lstrip("\ufeff \t\r\n").replace("\r", "\n")
    if text.startswith("---") or text.startswith("- "):
        return "yaml"
    if text[:1] not in ("", "{", "[") and separates(text):
        return "csv"
    return "json"


def _reject_unsupported(start: bytes, guessed: bool) -> None:
    """Raise InputError if `start`, the first bytes, belong to an unsupported file type.

    HTML is rejected only if `guessed`: the user specified neither format nor encoding.
    """
    for magic, what in _UNSUPPORTED.items():
        if start.startswith(magic):
            raise InputError(f"cannot import {what}")
    if start.startswith(_TAR, 257):
        raise InputError("tar archives are not supported. Extract the file first")
    if guessed and start.lstrip(b"\xef\xbb\xbf \t\r\n").lower().startswith(_HTML):
        raise InputError(
            "cannot import a web page (HTML). Download the data file again, or open the page in a "
            "spreadsheet program and save it as CSV"
        )
