"""Reads a directory of Parquet files, as Spark, Hive, DuckDB, pandas and polars write it.

A subdirectory named `year=2024` gives the rows below it the field `year`.
"""

import os
import re
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple
from urllib.parse import unquote

from velocity.py.tools.formats.arrow import reader as columnar
from velocity.py.tools.formats.errors import InputError, PathError
from velocity.py.tools.formats.notes import Notes
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.streams import open_stream

_NULL = "__HIVE_DEFAULT_PARTITION__"
_INTEGER = re.compile(r"0|-?[1-9][0-9]{0,17}")
# These directories also contain files with deleted and replaced rows.
_VERSIONED = {"_delta_log": "Delta Lake", ".hoodie": "Hudi", "metadata": "Iceberg"}


class Part(NamedTuple):
    path: str
    folders: tuple[str, ...]  # between the directory and the file

    def keys(self) -> dict[str, str | None]:
        pairs = (folder.split("=", 1) for folder in self.folders if "=" in folder)
        return {_unquoted(key): None if text == _NULL else _unquoted(text) for key, text in pairs}


def parts_of(directory: str) -> list[Part]:
    """Return the data files in name order. Raises InputError unless all are Parquet files."""
    try:
        parts = list(_walk(directory, (), ()))
    except OSError as error:
        raise PathError(f"{error.filename}: {error.strerror}") from None
    if not parts:
        raise PathError(f"{directory}: the directory has no Parquet files")
    return parts


def _walk(directory: str, folders: tuple[str, ...], above: tuple[str, ...]) -> Iterator[Part]:
    if (real := os.path.realpath(directory)) in above:
        raise PathError(f"{directory}: the symbolic link leads to a directory that contains it")
    names = sorted(os.listdir(directory), key=_natural)
    for name, kind in _VERSIONED.items():
        if name in names and os.path.isdir(os.path.join(directory, name)):
            raise PathError(
                f"{directory}: cannot import a versioned table ({kind}), whose files include "
                "deleted rows. Export it as plain Parquet first"
            )
    for name in names:
        path = os.path.join(directory, name)
        if name[0] == "." or (name[0] == "_" and "=" not in name) or name.endswith("$folder$"):
            continue  # such as _SUCCESS, _metadata and checksums
        if os.path.isdir(path):
            yield from _walk(path, (*folders, name), (*above, real))
        elif _is_parquet(path):
            yield Part(path, folders)
        else:
            raise InputError(
                f"{path} is not a Parquet file. Only a directory of Parquet files, partitioned or "
                "not, can be imported as a whole. Import other files one at a time"
            )


def _natural(name: str) -> list[Any]:
    """Sort part-2 before part-10."""
    pieces = re.split("([0-9]+)", name)
    return [(int(piece), piece) if at % 2 else piece for at, piece in enumerate(pieces)]


def _is_parquet(path: str) -> bool:
    if not os.path.isfile(path):
        return False
    with open(path, "rb") as file:
        return file.read(4) == b"PAR1"


def _unquoted(text: str) -> str:
    try:
        return unquote(text, errors="strict")
    except UnicodeDecodeError:
        return text


def rows(parts: list[Part], options: ReadOptions, notes: Notes) -> Iterator[tuple[int, Any]]:
    """Yield the rows of all files, numbered consecutively. Raises CorruptInputError."""
    texts: dict[str, set[str | None]] = {}
    for part in parts:
        for key, text in part.keys().items():
            texts.setdefault(key, set()).add(text)
        if other := next((folder for folder in part.folders if "=" not in folder), None):
            notes.add(
                f"names of subdirectories, such as {other!r}, are imported only if they have the "
                "form key=value",
                "folders",
            )
    types = {key: _type([each for each in texts[key] if each is not None]) for key in texts}
    return enumerate((each for part in parts for each in _rows(part, types, options, notes)), 1)


def _type(texts: list[str]) -> Callable[[str], Any]:
    """Return the converter for the values of a key: one that can reproduce each of them."""
    if all(map(_INTEGER.fullmatch, texts)):
        return int
    if all(text.lower() in ("true", "false") for text in texts):
        return lambda text: text.lower() == "true"
    is_decimal = all(re.fullmatch(r"-?[0-9]+\.[0-9]+", text) for text in texts)
    return float if is_decimal and all(repr(float(text)) == text for text in texts) else str


def _rows(
    part: Part, types: dict[str, Callable[[str], Any]], options: ReadOptions, notes: Notes
) -> Iterator[Any]:
    texts = part.keys()
    keys = {key: None if text is None else types[key](text) for key, text in texts.items()}
    with open_stream(part.path, "rb") as file:
        try:
            for _, document in columnar.rows(file, "parquet", options, notes):
                if isinstance(document, InputError):
                    yield InputError(f"{document} in {part.path}")
                    continue
                for key in keys.keys() & document.keys():
                    if document[key] != keys[key] and str(document[key]) != texts[key]:
                        notes.add(
                            f"column {key!r} differs from the directory's name in {part.path}. "
                            "The column is imported",
                            ("differs", key),
                        )
                yield {**keys, **document}
        except InputError as error:
            raise type(error)(f"{part.path}: {error}") from None


def note_partition(path: str, notes: Notes) -> None:
    """Report that `path` is inside a partition, whose key is then not imported."""
    folder = os.path.basename(os.path.dirname(os.path.abspath(path)))
    if "=" in folder:
        notes.add(
            f"the partition key in {folder!r} is not imported. To get it as a field, import the "
            "directory that contains all partitions"
        )
