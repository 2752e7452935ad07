"""Backup of a node: its local and replicated collections in one file.

Restoring it yields a standalone directory, which can become the first node of a cluster.
"""

import os
import shutil
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from glob import escape as glob_escape
from glob import glob

from velocity._core.engine import Engine
from velocity._core.errors import BackupError
from velocity._core.loggers import logger
from velocity.py.api.database import VelocityDB
from velocity.py.backup.create import BackupReport, backup, open_backup
from velocity.py.backup.restore import create_collections, restore
from velocity.py.cluster.raft.members import is_internal
from velocity.py.cluster.skipped import Skipping
from velocity.py.cluster.state.replica_backend import stage
from velocity.py.cluster.state.reservations import displaced
from velocity.py.config.settings import Config
from velocity.py.config.values import path_setting
from velocity.py.embedded.backend import engine_of
from velocity.py.embedded.copies import COPY_PREFIX
from velocity.py.embedded.follower import refresh
from velocity.py.records.enums import StorageMode
from velocity.py.runtime.files import retry_interrupted

TEMPORARY_PREFIX = ".backup-"  # of the working directories of backups in progress


@contextmanager
def merged_database(engines: Iterable[Engine], directory: str | None) -> Iterator[VelocityDB]:
    """Yield a temporary database with the collections of all `engines`, the local one first.

    It requires space for two more copies of the data in `directory`.
    """
    with tempfile.TemporaryDirectory(prefix=TEMPORARY_PREFIX, dir=directory) as work:
        settings = Config(os.path.join(work, "all"), storage_mode=StorageMode.PERSISTENT)
        with VelocityDB(settings) as db:
            local, *replicated = engines
            for engine in (*replicated, local):
                _add(db, engine, os.path.join(work, "part"), engine is local)
            yield db


@contextmanager
def merged_engine(engines: Iterable[Engine], directory: str | None) -> Iterator[Engine]:
    """Yield the engine of a `merged_database`."""
    with merged_database(engines, directory) as db:
        yield engine_of(db)


@contextmanager
def replayed_copy(
    parts: Mapping[str, Engine], directory: str | None, skipping: Skipping
) -> Iterator[Sequence[Engine]]:
    """Yield temporary copies of a node's replicated engines, with its complete Raft log applied.

    `parts` are the node's engines by subdirectory. The log must come first, so that a running node
    cannot compact entries that the copy of its state lacks.
    """
    from velocity.py.cluster.replay import open_stopped, replay  # slow to import

    with tempfile.TemporaryDirectory(prefix=TEMPORARY_PREFIX, dir=directory) as work:
        file = os.path.join(work, "part")
        for name, engine in parts.items():
            refresh(engine)
            backup(engine, file)
            target = os.path.join(work, name)
            if name == "replicated":
                retry_interrupted(os.rename, stage(file, target), target)
            else:
                restore(file, target)
            retry_interrupted(os.unlink, file)
        with open_stopped(work) as (log, state):
            replay(log, state, skipping)
            yield state.engines


def remove_temporary(directory: str) -> None:
    """Remove the working directories that a killed process has left behind."""
    for path in glob(f"{glob_escape(directory)}/{TEMPORARY_PREFIX}*"):
        shutil.rmtree(path, ignore_errors=True)


def reject_incremental(since: object) -> None:
    if since is not None:
        raise BackupError(
            "a cluster node does not support incremental backups. Omit since to make a full backup"
        )


def backup_node(
    engines: Iterable[Engine],
    file: str | os.PathLike[str],
    since: str | os.PathLike[str] | None,
    progress: Callable[[int], object] | None,
) -> BackupReport:
    """Implement VelocityDB.backup for a node."""
    reject_incremental(since)
    path = os.path.abspath(path_setting("file", file))
    with merged_engine(engines, os.path.dirname(path)) as engine:
        return backup(engine, path, None, progress)


def _add(db: VelocityDB, engine: Engine, part: str, is_local: bool) -> None:
    backup(engine, part)
    with open_backup(part) as reader:
        public = [
            each
            for each in reader.collections()
            if not is_internal(each[1]) and not each[1].startswith(COPY_PREFIX)
        ]
        renamed = displaced([each[1] for each in public], db.list_collections()) if is_local else {}
        for names in renamed.items():
            logger.warning(
                "local collection %r is saved as %r, because a replicated one has its name", *names
            )
        public = [(id, renamed.get(name, name), level, data) for id, name, level, data in public]
        reader.load(engine_of(db), create_collections(engine_of(db), public))
    retry_interrupted(os.unlink, part)
