"""open: opens a database in this process."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Unpack

from velocity.py.api.database import VelocityDB
from velocity.py.config.settings import (
    _BY_DIRECTORY,
    _NO_DIRECTORY,
    CACHE_SIZE,
    HISTORY_AGE,
    HISTORY_SIZE,
    Config,
    Retired,
)
from velocity.py.records.enums import Consistency, ModeName, StorageMode

if TYPE_CHECKING:
    from velocity.py.config.access import Grant
    from velocity.py.config.cluster import ClusterConfig


# The parameters are those of Config, repeated so that editors can show them.
def open(
    data_dir: str | bytes | os.PathLike[str] | None = _NO_DIRECTORY,
    *,
    storage_mode: StorageMode | ModeName = _BY_DIRECTORY,
    default_consistency: Consistency | str | None = None,
    cache_size: float | str = CACHE_SIZE,
    max_memory: int | str | None = None,
    evict: bool = False,
    sync_writes: bool = False,
    flush_interval: float = 0.05,
    replication_factor: int | None = None,
    quorum_size: int | None = None,
    cluster: ClusterConfig | Mapping[str, Any] | None = None,
    create: bool = True,
    lock_timeout: float = 0,
    read_only: bool = False,
    share: bool = False,
    timeout: float = 5.0,
    default: Callable[[Any], Any] | None = None,
    tracing: bool = False,
    slow_query: float | None = None,
    access: Sequence[Grant | Mapping[str, Any]] | None = None,
    query_timeout: float | None = None,
    query_memory: int | str | None = None,
    history_size: int | str = HISTORY_SIZE,
    history_age: float = HISTORY_AGE,
    **retired: Unpack[Retired],
) -> VelocityDB:
    """Open or create a database. Without `data_dir`, it is kept in memory.

    Args:
        data_dir: The data directory, or `":memory:"` to keep all data in memory. None, as from an
            unset environment variable, is an error without `"memory-only"` or `evict=True`.
        storage_mode: `"memory-only"`, `"memory-first"`, `"hybrid"` or `"persistent"`. The default
            is `"memory-first"` with a data directory, and `"memory-only"` without one. A
            `cache_size` selects `"persistent"`, whose cache starts empty. `"hybrid"` reloads it.
        default_consistency: The consistency level of new collections that do not specify one. None
            means `"strong"` in a cluster, and `"local"` elsewhere.
        cache_size: The cache of `hybrid`, `persistent` and `read_only`, in MiB or as `"2GiB"`.
            In an in-memory database, it sets `max_memory`.
        max_memory: The memory limit of `memory-only` and `memory-first`, in bytes or as `"64MB"`.
        evict: In an in-memory database, evict the least used documents at `max_memory`.
        sync_writes: Return from a write only after fsync, so that it survives a power failure.
        flush_interval: Seconds of writes that a power failure can lose.
        replication_factor: The number of voting nodes in a cluster. None means up to five.
        quorum_size: The size of a quorum in a cluster. None means a majority.
        cluster: The settings that make this process a node of a cluster.
        create: Create the database if it does not exist.
        lock_timeout: Seconds to wait for another process to release the data directory.
        read_only: Open the database for reading only, even while another process writes to it.
        share: Allow concurrent access by other processes that also pass `share=True`.
        timeout: Seconds that a call waits for another process, with `share` or in a cluster.
        default: A function that converts unsupported values to supported ones, as in `json.dumps`.
        tracing: Emit an OpenTelemetry span for each call.
        slow_query: Log queries that take at least this many seconds. See `slow_queries`.
        access: The roles of the clients of a server or a node. None allows them everything.
        query_timeout: The default time limit of the queries of a server's clients, in seconds.
        query_memory: The memory for each sort, group table or result of a client's query.
        history_size: The newest log that is retained for change streams, in bytes or as `"1GiB"`.
        history_age: Seconds for which that history is retained.
        **retired: Options of earlier releases, which have no effect.

    Returns:
        The database, as from `VelocityDB(Config(...))`. Close it, or use it in a `with` block.

    Raises:
        ConfigError: A setting is unknown or invalid.
        DatabaseLockedError: Another process has locked the data directory.
        NotFoundError: The database does not exist, and `create` is False.
        CorruptionError: The stored data is corrupt.
        StorageError: The data directory cannot be read or written.

    Examples:
        >>> import velocity
        >>> with velocity.open() as db:
        ...     db.create_collection("users").put("ada", {"age": 36})
        1
    """
    settings = dict(locals())  # the parameters
    del settings["retired"]
    return VelocityDB(Config(**settings, **retired))
