"""restore: creates a database from backups.

The database is built and verified in a subdirectory of the target. Its files are then moved up, the
manifest last. Until the manifest is there the directory is not a database, and another restore
starts from the beginning.
"""

import errno
import json
import os
import shutil
import stat
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from typing import Any

from velocity._core.engine import (
    BackupReader,
    CollectionBase,
    DirectoryLock,
    Engine,
    make_directory,
    skip_collection_numbers,
)
from velocity._core.errors import (
    HANDLES_KEEP_OPEN,
    BackupError,
    CorruptionError,
    DatabaseLockedError,
    StorageError,
)
from velocity._core.plurals import counted
from velocity.py.backup.chains import Link, check_order
from velocity.py.backup.create import (
    Progress,
    collection_ids,
    links_near,
    open_backup,
    reporting_write_errors,
)
from velocity.py.backup.verify import verify
from velocity.py.config.values import path_setting
from velocity.py.platform.cgroup import budget
from velocity.py.runtime.files import (
    inherit_permissions,
    retry_interrupted,
    sync_directory,
    sync_file,
    visible_entries,
)
from velocity.py.runtime.sequence_base import create_sequence_base
from velocity.py.values.clock import fixed_time

WORK = "restore.tmp"  # the subdirectory in which the database is built
STATE = "restore.state"  # exists until the end: the backup's id and the files to move
CACHE = 128 << 20  # bytes
RECOUNT_TIMEOUT = 5.0  # seconds

Path = str | os.PathLike[str]
Chain = list[tuple[str, BackupReader]]  # with their paths, for error messages

_lock: ContextVar[DirectoryLock] = ContextVar("lock")  # set inside `new_directory`


def restore(
    backups: Path | Iterable[Path], data_dir: Path, *, progress: Progress | None = None
) -> int:
    """Create a database from a backup, and verify it.

    A restore that was killed can be run again.

    Args:
        backups: A full backup, or a list of a full backup followed by its incremental backups in
            order.
        data_dir: The new data directory. It must be empty or not exist.
        progress: Called periodically with the number of documents processed so far.

    Returns:
        The number of documents in the restored database.

    Raises:
        BackupError: The backups do not form a chain, or `data_dir` is not empty.
        CorruptionError: A file is corrupt, truncated or not a backup.
        DatabaseLockedError: `data_dir` is in use.
        StorageError: A file cannot be read or written.
    """
    named = [backups] if isinstance(backups, (str, bytes, os.PathLike)) else list(backups)
    paths = [path_setting("backups", path) for path in named]
    target = os.path.abspath(path_setting("data_dir", data_dir))
    if not paths:
        raise BackupError("backups must contain at least one file")
    with ExitStack() as stack:
        chain = [(path, stack.enter_context(open_backup(path))) for path in paths]
        check_order([Link.of(path, reader) for path, reader in chain], links_near(*paths))
        while any(reader.summary["whole"] for _, reader in chain[1:]):
            chain.pop(0)  # a later full backup supersedes it
        with new_directory(target):
            return fill(target, chain, progress)


def fill(target: str, chain: Chain, progress: Progress | None) -> int:
    """Restore a chain of backups and return the number of documents.

    The caller must be inside `new_directory`.
    """
    last = chain[-1][1].summary
    documents: int = last["documents"]

    def build(path: str) -> None:
        nonlocal documents
        with building(chain, path, progress) as (_, restored):
            documents = restored
        create_sequence_base(path)

    install(target, last["id"], build)
    return documents


def install(target: str, id: bytes, build: Callable[[str], None]) -> None:
    """Have `build` create a database in a subdirectory, and move its files into the target.

    `id` identifies the contents, as in `is_done`. The caller must be inside `new_directory`.
    """
    _check_lock(target)
    if not is_done(target, id):
        make_directory(work := os.path.join(target, WORK))
        inherit_permissions(work, retry_interrupted(os.stat, target))  # its files move up
        build(work)
        _check_lock(target)
        _move_up(target, id)
    _remove(target, WORK)
    _remove(target, STATE)


def _check_lock(target: str) -> None:
    if _lock.get().is_lost():
        raise StorageError(errno.ESTALE, f"{target}: another process has taken over the directory")


def is_unfinished(target: str) -> bool:
    """Whether `install` is running in a directory, or was killed before the database was there."""
    work, manifest = os.path.join(target, WORK), os.path.join(target, "MANIFEST")
    return os.path.exists(work) and not os.path.exists(manifest)


@contextmanager
def new_directory(target: str) -> Iterator[None]:
    """Create and lock the target, so that no database can be opened in it.

    A failure restores its previous contents.
    """
    existed = os.path.isdir(target)
    make_directory(target)
    try:
        with closing(DirectoryLock(target)) as lock:
            if not lock.acquire():
                existed = True  # the other process needs it
                raise DatabaseLockedError(
                    f"{target} is in use, by this or another process. {HANDLES_KEEP_OPEN}"
                )
            token = _lock.set(lock)
            try:
                with reporting_write_errors(target):
                    yield
            except BaseException:
                if not lock.is_lost():
                    _remove(target, WORK)
                raise
            finally:
                _lock.reset(token)
    except BaseException:
        if not existed and not retry_interrupted(os.listdir, target):
            retry_interrupted(os.rmdir, target)
        raise


def _remove(directory: str, name: str) -> None:
    """Remove a file or directory tree if it exists."""
    path = os.path.join(directory, name)
    with suppress(FileNotFoundError):
        is_directory = stat.S_ISDIR(retry_interrupted(os.lstat, path).st_mode)
        retry_interrupted(shutil.rmtree if is_directory else os.unlink, path)


def is_done(target: str, id: bytes) -> bool:
    """Whether a restore of the same backup was killed after all files were in place.

    Otherwise remove what a killed restore has left. Raises BackupError if the directory contains
    anything else.
    """
    existing = visible_entries(target) - {WORK, STATE, f"{STATE}.tmp"}
    state: dict[str, Any] = {"id": "", "files": []}
    with suppress(FileNotFoundError), open(os.path.join(target, STATE), encoding="utf-8") as file:
        state = json.load(file)
    if "MANIFEST" in existing and state["id"] == id.hex():
        return True
    if "MANIFEST" in existing or existing - set(state["files"]):
        raise BackupError(f"{target} is not empty. Specify an empty or new directory")
    for name in (*existing, WORK, STATE):
        _remove(target, name)
    return False


def create_collections(
    engine: Engine, listed: Iterable[tuple[int, str, int, bytes]], keep_numbers: bool = False
) -> dict[int, CollectionBase]:
    """Create collections of a backup. Return them by their numbers in it, for `load`."""
    collections = {}
    for number, name, level, metadata in sorted(listed) if keep_numbers else listed:
        if keep_numbers:
            skip_collection_numbers(engine, number)
        engine.create_collection(name, level, metadata)
        collections[number] = CollectionBase(engine, name)
    return collections


@contextmanager
def building(
    chain: Chain,
    path: str,
    progress: Progress | None = None,
    replica: bool = False,
    levels: Mapping[str, int] = {},
) -> Iterator[tuple[Engine, int]]:
    """Build a database in `path`, yield its engine and its number of documents, and verify it.

    A `replica` keeps the numbers of the collections, by which Raft entries name them, and the
    documents that have expired by this machine's clock, which later entries may still change.
    `levels` replace the consistency levels of the collections with these names.
    """
    make_directory(path)
    last = chain[-1][1]
    engine = Engine(path, bounded=True, cache_size=budget(CACHE, 8), deterministic=replica)
    with closing(engine), fixed_time(1) if replica else nullcontext():
        listed = [
            (number, name, levels.get(name, level), metadata)
            for number, name, level, metadata in last.collections()
        ]
        collections = create_collections(engine, listed, keep_numbers=replica)
        _load([reader for _, reader in chain], engine, collections, progress)
        expected = last.summary["documents"]
        documents, expired = _counts(engine, expected)
        yield engine, documents
    check_restored(path, chain[-1][0], documents + expired, expected)


def check_restored(path: str, source: str, found: int, expected: int) -> None:
    """Raise CorruptionError unless a closed database is intact, and has the expected documents."""
    report = verify(path)
    if report.errors or found < expected:
        raise CorruptionError(
            f"{source}: the restored database failed verification: "
            + (report.errors or [f"expected {counted(expected, 'documents')}, found {found}"])[0]
        )


def _counts(engine: Engine, expected: int) -> tuple[int, int]:
    """Return the numbers of stored and of expired documents.

    The engine counts a document as expired only after removing it, so the sum can briefly be too
    low. It is read again until it reaches `expected`, for at most RECOUNT_TIMEOUT.
    """
    deadline = time.monotonic() + RECOUNT_TIMEOUT
    while True:
        counters = engine.stats()
        documents, expired = counters["documents"], counters["expired"]
        if documents + expired >= expected or time.monotonic() >= deadline:
            return documents, expired
        time.sleep(0.001)


def _load(
    readers: list[BackupReader],
    engine: Engine,
    collections: dict[int, CollectionBase],
    progress: Progress | None,
) -> None:
    """Apply the backups in order. `collections` is keyed by the ids in the last backup."""
    steps = []
    for reader in reversed(readers):
        # A collection that one backup lacks is written in full by the next one that has it.
        present = set(collection_ids(reader))
        collections = {number: to for number, to in collections.items() if number in present}
        steps.append((reader, collections))
        # The latest field names apply: an earlier backup can hold names that no document used,
        # whose numbers went to other names after a crash.
        if reader is not readers[0]:
            reader.load_names(collections)
    done = 0
    for reader, targets in reversed(steps):
        reader.load(engine, targets, _offset_progress(done, progress))
        done += reader.summary["records"]


def _offset_progress(done: int, progress: Progress | None) -> Progress | None:
    """Return a progress callback that adds `done` to each count."""
    return progress and (lambda count: progress(done + count))


def _move_up(target: str, id: bytes) -> None:
    """Move the database files into the target directory, the manifest last."""
    work, state = os.path.join(target, WORK), os.path.join(target, STATE)
    names = sorted(retry_interrupted(os.listdir, work), key=lambda name: name == "MANIFEST")
    with open(f"{state}.tmp", "w", encoding="utf-8") as file:
        json.dump({"id": id.hex(), "files": names}, file)
        file.flush()
        sync_file(file.fileno(), file.name)
    retry_interrupted(os.replace, f"{state}.tmp", state)
    sync_directory(target)
    for name in names:
        if name == "MANIFEST":
            sync_directory(target)
        retry_interrupted(os.rename, os.path.join(work, name), os.path.join(target, name))
    sync_directory(target)
