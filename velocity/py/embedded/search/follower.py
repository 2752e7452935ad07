"""Access to the owner's full-text index from a read-only process.

tantivy writes locks and new segments to its directory. A read-only process therefore has a private
directory, in memory or among the temporary files, with links to the owner's files. Those files are
immutable, and one that the owner removes stays readable while it is in use.
"""

import fcntl
import os
import shutil
import tempfile
import weakref
from pathlib import Path
from typing import Any

from velocity._core.engine import follow_catch_up
from velocity._core.errors import UnavailableError
from velocity._core.interrupts import reraise_interrupt
from velocity.py.api.writes.attempts import Attempts
from velocity.py.embedded.search.files import SEGMENT_LIST, checked_state, directories_of
from velocity.py.platform.files import path_of
from velocity.py.platform.temporary import MEMORY, temporary_directory

PREFIX = "velocity-search-"
CATCH_UP_TIMEOUT = 5.0  # seconds to wait for the owner's latest writes


class LinkedFiles:
    """A private view of the owner's index of one collection."""

    def __init__(self, engine: Any, number: int) -> None:
        self._engine, self._number = engine, number
        self.path = Path()

    def load(self, fields: list[str]) -> int | None:
        """Return the last indexed sequence, or None if there is no usable index."""
        try:
            for found in directories_of(Path(self._engine.directory) / "search", self._number):
                opened = os.open(found, os.O_RDONLY | os.O_DIRECTORY)
                weakref.finalize(self, os.close, opened)
                theirs = Path(path_of(opened))
                sequence, _ = checked_state(theirs, fields)
                self._link(theirs)
                # The index may be ahead of this process.
                follow_catch_up(self._engine, CATCH_UP_TIMEOUT)
                return sequence
        except (OSError, ValueError, UnavailableError) as error:
            reraise_interrupt(error)
        return None

    def _link(self, theirs: Path) -> None:
        """Create the private directory. The list of segments is copied, because it changes."""
        self.path = private_directory(self)
        shutil.copyfile(theirs / SEGMENT_LIST, self.path / SEGMENT_LIST)
        for name in os.listdir(theirs):
            if name != SEGMENT_LIST and not name.startswith("."):
                (self.path / name).symlink_to(theirs / name)


def private_directory(user: object) -> Path:
    """Create a directory that is removed with `user`, or after a crash by a later call."""
    for parent in (MEMORY, temporary_directory()):
        try:
            remove_abandoned(parent)
            attempts = Attempts("search", cause="removals of its temporary directory")
            while attempts.begin():
                path = tempfile.mkdtemp(prefix=PREFIX, dir=parent)
                lock = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
                fcntl.flock(lock, fcntl.LOCK_EX)
                if os.path.exists(path):  # it was not removed as abandoned before it was locked
                    weakref.finalize(user, _remove, path, lock, os.getpid())
                    return Path(path)
                os.close(lock)
        except OSError as error:
            failure = error
    raise failure


def _remove(path: str, lock: int, pid: int) -> None:
    if pid == os.getpid():  # a forked child does not own it
        shutil.rmtree(path, ignore_errors=True)
    os.close(lock)


def remove_abandoned(parent: str) -> None:
    """Remove this user's directories that killed processes have left, which are unlocked."""
    for entry in os.scandir(parent):
        if not entry.name.startswith(PREFIX) or entry.is_symlink():
            continue
        try:
            if entry.stat(follow_symlinks=False).st_uid != os.geteuid():
                continue
            lock = os.open(entry.path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        except OSError:
            continue  # already removed
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            shutil.rmtree(entry.path, ignore_errors=True)
        except OSError:
            pass  # in use
        finally:
            os.close(lock)
