"""Locates and validates the files of a full-text index.

The directory `search/<collection number>-<token>` in the data directory holds tantivy's files and
STATE, which records the indexed fields, the last indexed sequence and the checksums of the files.
STATE is written after the files, so it is never ahead of them, and applying changes again is
harmless. An invalid index is rebuilt without loss of data.
"""

import json
import os
import secrets
import shutil
import stat
import unicodedata
import zlib
from pathlib import Path
from typing import Any

from velocity._core.interrupts import reraise_interrupt
from velocity.py.platform.files import path_of
from velocity.py.runtime.files import inherit_permissions, retry_interrupted, sync_file

FORMAT = 2  # an index in another format (such as another tokenizer) is rebuilt
STATE = "STATE"
SEGMENT_LIST = "meta.json"  # the list of segments; all other index files are immutable

Sums = dict[str, tuple[int, int]]  # by file name: size and CRC-32


class IndexFiles:
    """The index directory of one collection. `sums` caches the checksums of its files.

    It is accessed through a descriptor of the data directory, whose path may since refer to another
    database. tantivy requires a path, however. So each open gives the directory a new, unique name:
    a write by tantivy then either reaches it or fails.
    """

    def __init__(self, data_dir: str, number: int) -> None:
        """`data_dir` must currently refer to the data directory."""
        self._data_dir = os.open(data_dir, os.O_RDONLY | os.O_DIRECTORY)
        self._number = number
        self._name = self._new_name()
        self.sums: Sums = {}

    def __del__(self) -> None:
        if hasattr(self, "_data_dir"):
            os.close(self._data_dir)

    def _new_name(self) -> str:
        return f"{self._number}-{secrets.token_hex(8)}"

    @property
    def _all(self) -> Path:
        return Path(path_of(self._data_dir), "search")

    @property
    def path(self) -> Path:
        return self._all / self._name

    def adopt(self) -> None:
        """Rename the collection's existing directory, if any, to a new unique name."""
        for entry in directories_of(self._all, self._number):
            self._name = self._new_name()
            retry_interrupted(entry.rename, self.path)
            return

    def load(self, fields: list[str]) -> int | None:
        """Return the last indexed sequence, or None if the index must be rebuilt.

        That is the case if it is missing, corrupt or has other fields, or if a killed process of
        another user has left tantivy's hidden files inaccessible.
        """
        try:
            self.adopt()
            sequence, self.sums = checked_state(self.path, fields)
        except (OSError, ValueError) as error:
            reraise_interrupt(error)
            return None
        usable = all(os.access(each, os.R_OK | os.W_OK) for each in self.path.glob(".*"))
        return sequence if usable else None

    def store(self, fields: list[str], sequence: int) -> None:
        """Write STATE for the current files."""
        names = [
            entry.name
            for entry in retry_interrupted(os.scandir, self.path)
            if not entry.name.startswith((".", STATE)) and entry.is_file()
        ]
        sums = {}
        for name in names:
            known = self.sums.get(name) if name != SEGMENT_LIST else None
            try:
                sums[name] = known or _checksum(self.path / name)
            except FileNotFoundError:
                continue  # removed by a concurrent segment merge
        self.sums = sums
        state = {"format": FORMAT, "fields": fields, "sequence": sequence, "files": sums}
        temporary = self.path / f"{STATE}.tmp"
        with open(temporary, "w", encoding="utf-8") as file:
            json.dump(state, file)
            file.flush()
            sync_file(file.fileno(), temporary)
        retry_interrupted(os.replace, temporary, self.path / STATE)
        self._inherit_permissions()

    def invalidate(self) -> None:
        """Make the next open ignore the files."""
        retry_interrupted((self.path / STATE).unlink, missing_ok=True)

    def clear(self) -> None:
        """Replace the directory with an empty one."""
        self.remove()
        self._name = self._new_name()
        retry_interrupted(self.path.mkdir, parents=True)
        self._inherit_permissions()
        self.sums = {}

    def _inherit_permissions(self) -> None:
        """Give the files the data directory's owner, group and mode, like the database's."""
        directory = os.fstat(self._data_dir)
        is_own = os.geteuid() == directory.st_uid and not directory.st_mode & stat.S_IWGRP
        if is_own and directory.st_mode & (stat.S_IRWXG | stat.S_IRWXO):
            return  # the umask applies
        for each in (self._all, self.path, *self.path.iterdir()):
            try:
                file = os.open(each, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
            except OSError as error:  # a link, or removed by a concurrent segment merge
                reraise_interrupt(error)
                continue
            try:
                inherit_permissions(file, directory)
            finally:
                os.close(file)

    def remove(self) -> None:
        for entry in directories_of(self._all, self._number):
            shutil.rmtree(entry, ignore_errors=True)

    def remove_others(self, alive: set[int]) -> None:
        """Remove the directories of dropped collections."""
        for entry in _entries(self._all):
            if (number := _number_of(entry)) is not None and number not in alive:
                shutil.rmtree(entry, ignore_errors=True)


def indexed_collections(data_dir: str) -> set[int]:
    """Return the numbers of the collections that have an index directory."""
    numbers = map(_number_of, _entries(Path(data_dir, "search")))
    return {number for number in numbers if number is not None}


def checked_state(path: Path, fields: list[str]) -> tuple[int, Sums]:
    """Validate an index against STATE, and return its last indexed sequence and checksums.

    Raises ValueError or OSError if the files are corrupt, missing or have other fields.
    """
    try:
        state = json.loads((path / STATE).read_text(encoding="utf-8"))
        definition, sequence = (state["format"], state["fields"]), state["sequence"]
        sums = {name: (size, sum) for name, (size, sum) in state["files"].items()}
    except KeyError, TypeError, AttributeError, RecursionError:
        raise ValueError("the STATE file is malformed") from None
    if definition != (FORMAT, fields) or not isinstance(sequence, int):
        raise ValueError("the index has different fields or a different format version")
    if not (path / SEGMENT_LIST).exists():
        raise ValueError("the list of segments is missing")
    for name, expected in sums.items():
        # A missing file was merged into another. If it is still needed, opening the index fails.
        if name != SEGMENT_LIST and (path / name).exists() and _checksum(path / name) != expected:
            raise ValueError(f"{name} is corrupt")
    return sequence, sums


def _entries(directory: Path) -> list[Path]:
    return list(directory.iterdir()) if directory.is_dir() else []


def directories_of(all: Path, number: int) -> list[Path]:
    """Return the index directories of a collection, if any."""
    return [entry for entry in _entries(all) if _number_of(entry) == number]


def _number_of(entry: Path) -> int | None:
    """Return the number of the collection that an index directory belongs to."""
    number = entry.name.partition("-")[0]
    return int(number) if number.isdecimal() else None


def _checksum(path: Path) -> tuple[int, int]:
    """Return the size and CRC-32 of a file."""
    size = sum = 0
    with open(path, "rb") as file:
        while chunk := file.read(1 << 20):
            size += len(chunk)
            sum = zlib.crc32(chunk, sum)
    return size, sum


def field_texts(value: Any) -> list[str]:
    """Return the strings in a field's value, which may be a string or a list.

    They are normalized to NFC, because a combining accent would end a token.
    """
    texts = value if isinstance(value, list) else [value]
    return [unicodedata.normalize("NFC", text) for text in texts if isinstance(text, str)]
