"""Full and incremental backups of a database to one file.

The core writes and reads the stream (docs/internals/formats.md). This module creates the file
atomically.
"""

import fcntl
import os
import re
import shutil
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import IO, Any

from velocity._core.engine import BackupReader, Engine, locks_are_trusted, write_backup
from velocity._core.errors import BackupError, CorruptionError, StorageError, UnavailableError
from velocity._core.interrupts import reraise_interrupt
from velocity.py.backup.chains import Link, chain_of, missing_base
from velocity.py.config.values import path_setting
from velocity.py.runtime.files import make_private, retry_interrupted, sync_directory, sync_file

ATTEMPTS_MAX = 5  # a backup restarts when writers outpace it
MAGIC = b"VELBACK1"  # the start of every backup
DATABASE_FILE = re.compile(
    r"(HOTSET|LOCK|MANIFEST|RESERVE|RUNS|SESSIONS|SHARED|WATCHES)(\.tmp)?|.*\.(seg|run)"
)

Summary = dict[str, Any]  # the header and totals of a backup
Progress = Callable[[int], object]  # called with the number of documents so far


@dataclass(frozen=True)
class BackupReport:
    """The result of `VelocityDB.backup`.

    Attributes:
        documents: The number of documents in the database.
        changes: The number of documents and deletions in the file.
        full: `True` for a full backup, `False` for an incremental one.
        size: The size of the file in bytes.
    """

    documents: int
    changes: int
    full: bool
    size: int


def backup(
    engine: Engine,
    file: str | os.PathLike[str],
    since: str | os.PathLike[str] | None = None,
    progress: Progress | None = None,
) -> BackupReport:
    """Implement VelocityDB.backup."""

    def write(out: IO[bytes], path: str, before: Summary | None) -> Summary | None:
        return write_backup(engine, out.fileno(), path, before, progress)

    return make_backup(file, since, write)


def make_backup(
    file: str | os.PathLike[str],
    since: str | os.PathLike[str] | None,
    write: Callable[[IO[bytes], str, Summary | None], Summary | None],
) -> BackupReport:
    """Write a backup to a temporary file, and rename it once it is complete and durable.

    `write` receives the open file, its path and the summary of the base backup. It returns None if
    the backup must be restarted.
    """
    path = path_setting("file", file)
    base = None if since is None else path_setting("since", since)
    before = None if base is None else _checked_summary(base)
    with new_file(path) as out:
        if _has_other_data(path):
            raise BackupError(f"{path} exists and is not a backup. Remove it, or use another name")
        if base is not None:
            _check_chain(path, base)
        for _ in range(ATTEMPTS_MAX):
            try:
                summary = write(out, path, before)
            except BackupError as error:  # the engine has the base backup's header, not its path
                if since is None:
                    raise
                raise BackupError(f"{os.fsdecode(since)}: {error}") from None
            if summary is not None:
                size = os.fstat(out.fileno()).st_size
                return BackupReport(
                    summary["documents"], summary["records"], summary["whole"], size
                )
            out.seek(0)
            os.ftruncate(out.fileno(), 0)
        raise UnavailableError(
            f"{path}: the database changes faster than the backup can be written. Retry when "
            "there are fewer writes, or use a faster disk",
            "not-applied",
        )


@contextmanager
def new_file(path: str) -> Iterator[IO[bytes]]:
    """Yield a file that is synced and replaces `path` at the end of the block.

    A failure leaves the existing file intact. A partial file from a killed process is overwritten.
    """
    target = os.path.realpath(path)  # preserves a symbolic link
    if os.path.isdir(target):
        raise BackupError(f"{path} is a directory. Specify a file")
    if os.path.exists(target) and not os.path.isfile(target):
        raise BackupError(f"{path} is a device, pipe or socket. Specify a regular file")
    if is_database_file(target):
        raise BackupError(f"{path}: this name is reserved in a data directory. Choose another name")
    with reporting_write_errors(path), _open_partial(partial := _partial(target)) as out:
        try:
            fcntl.flock(out, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise BackupError(f"{path} is being written by another process") from None
        try:
            os.ftruncate(out.fileno(), 0)
            make_private(out.fileno(), retry_interrupted(os.stat, os.path.dirname(target)))
            yield out
            sync_file(out.fileno(), partial)
            with suppress(FileNotFoundError):
                retry_interrupted(shutil.copymode, target, partial)
            retry_interrupted(os.replace, partial, target)
        except BaseException as error:
            if isinstance(error, OSError) and not os.path.exists(partial):
                raise BackupError(f"{path}: another process has removed {partial}") from None
            retry_interrupted(os.unlink, partial)
            raise
        sync_directory(os.path.dirname(target))


def _open_partial(path: str) -> IO[bytes]:
    if os.path.islink(path):  # the file that it points to would be emptied
        raise BackupError(f"{path} is a symbolic link. Remove it, or use another name")
    return open(path, "ab", buffering=0, opener=lambda name, flags: os.open(name, flags, 0o600))


def _partial(target: str) -> str:
    """Name the temporary file. Without trusted locks it is unique, and supersedes earlier ones."""
    directory, name = os.path.split(target)
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        if locks_are_trusted(fd):
            return f"{target}.partial"
    finally:
        os.close(fd)
    earlier = re.compile(re.escape(name) + r"\.[0-9a-f]{16}\.partial")
    for each in filter(earlier.fullmatch, retry_interrupted(os.listdir, directory)):
        with suppress(FileNotFoundError):
            retry_interrupted(os.unlink, os.path.join(directory, each))
    return f"{target}.{os.urandom(8).hex()}.partial"


@contextmanager
def reporting_write_errors(path: str) -> Iterator[None]:
    """Raise errors of the operating system as a StorageError that includes the path."""
    try:
        yield
    except OSError as error:
        reraise_interrupt(error)
        if isinstance(error, StorageError):
            raise
        raise StorageError(error.errno, f"cannot write {path}: {error.strerror}") from None


@contextmanager
def open_backup(path: str) -> Iterator[BackupReader]:
    """Open a backup for reading. Raises CorruptionError if it is invalid or corrupt."""
    try:
        file = open(path, "rb")
    except OSError as error:
        reraise_interrupt(error)
        raise StorageError(error.errno, f"cannot read {path}: {error.strerror}") from None
    with file:
        yield BackupReader(file, path)


def _checked_summary(path: str) -> Summary:
    """Return the header and totals of a backup, and the ids of its collections.

    Raises CorruptionError for any corrupt block: a backup based on it could not be restored.
    """
    with open_backup(path) as reader:
        reader.check()
        return {**reader.summary, "collections": collection_ids(reader)}


def collection_ids(reader: BackupReader) -> list[int]:
    """Return the ids that the collections of a backup had in its database."""
    return [number for number, *_ in reader.collections()]


def _has_other_data(path: str) -> bool:
    """Whether the file exists, and is neither empty nor a backup, even a truncated one."""
    if os.path.exists(path) and _belongs_to_sqlite(path):
        return True
    try:
        with open(path, "rb") as file:
            return not MAGIC.startswith(file.read(len(MAGIC)))
    except FileNotFoundError:
        return False


def _belongs_to_sqlite(path: str) -> bool:
    """Whether reading the file could release this process's SQLite locks."""
    try:
        from velocity.py.runtime.sqlite_files import may_be_locked

        return may_be_locked(path)
    except ImportError:  # Python was built without SQLite
        return False


def _check_chain(path: str, base: str) -> None:
    """Check that the chain of `base` is complete, and that writing `path` leaves it so."""
    with open_backup(base) as reader:
        last = Link.of(base, reader)
    chain = chain_of(last, links_near(path, base))
    if {link.id for link in _links([path])} & {link.id for link in chain}:
        raise BackupError(
            f"{path}: an incremental backup cannot overwrite its base backup, or an earlier "
            "one of that chain. Choose another file name"
        )
    if not chain[0].is_full:
        raise BackupError(missing_base(chain))


def links_near(*backups: str) -> Iterator[Link]:
    """Yield the backups that have the directory and the extension of one of these files."""
    return _links(_siblings(*backups))


def _siblings(*backups: str) -> Iterator[str]:
    """Yield the paths in each backup's directory that have its extension and are safe to open."""
    paths = map(os.path.realpath, backups)
    places = {(os.path.dirname(path), os.path.splitext(path)[1]) for path in paths}
    for directory, extension in places:
        with suppress(PermissionError):
            for name in sorted(retry_interrupted(os.listdir, directory)):
                if os.path.splitext(name)[1] == extension:
                    sibling = os.path.join(directory, name)
                    if not is_database_file(sibling) and not _belongs_to_sqlite(sibling):
                        yield sibling


def _links(paths: Iterable[str]) -> Iterator[Link]:
    """Yield a link for each of these files that can be opened as a backup."""
    for path in filter(os.path.isfile, paths):
        with suppress(CorruptionError, StorageError):
            with open_backup(path) as reader:
                link = Link.of(path, reader)
            yield link


def is_database_file(path: str) -> bool:
    """Return whether the path is in a data directory, with a name that the database uses."""
    directory, name = os.path.split(os.path.realpath(path))
    manifest = os.path.join(directory, "MANIFEST")
    return bool(DATABASE_FILE.fullmatch(name)) and os.path.exists(manifest)
