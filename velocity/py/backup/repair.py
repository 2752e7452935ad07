"""repair: recovers the readable data of a corrupt database into a new one.

The core salvages the data into a backup (salvage.h), which is then restored.
"""

import fcntl
import gc
import os
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from importlib import import_module

from velocity._core.engine import BackupReader, DirectoryLock, salvage
from velocity._core.errors import (
    HANDLES_KEEP_OPEN,
    BackupError,
    ConfigError,
    DatabaseLockedError,
    StorageError,
)
from velocity._core.interrupts import reraise_interrupt
from velocity.py.backup.create import Progress
from velocity.py.backup.restore import Chain, fill, is_done, new_directory
from velocity.py.backup.verify import PARTS
from velocity.py.config.values import path_setting
from velocity.py.records.results import RepairReport

_NODE_REPAIR = "velocity.py.cluster.repair"  # built on this package, and imported on first use


def repair(
    damaged: str | os.PathLike[str],
    data_dir: str | os.PathLike[str],
    *,
    progress: Progress | None = None,
) -> RepairReport:
    """Recover the readable data of a corrupt database into a new one.

    If the latest version of a document is corrupt, an earlier version may be recovered. A deleted
    document may reappear if the record of its deletion is lost. The directory of a cluster node
    yields a standalone database with its local and replicated collections.

    Args:
        damaged: The corrupt data directory. It is not modified, and must not be in use.
        data_dir: The new data directory, outside `damaged`. It must be empty or not exist.
        progress: Called periodically with the number of documents processed so far. The count
            restarts when reading ends and writing begins.

    Returns:
        The number of recovered documents, and a description of each loss.

    Raises:
        BackupError: `data_dir` is not empty, or is inside `damaged`.
        ConfigError: `damaged` is not a data directory.
        DatabaseLockedError: One of the directories is in use.
        StorageError: A directory cannot be read or written.
    """
    source = os.path.abspath(path_setting("damaged", damaged))
    target = os.path.abspath(path_setting("data_dir", data_dir))
    with _not_in_use(source):
        within = os.path.realpath(source)
        if os.path.commonpath([within, os.path.realpath(target)]) == within:
            raise BackupError(
                f"{target}: cannot repair a database in place. Specify a directory outside {source}"
            )
        return _repaired(source, target, progress)


def _repaired(source: str, target: str, progress: Progress | None) -> RepairReport:
    lost: list[str] = []
    with new_directory(target):
        is_done(target, b"")  # raises if it is not empty
        if sum(os.path.isdir(os.path.join(source, part)) for part in PARTS) > 1:  # one may be lost
            documents = import_module(_NODE_REPAIR).repair_node(source, target, lost, progress)
        else:
            with salvaged(source, target, lost, progress) as chain:
                documents = fill(target, chain, progress)
    return RepairReport(not lost, documents, lost)


@contextmanager
def salvaged(source: str, work: str, lost: list[str], progress: Progress | None) -> Iterator[Chain]:
    """Yield one engine's readable data as a backup in `work`, and append its losses to `lost`."""
    with tempfile.TemporaryFile(dir=work) as file:
        lost += (_described(*each) for each in salvage(source, file.fileno(), work, progress)[1])
        yield [(source, BackupReader(file, source))]


@contextmanager
def _not_in_use(path: str) -> Iterator[None]:
    """Lock the corrupt database so that no other process opens it."""
    gc.collect()  # a handle may be in a reference cycle that the program has dropped
    try:
        directory = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    except FileNotFoundError, NotADirectoryError:
        raise ConfigError(f"{path}: no database found") from None
    except OSError as error:
        reraise_interrupt(error)
        raise StorageError(error.errno, f"{path}: {error.strerror}") from None
    try:
        fcntl.flock(directory, fcntl.LOCK_SH | fcntl.LOCK_NB)
        with closing(DirectoryLock(path)) as lock:
            if owner := lock.owner():  # beyond the reach of flock
                raise DatabaseLockedError(f"{path}: cannot repair: {owner}")
        yield
    except BlockingIOError:
        raise DatabaseLockedError(
            f"{path}: the database is in use. Close it before repairing it. {HANDLES_KEEP_OPEN}"
        ) from None
    finally:
        os.close(directory)


def _described(file: str, begin: int, end: int, collection: str | None, id: str | None) -> str:
    where = f"{file}: bytes {begin} to {end}" if end else file
    return where if id is None else f"{collection}: {id!r} ({where})"
