"""Stores an export at its path, without losing the other tables or sheets of an existing file."""

import io
import os
import shutil
import sqlite3
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import IO

from velocity._core.errors import StorageError
from velocity.py.backup.create import MAGIC, is_database_file
from velocity.py.platform.temporary import temporary_directory
from velocity.py.runtime.files import retry_interrupted, sync_file
from velocity.py.runtime.sqlite_files import is_database
from velocity.py.tools.formats.compressions import (
    compressed,
    decompressed,
    has_compression_extension,
)
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.excel.workbooks import Workbook, reporting_corruption
from velocity.py.tools.formats.excel.writer import titles
from velocity.py.tools.formats.selection import Selection
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.sqlite import staged
from velocity.py.tools.formats.sqlite_tables import replace_tables
from velocity.py.tools.formats.streams import open_stream, seekable

# The formats with several tables: their first bytes, and a description.
_CONTAINERS = {
    "sqlite": (b"SQLite format 3\0", "an SQLite database"),
    "xlsx": (b"PK\x03\x04", "an Excel workbook"),
}
_REMEDY = "Export to another file, or remove this one first"


def check_replaceable(path: str, format: str, selections: Sequence[Selection]) -> None:
    """Raise InputError if the export could destroy data other than the exported tables."""
    if is_database_file(path):
        raise InputError(f"{path}: this name is reserved in a data directory. Choose another name")
    if not _has_content(path):
        return
    try:
        start = _start(path)
    except InputError, OSError:
        if format in _CONTAINERS:
            raise
        return
    if start.startswith(MAGIC):
        raise InputError(f"{path} is a backup. {_REMEDY}")
    for container, (magic, description) in _CONTAINERS.items():
        if format != container and start.startswith(magic):
            raise InputError(
                f"{path} is {description}, which format {format} would overwrite. Use "
                f"{option('format', container)}, or export to another file"
            )
        if format == container and start and not start.startswith(magic):
            raise InputError(f"{path} exists and is not {description}. {_REMEDY}")
    if format == "xlsx":  # openpyxl cannot edit one without losing shapes and formula results
        with _content(path) as content, ExitStack() as opened, reporting_corruption():
            others = set(Workbook(seekable(content, opened)).titles) - set(titles(selections))
        if others:
            listed = ", ".join(map(repr, sorted(others)))
            raise InputError(f"{path} has other sheets, which would be lost: {listed}. {_REMEDY}")


def _start(path: str) -> bytes:
    """Return the first bytes of a file's content."""
    if is_database(path):
        return _CONTAINERS["sqlite"][0]
    with _content(path) as content:
        return content.read(16)


@contextmanager
def replacing(path: str) -> Iterator[IO[bytes]]:
    """Open the output. A regular file is replaced atomically, and only if the export succeeds.

    Standard output, pipes and devices are written directly. The extension selects the compression.
    """
    if _is_stream(path):
        with open_stream(path, "wb") as file, compressed(file, path) as content:
            yield content
        return
    target = os.path.realpath(path)  # preserve a symbolic link
    temporary = f"{target}.{os.urandom(6).hex()}.tmp"  # process ids repeat in containers
    try:
        with open_stream(temporary, "xb", named=path) as file:
            if os.path.exists(target):
                retry_interrupted(shutil.copymode, target, temporary)
            with compressed(file, path) as content:
                yield content
            file.flush()
            sync_file(file.fileno(), path)
        retry_interrupted(os.replace, temporary, target)
    except BaseException:
        with suppress(OSError):
            os.unlink(temporary)
        raise


def write_sqlite(path: str, selections: Sequence[Selection]) -> list[str]:
    """Create or replace a table for each selection. Return warnings about the rest of the file.

    The tables are staged first, so the database is not locked while the documents are read.
    """
    access = _through_copy if _is_stream(path) or has_compression_extension(path) else _in_place
    with staged(selections) as source, access(path) as database:
        try:
            return replace_tables(source, database)
        except sqlite3.OperationalError as error:  # such as a lock or a full disk
            raise StorageError(f"{path}: {error}. No table was changed") from None
        except sqlite3.Error as error:
            raise InputError(f"{path}: {error}") from None


@contextmanager
def _in_place(path: str) -> Iterator[str]:
    """Yield the file itself. A renamed copy would not match its WAL and its open connections."""
    target = os.path.realpath(path)
    is_new = not os.path.exists(target)
    try:
        if not os.access(target, os.W_OK):  # SQLite's error would omit the reason
            open_stream(target, "ab", named=path).close()
        yield target
    except BaseException:
        with suppress(OSError):
            if is_new and not _has_content(target):
                os.unlink(target)
        raise


@contextmanager
def _through_copy(path: str) -> Iterator[str]:
    """Yield a temporary file with the content of the output, and then write it there."""
    with tempfile.NamedTemporaryFile(dir=temporary_directory()) as copy:
        if _has_content(path):
            with _content(path) as content:
                shutil.copyfileobj(content, copy)
            copy.flush()
        yield copy.name
        with open(copy.name, "rb") as changed, replacing(path) as file:
            shutil.copyfileobj(changed, file)


def _is_stream(path: str) -> bool:
    return path == "-" or (os.path.exists(path) and not os.path.isfile(path))


def _has_content(path: str) -> bool:
    return path != "-" and os.path.isfile(path) and os.path.getsize(path) > 0


@contextmanager
def _content(path: str) -> Iterator[io.BufferedReader]:
    try:
        with open(path, "rb") as file:
            yield decompressed(file, path)
    except InputError as error:
        raise InputError(f"{path}: {error}. {_REMEDY}") from None
