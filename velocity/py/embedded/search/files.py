"""The files of a full-text index: finds them and checks that they are what was stored.

A directory `search/<number of the collection>-<token>` in the data directory holds tantivy's files
and STATE: what the index was made of, up to which sequence it goes, and checksums of the files at
that time. STATE is written after the files it tells of, so it is never ahead of them. To apply
changes again does no harm. An index that does not hold is made anew: nothing is lost with it.
"""

from __future__ import annotations

import fcntl
import json
import os
import secrets
import shutil
import sys
import unicodedata
import zlib
from contextlib import suppress
from pathlib import Path
from typing import Any

from velocity.py.runtime.files import retry_interrupted, sync_file
from velocity.py.runtime.interrupts import reraise_interrupt

FORMAT = 2  # another one, as after a change to how words are found: the index is made anew
STATE = "STATE"
LIST = "meta.json"  # the list of segments; the index's other files never change

Sums = dict[str, tuple[int, int]]  # by name: size and CRC-32


class IndexFiles:
    """One collection's directory; `sums` are those of files known already.

    It is reached through the open data directory, whose path may lead to another database by now.
    tantivy wants a path all the same. So each opening gives the directory a new name, which no
    other database has: what tantivy writes gets there or fails.
    """

    def __init__(self, data_dir: str, number: int) -> None:
        """data_dir: a path that leads to it now."""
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
        return path_of(self._data_dir) / "search"

    @property
    def path(self) -> Path:
        return self._all / self._name

    def take(self) -> None:
        """Take over what is there of the collection."""
        for entry in directories_of(self._all, self._number):
            self._name = self._new_name()
            retry_interrupted(entry.rename, self.path)
            return

    def load(self, fields: list[str]) -> int | None:
        """The sequence up to which the index goes; None when it is missing, damaged or of other
        fields."""
        try:
            self.take()
            sequence, self.sums = checked_state(self.path, fields)
        except (OSError, ValueError) as error:
            reraise_interrupt(error)
            return None
        return sequence

    def store(self, fields: list[str], sequence: int) -> None:
        """Note what is there now."""
        names = [
            entry.name
            for entry in retry_interrupted(os.scandir, self.path)
            if not entry.name.startswith((".", STATE)) and entry.is_file()
        ]
        sums = {}
        for name in names:
            known = self.sums.get(name) if name != LIST else None
            try:
                sums[name] = known or _sum(self.path / name)
            except FileNotFoundError:
                continue  # merged away meanwhile
        self.sums = sums
        state = {"format": FORMAT, "fields": fields, "sequence": sequence, "files": sums}
        half = self.path / f"{STATE}.tmp"
        with open(half, "w", encoding="utf-8") as file:
            json.dump(state, file)
            file.flush()
            sync_file(file.fileno(), half)
        retry_interrupted(os.replace, half, self.path / STATE)
        self._give_to_owner()

    def forget(self) -> None:
        """Have the next opening ignore the files."""
        retry_interrupted((self.path / STATE).unlink, missing_ok=True)

    def clear(self) -> None:
        """Begin with an empty directory."""
        self.remove()
        self._name = self._new_name()
        retry_interrupted(self.path.mkdir, parents=True)
        self._give_to_owner()
        self.sums = {}

    def _give_to_owner(self) -> None:
        """What root makes belongs to the data directory's owner, as the database's own files do."""
        directory = os.fstat(self._data_dir)
        if os.geteuid() == 0 and directory.st_uid:
            for each in (self._all, self.path, *self.path.iterdir()):
                with suppress(FileNotFoundError):  # merged away meanwhile
                    os.chown(each, directory.st_uid, directory.st_gid, follow_symlinks=False)

    def remove(self) -> None:
        for entry in directories_of(self._all, self._number):
            shutil.rmtree(entry, ignore_errors=True)

    def remove_others(self, alive: set[int]) -> None:
        """Remove the directories of collections that are gone."""
        for entry in _entries(self._all):
            if (number := _number_of(entry)) is not None and number not in alive:
                shutil.rmtree(entry, ignore_errors=True)


def checked_state(path: Path, fields: list[str]) -> tuple[int, Sums]:
    """What STATE says of an index of these fields: up to which sequence it goes, and its files.
    Raises ValueError or OSError when the files are damaged, missing, or of other fields."""
    try:
        state = json.loads((path / STATE).read_text(encoding="utf-8"))
        made_of, sequence = (state["format"], state["fields"]), state["sequence"]
        sums = {name: (size, sum) for name, (size, sum) in state["files"].items()}
    except (KeyError, TypeError, AttributeError, RecursionError):
        raise ValueError("it does not say what the index is") from None
    if made_of != (FORMAT, fields) or not isinstance(sequence, int):
        raise ValueError("it is of other fields, or another version")
    if not (path / LIST).exists():
        raise ValueError("it has no list of segments")
    for name, wanted in sums.items():
        # One that is gone was merged into another; if it was needed, opening fails.
        if name != LIST and (path / name).exists() and _sum(path / name) != wanted:
            raise ValueError(f"{name} is damaged")
    return sequence, sums


def path_of(fd: int) -> Path:
    """A path that leads to an open directory, wherever it is by now."""
    if sys.platform == "linux":
        return Path(f"/proc/self/fd/{fd}")
    return Path(os.fsdecode(fcntl.fcntl(fd, fcntl.F_GETPATH, bytes(1024)).rstrip(b"\0")))


def _entries(directory: Path) -> list[Path]:
    return list(directory.iterdir()) if directory.is_dir() else []


def directories_of(all: Path, number: int) -> list[Path]:
    """Where the index of a collection is; empty: there is none."""
    return [entry for entry in _entries(all) if _number_of(entry) == number]


def _number_of(entry: Path) -> int | None:
    """The number of the collection whose directory this is."""
    number = entry.name.partition("-")[0]
    return int(number) if number.isdecimal() else None


def _sum(path: Path) -> tuple[int, int]:
    """Size and CRC-32."""
    size = sum = 0
    with open(path, "rb") as file:
        while chunk := file.read(1 << 20):
            size += len(chunk)
            sum = zlib.crc32(chunk, sum)
    return size, sum


def field_texts(value: Any) -> list[str]:
    """The texts of a field's value: a string, or the strings of a list. Accents are one with their
    letters: a word would end before one that stands alone."""
    texts = value if isinstance(value, list) else [value]
    return [unicodedata.normalize("NFC", text) for text in texts if isinstance(text, str)]
