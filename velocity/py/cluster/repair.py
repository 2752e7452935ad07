"""Repair of a node's directory. Like its backup, it yields a standalone database.

The result must not be a member again, because it may lack votes and acknowledged entries.
"""

import os
import shutil
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing, suppress

from velocity._core.engine import CollectionBase, Engine, make_directory
from velocity._core.errors import ConfigError, CorruptionError, VelocityError
from velocity.py.backup.create import Progress, open_backup
from velocity.py.backup.repair import salvaged
from velocity.py.backup.restore import WORK, building, fill
from velocity.py.backup.verify import PARTS
from velocity.py.cluster.backup import backup_node, replayed_copy
from velocity.py.cluster.raft.members import APPLIED, REPLICA_META
from velocity.py.cluster.skipped import Skipping
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.records.enums import StorageMode


def repair_node(source: str, target: str, lost: list[str], progress: Progress | None) -> int:
    """Fill the empty `target`, and return its number of documents. Appends the losses to `lost`."""
    with ExitStack() as outer:
        with ExitStack() as stack:
            make_directory(work := os.path.join(target, WORK))  # removed after a kill too
            stack.callback(shutil.rmtree, work)
            parts = {}
            for name in ("", *PARTS):
                copy = os.path.join(work, name or "local")
                _repair_part(os.path.join(source, name), copy, lost, progress)
                config = Config(copy, storage_mode=StorageMode.PERSISTENT, read_only=True)
                parts[name] = stack.enter_context(closing(EmbeddedBackend(config))).engine
            local, file = parts.pop(""), os.path.join(work, "merged")
            backup_node((local, *_replayed(parts, work, lost, stack)), file, None, None)
            merged = outer.enter_context(open_backup(file))
        return fill(target, [(source, merged)], progress)


def _repair_part(source: str, copy: str, lost: list[str], progress: Progress | None) -> None:
    """A part of which no file is left becomes an empty database."""
    if os.path.isdir(source):
        with (
            suppress(ConfigError),
            salvaged(os.path.normpath(source), os.path.dirname(copy), lost, progress) as chain,
            building(chain, copy, replica=True),
        ):
            return
    lost.append(source)
    Engine(copy).close()


def _replayed(
    parts: Mapping[str, Engine], work: str, lost: list[str], stack: ExitStack
) -> Sequence[Engine]:
    """Return the replicated engines, with the Raft log applied if enough of all parts is left."""
    skipping = Skipping(report=lambda skipped: lost.append(str(skipped)))
    try:
        if APPLIED not in CollectionBase(parts["replicated"], REPLICA_META):
            raise CorruptionError("the replica's position is lost")
        return stack.enter_context(replayed_copy(parts, work, skipping))
    except OSError, MemoryError:
        raise
    except (VelocityError, LookupError) as error:
        lost.append(f"any entries of the Raft log that the node had not applied: {error}")
        return parts["replicated"], parts["eventual"]
