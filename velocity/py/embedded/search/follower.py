"""FollowedFiles: the owner's full-text index, for a process that only reads.

tantivy writes where its files are: locks, and the words of newer documents. So such a process has a
directory of its own in memory, or among the temporary files, with links to the owner's files there.
These never change, and one that the owner removes can be read for as long as it is in use.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import tempfile
import weakref
from pathlib import Path
from typing import Any

from velocity._core.engine import follow_catch_up
from velocity._core.errors import UnavailableError
from velocity.py.embedded.search.files import LIST, checked_state, directories_of, path_of
from velocity.py.runtime.interrupts import reraise_interrupt

MEMORY = "/dev/shm"
PREFIX = "velocity-search-"
PATIENCE = 5.0  # seconds for the owner's last writes to come


class FollowedFiles:
    """One collection's index, as the owner has left it."""

    def __init__(self, engine: Any, number: int) -> None:
        self._engine, self._number = engine, number
        self.path = Path()

    def load(self, fields: list[str]) -> int | None:
        """The sequence up to which the index goes; None when there is none that can be used."""
        try:
            for found in directories_of(Path(self._engine.directory) / "search", self._number):
                opened = os.open(found, os.O_RDONLY | os.O_DIRECTORY)
                weakref.finalize(self, os.close, opened)
                theirs = path_of(opened)
                sequence, _ = checked_state(theirs, fields)
                self._link(theirs)
                follow_catch_up(
                    self._engine, PATIENCE
                )  # the index may be ahead of what was seen here
                return sequence
        except (OSError, ValueError, UnavailableError) as error:
            reraise_interrupt(error)
        return None

    def _link(self, theirs: Path) -> None:
        """Make the directory. The list of segments is a copy, for it changes."""
        self.path = own_directory(self)
        shutil.copyfile(theirs / LIST, self.path / LIST)
        for name in os.listdir(theirs):
            if name != LIST and not name.startswith("."):
                (self.path / name).symlink_to(theirs / name)


def own_directory(user: object) -> Path:
    """A new directory that goes with its user, or else with the next one that is made."""
    for parent in (MEMORY, tempfile.gettempdir()):
        try:
            remove_left(parent)
            while True:
                path = tempfile.mkdtemp(prefix=PREFIX, dir=parent)
                lock = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
                fcntl.flock(lock, fcntl.LOCK_EX)
                if os.path.exists(path):  # nobody took it for one that was left
                    weakref.finalize(user, _remove, path, lock, os.getpid())
                    return Path(path)
                os.close(lock)
        except OSError as error:
            wrong = error
    raise wrong


def _remove(path: str, lock: int, pid: int) -> None:
    if pid == os.getpid():  # a fork has none of it
        shutil.rmtree(path, ignore_errors=True)
    os.close(lock)


def remove_left(parent: str) -> None:
    """Remove the directories of this user's processes that were killed: nobody locks them."""
    for entry in os.scandir(parent):
        if not entry.name.startswith(PREFIX) or entry.is_symlink():
            continue
        try:
            if entry.stat(follow_symlinks=False).st_uid != os.geteuid():
                continue
            lock = os.open(entry.path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        except OSError:
            continue  # it has gone
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            shutil.rmtree(entry.path, ignore_errors=True)
        except OSError:
            pass  # it is in use
        finally:
            os.close(lock)
