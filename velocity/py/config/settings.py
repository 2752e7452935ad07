"""Config: all settings of a database, validated on construction.

A ConfigError names the setting at fault. A Config is immutable, so a database can keep a reference
to it.
"""

from __future__ import annotations

import math
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from typing import TYPE_CHECKING, Any, Unpack

from velocity._core.arguments import Retired as Retired
from velocity._core.arguments import check_retired as check_retired
from velocity._core.errors import ConfigError
from velocity._core.foreign import plain
from velocity._core.suggestions import similar, unknown_name_error
from velocity.py.config.values import path_setting, reject, shown, size_of
from velocity.py.records.enums import VOTERS_FEW, Consistency, ModeName, StorageMode, choices
from velocity.py.records.frozen import frozen_dataclass
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.config.access import Grant
    from velocity.py.config.cluster import ClusterConfig
    from velocity.py.platform import cgroup
else:
    cgroup = Deferred(globals(), "velocity.py.platform.cgroup")


FLUSH_INTERVAL_MAX = 86_400.0  # seconds: a day
REPLICAS_MAX = 99
MEGABYTE = 1 << 20
HISTORY_SIZE = 32 * MEGABYTE
HISTORY_AGE = 86_400.0  # seconds
HISTORY_AGE_MAX = 1e9  # larger ages are clamped
# Seconds for which a client may cache a collection's handle by name. A drop waits that long.
NAME_LEASE = 0.01
IN_MEMORY = ":memory:"  # the conventional name of an in-memory database
_NO_PATH = f"data_dir is not set. Set it to a path, or to {IN_MEMORY!r} to save nothing"


class _Default(int):
    """A default that is distinct from the same number as an argument."""


CACHE_SIZE = _Default(100)  # MiB


def _cluster(cluster: Any) -> ClusterConfig:
    from velocity.py.config.cluster import cluster_setting  # slow to import

    return cluster_setting(cluster)


def _access(access: Any) -> tuple[Grant, ...] | None:
    if access is None:
        return None
    from velocity.py.config.access import access_setting

    return access_setting(access)


def _check_node_grants(grants: Sequence[Grant], cluster: ClusterConfig) -> None:
    """Nodes accept each other by their certificates, so that a client cannot pose as one."""
    from velocity.py.config.access import may_be_node

    if cluster.tls is None:
        raise ConfigError(
            "access on a cluster node requires TLS, because nodes authenticate each other by their "
            "certificates. Create them with `velocity cluster init-certs`"
        )
    if missing := [name for name in cluster.names if not may_be_node(grants, [name])]:
        raise ConfigError(
            "access must grant the role 'admin' on the entire database to the certificate of each "
            f"node. Add a grant with role = 'admin' and certificates = {missing}"
        )


def _enum[E: Enum](kind: type[E], name: str, value: object) -> E:
    try:
        return kind(value)
    except ValueError:
        found = similar(value, (member.value for member in kind))
        raise ConfigError(
            f"invalid {name} {value!r:.80}: expected one of {choices(kind)}", suggestions=found
        ) from None


def _number(name: str, value: object, maximum: float, allowed: str) -> float:
    value = plain(value)
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        reject(name, value, allowed)
    if not (0 < value <= maximum) or not math.isfinite(value):
        reject(name, value, allowed)
    return value


def _integer(name: str, value: object, maximum: int, allowed: str, minimum: int = 1) -> int:
    value = plain(value)
    if isinstance(value, bool) or not isinstance(value, int) or not minimum <= value <= maximum:
        reject(name, value, allowed)
    return value


def _cache_size(value: object) -> float:
    """Return the cache size in MiB. The default stays a `_Default`, also in a copy of a Config."""
    if isinstance(value, _Default):
        return _Default(cgroup.budget(CACHE_SIZE * MEGABYTE, 8) // MEGABYTE)
    memory = cgroup.machine_memory()
    if isinstance(value, str) and (size := size_of(value)):
        size = min(size, memory)
        return size // MEGABYTE if size % MEGABYTE == 0 else size / MEGABYTE
    allowed = "a positive number of MiB or a string such as '64MB'"
    megabytes = _number("cache_size", value, sys.maxsize, allowed)
    if megabytes * MEGABYTE > memory:
        raise ConfigError(
            f"cache_size is in MiB, and must be at most this machine's {shown(memory)} of memory, "
            f"got {megabytes!r} ({shown(megabytes * MEGABYTE)}). Pass a size string such as '64MB'"
        )
    return megabytes


def _memory_limit(name: str, value: object) -> int | None:
    """Return a memory limit in bytes."""
    if value is None:
        return None
    size = size_of(value) if isinstance(value, str) else None
    allowed = "a positive 64-bit integer (bytes), a string such as '2GiB', or None"
    return _integer(name, value if size is None else size, sys.maxsize, allowed)


def _history_size(value: object) -> int:
    size = size_of(value) if isinstance(value, str) else None
    allowed = "a non-negative 64-bit integer (bytes) or a string such as '1GiB'"
    return _integer("history_size", value if size is None else size, sys.maxsize, allowed, 0)


def _query_timeout(value: object) -> float | None:
    allowed = "a positive number of seconds, or None"
    return None if value is None else _number("query_timeout", value, math.inf, allowed)


def flag_setting(name: str, value: object) -> bool:
    value = plain(value)
    if not isinstance(value, bool):
        reject(name, value, "True or False")
    return value


def seconds_setting(name: str, value: object) -> float:
    """Return a timeout in seconds. Raises ConfigError for the setting `name`."""
    value = plain(value)
    if isinstance(value, bool) or not isinstance(value, (int, float)) or not value >= 0:
        reject(name, value, "a non-negative number of seconds")
    return value


def _directory(value: object) -> str | None:
    if value is None or value is _NO_DIRECTORY:
        return None
    return path_setting("data_dir", value, f"a path, or {IN_MEMORY!r} for an in-memory database")


def _is_memory(directory: str | None, mode: object) -> bool:
    """Return whether a path means an in-memory database rather than a directory."""
    mode_allows = mode is _BY_DIRECTORY or mode == StorageMode.MEMORY_ONLY
    return directory == IN_MEMORY and mode_allows and not os.path.lexists(directory)


def _storage_mode(value: object, directory: str | None, needs_cache: bool) -> StorageMode:
    if value is not _BY_DIRECTORY:
        return _enum(StorageMode, "storage_mode", value)
    if directory is None:
        return StorageMode.MEMORY_ONLY
    return StorageMode.PERSISTENT if needs_cache else StorageMode.MEMORY_FIRST


def consistency_setting(name: str, value: object) -> Consistency:
    """Convert an enum or a string to a level. Raises ConfigError for the setting `name`."""
    return _enum(Consistency, name, value)


def read_settings(path: str) -> dict[str, Any]:
    """Parse a TOML file without checking its settings."""
    import tomllib

    checked = path_setting("path", path)
    try:
        with open(checked, "rb") as file:
            return tomllib.loads(file.read().decode("utf-8-sig"))
    except OSError as error:
        raise ConfigError(
            f"{path}: cannot read the configuration file: {error.strerror}"
        ) from error
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise ConfigError(f"{path}: line {line} is not UTF-8. Save the file as UTF-8") from error
    except (ValueError, RecursionError) as error:
        raise ConfigError(f"{path}: invalid TOML: {error}") from error


class _Omitted:
    """The default of a setting for which None is a mistake."""

    def __init__(self, description: str) -> None:
        self._description = description

    def __repr__(self) -> str:
        return self._description


_NO_DIRECTORY: Any = _Omitted(repr(IN_MEMORY))
_BY_DIRECTORY: Any = _Omitted("memory-first, or memory-only without a data_dir")


@frozen_dataclass
class Config:
    """The settings of a database, validated on construction.

    Each setting is also a read-only attribute. In a size string such as `"64MB"` or `"2GiB"`, units
    are powers of 1,024, so `MB` and `MiB` are the same.

    Args:
        data_dir: Path of the data directory, which is created if it does not exist. `":memory:"`
            means an in-memory database, and a leading `~` the home directory, unless a directory of
            that name exists. `None` requires `"memory-only"` or `evict=True`. Default: an
            in-memory database, for which the attribute is `None`.
        storage_mode: `"memory-only"`, `"memory-first"`, `"hybrid"` or `"persistent"`, or a
            `StorageMode`. Default: `"memory-only"` without a `data_dir`, `"persistent"` for a
            writer with a `cache_size`, otherwise `"memory-first"`. `"hybrid"` reloads its cache
            after a restart, and `"persistent"` starts it empty.
        default_consistency: Consistency level of collections that are created without one:
            `"local"`, `"eventual"`, `"quorum"` or `"strong"`, or a `Consistency`. Default:
            `None`, which means `"strong"` in a cluster and `"local"` elsewhere.
        cache_size: Size of the document cache, in MiB or as a size string, which is reduced to the
            machine's memory. In `memory-only` mode it sets `max_memory`, and in `memory-first` mode
            only a read-only process has a cache. Default: 100 in `hybrid` and `persistent` mode, or
            1/8 of a container's memory limit if that is less.
        max_memory: Memory limit in `memory-only` and `memory-first` mode, in bytes or as a size
            string. A write that would exceed it raises `MemoryLimitError`. Default: `None`, no
            limit.
        evict: Act as a cache: at `max_memory`, evict the least used documents instead of rejecting
            writes. Requires `max_memory` and an in-memory database. Default: `False`.
        sync_writes: Return from a write only after it is synced to disk (fsync). Concurrent writers
            share one sync. Requires a `data_dir`. Default: `False`.
        flush_interval: Seconds between syncs of the write-ahead log, at most 86,400. A power
            failure loses at most the writes of this interval. Default: 0.05.
        replication_factor: Number of voting nodes in a cluster, from 1 to 99. Further nodes
            replicate all data but do not vote. Default: `None`, which means 5 in a cluster of five
            or more nodes, and otherwise 3.
        quorum_size: Number of nodes that must acknowledge a write to a `quorum` collection, at most
            `replication_factor`, or 3 without one. A write always waits for at least a majority.
            Default: `None`, a majority.
        cluster: A `ClusterConfig`, or a dict of its arguments, which makes this process a cluster
            node. Requires a `data_dir`, and excludes `share` and `read_only`. Default: `None`.
        create: Create the database if it does not exist. If `False`, opening a missing database
            raises `NotFoundError`. Default: `True`.
        lock_timeout: Seconds to wait for another process to release the data directory before
            raising `DatabaseLockedError`. Default: 0.
        read_only: Read without the lock, concurrently with the owner. Writes raise `ReadOnlyError`,
            and the data directory is not modified. Default: `False`.
        share: Allow concurrent access by other processes that also pass `share=True`. Requires a
            `data_dir`. Default: `False`.
        timeout: Seconds that a call waits for the owner with `share=True`, or for the other nodes
            of a cluster. Default: 5.
        default: Function that converts a value of an unsupported type to a supported one, as in
            `json.dumps`. Default: `None`, so such a value raises `SchemaError`.
        tracing: Emit OpenTelemetry spans for calls. Requires the `tracing` extra. Default: `False`.
        slow_query: Threshold in seconds. Queries that take at least this long are logged and
            returned by `VelocityDB.slow_queries`. Default: `None`, disabled.
        access: The roles of clients, as a list of `Grant` objects or of dicts of their arguments.
            A server or cluster node then rejects all other clients. A cluster must use TLS, and
            grant `admin` to the certificates of its nodes. Processes that open the data directory
            are not restricted, including those with `share=True`. Default: `None`, so every client
            may do everything.
        query_timeout: Time limit in seconds for the queries, pipelines and writes by filter of a
            server's clients, unless a call has its own `timeout`. Default: `None`, no limit.
        query_memory: Memory that each sort, group table or result of a client's query may use on
            a server, in bytes or as a size string. Default: `None`, half of the machine's memory
            but at least 4 GiB, or less in a container.
        history_size: How much of the newest log is retained for change streams to resume in, in
            bytes or as a size string. Default: 32 MiB.
        history_age: Seconds for which that history is retained. Default: 86,400.
        **retired: Options of earlier releases, which have no effect.

    Raises:
        ConfigError: A setting is unknown or invalid, or conflicts with another.
    """

    # Add new fields at the end: programs match a Config by position.
    data_dir: str | None
    storage_mode: StorageMode
    default_consistency: Consistency | None
    cache_size: float
    max_memory: int | None
    sync_writes: bool
    flush_interval: float
    replication_factor: int | None
    quorum_size: int | None
    cluster: ClusterConfig | None
    create: bool
    lock_timeout: float
    read_only: bool
    share: bool
    timeout: float
    default: Callable[[Any], Any] | None
    evict: bool
    tracing: bool
    slow_query: float | None
    access: tuple[Grant, ...] | None
    query_timeout: float | None
    query_memory: int | None
    history_size: int = HISTORY_SIZE  # the pickles of older releases lack these two
    history_age: float = HISTORY_AGE

    def __init__(
        self,
        /,  # so that a setting named "self" is rejected as unknown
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
    ) -> None:
        if unknown := [name for name in retired if name not in Retired.__optional_keys__]:
            name = unknown[0]
            known = list(Config.__annotations__)
            raise unknown_name_error(ConfigError, f"unknown setting {name!r:.80}", name, known)
        check_retired(retired, "Config")
        if default is not None and not callable(default):
            reject("default", default, "a callable or None")
        directory = _directory(data_dir)
        on_disk = sync_writes or read_only or not create  # these imply a directory
        if _is_memory(directory, storage_mode) and not on_disk:
            directory = None
        cache_size, max_memory = _cache_size(cache_size), _memory_limit("max_memory", max_memory)
        limits_cache = not isinstance(cache_size, _Default)
        needs_cache = limits_cache and not read_only and max_memory is None
        mode = _storage_mode(storage_mode, directory, needs_cache)
        if limits_cache and not mode.durable:  # the cache is the entire database
            max_memory = min(math.ceil(cache_size * MEGABYTE), max_memory or sys.maxsize)
        if default_consistency is not None:
            default_consistency = consistency_setting("default_consistency", default_consistency)
        if replication_factor is not None:
            allowed = f"None or an integer from 1 to {REPLICAS_MAX}"
            replication_factor = _integer(
                "replication_factor", replication_factor, REPLICAS_MAX, allowed
            )
        if quorum_size is not None:
            voters = replication_factor or VOTERS_FEW
            limit = replication_factor or f"{voters} if it is not set"
            allowed = f"None or an integer from 1 to replication_factor ({limit})"
            quorum_size = _integer("quorum_size", quorum_size, voters, allowed)
        settings = {
            "data_dir": directory,
            "storage_mode": mode,
            "default_consistency": default_consistency,
            "cache_size": cache_size,
            "max_memory": max_memory,
            "evict": flag_setting("evict", evict),
            "sync_writes": flag_setting("sync_writes", sync_writes),
            "flush_interval": _number(
                "flush_interval",
                flush_interval,
                FLUSH_INTERVAL_MAX,
                f"a positive number of seconds (at most {FLUSH_INTERVAL_MAX:.0f})",
            ),
            "replication_factor": replication_factor,
            "quorum_size": quorum_size,
            "cluster": None if cluster is None else _cluster(cluster),
            "create": flag_setting("create", create),
            "lock_timeout": seconds_setting("lock_timeout", lock_timeout),
            "read_only": flag_setting("read_only", read_only),
            "share": flag_setting("share", share),
            "timeout": seconds_setting("timeout", timeout),
            "default": default,
            "tracing": flag_setting("tracing", tracing),
            "slow_query": None if slow_query is None else seconds_setting("slow_query", slow_query),
            "access": _access(access),
            "query_timeout": _query_timeout(query_timeout),
            "query_memory": _memory_limit("query_memory", query_memory),
            "history_size": _history_size(history_size),
            "history_age": seconds_setting("history_age", history_age),
        }
        for name, value in settings.items():
            object.__setattr__(self, name, value)
        self._check_combinations()
        if data_dir is None and storage_mode is _BY_DIRECTORY and not evict:
            raise ConfigError(_NO_PATH)

    def _check_combinations(self) -> None:
        """Check the combinations of settings that each mode requires or excludes."""
        self._check_directory_use()
        self._check_memory_limit()
        if self.access is not None and self.cluster is not None:
            _check_node_grants(self.access, self.cluster)

    def _check_directory_use(self) -> None:
        """Check `data_dir`, and the settings that require it."""
        mode = self.storage_mode
        if mode.durable and self.data_dir is None:
            raise ConfigError(f"data_dir is required for storage_mode {mode.value!r}")
        if not mode.durable and self.data_dir is not None:
            raise ConfigError(
                f"data_dir must be None for storage_mode 'memory-only', got {self.data_dir!r}"
            )
        for name in ("sync_writes", "read_only", "share"):
            if getattr(self, name) and not mode.durable:
                raise ConfigError(f"{name}=True requires a data directory")
        if self.share and self.read_only:
            raise ConfigError(
                "share=True cannot be combined with read_only=True. A read-only process does not "
                "need share=True to read concurrently with the owner"
            )
        if self.cluster is not None and (not mode.durable or self.share or self.read_only):
            raise ConfigError(
                "cluster requires a data directory, and cannot be combined with share=True or "
                "read_only=True"
            )

    def _check_memory_limit(self) -> None:
        """Check `max_memory`, `cache_size` and `evict`."""
        mode = self.storage_mode
        if self.max_memory is not None and mode.bounded:
            raise ConfigError(
                f"max_memory must be None for storage_mode {mode.value!r}, got {self.max_memory}. "
                "Use cache_size to limit memory in this mode"
            )
        if self._cache_limit and mode is StorageMode.MEMORY_FIRST and not self.read_only:
            raise ConfigError(
                "cache_size requires storage_mode 'hybrid' or 'persistent', got 'memory-first', "
                "which keeps all documents in memory. Choose one of those, or use only max_memory"
            )
        if self.evict and mode.durable:
            raise ConfigError(
                f"evict=True requires an in-memory database, got data_dir {self.data_dir!r}. To "
                "limit the memory of a database on disk, use cache_size with storage_mode 'hybrid' "
                "or 'persistent'"
            )
        if self.evict and self.max_memory is None:
            raise ConfigError("evict=True requires max_memory, such as max_memory='64MB'")

    @property
    def _has_cache_size(self) -> bool:
        return not isinstance(self.cache_size, _Default)

    @property
    def _cache_limit(self) -> float | None:
        """`cache_size`, or None if that is the default and the mode has no use for it."""
        return self.cache_size if self._has_cache_size or self.storage_mode.bounded else None

    @classmethod
    def from_dict(cls, settings: Mapping[str, Any]) -> Config:
        """Create a `Config` from a dict.

        Args:
            settings: Values by setting name. `data_dir` is required, unless they specify
                `"memory-only"` or `evict`.

        Raises:
            ConfigError: A setting is unknown or invalid, or conflicts with another.
        """
        if not isinstance(settings, Mapping):
            raise ConfigError(f"settings must be a dict, got {type(settings).__name__}")
        invalid = [name for name in settings if not isinstance(name, str)]
        if invalid:
            raise ConfigError(f"setting names must be strings, got {invalid[0]!r:.80}")
        others = {name: value for name, value in settings.items() if name != "data_dir"}
        return cls(settings.get("data_dir"), **others)

    @classmethod
    def from_file(cls, path: str | os.PathLike[str], **overrides: Any) -> Config:
        """Create a `Config` from a TOML file, which has the settings of `from_dict`.

        Args:
            path: The file. A relative `data_dir` in it is relative to the working directory.
            **overrides: Settings that take precedence over those in the file.

        Raises:
            ConfigError: The file cannot be read or parsed, or a setting is unknown or invalid.
        """
        path = path_setting("path", path)
        settings = read_settings(path)
        try:
            return cls.from_dict({**settings, **overrides})
        except ConfigError as error:
            raise ConfigError.from_error(error, f"{path}: ") from None

    def _engine_settings(self) -> dict[str, Any]:
        """Return the settings as keyword arguments for the storage engine. For internal use."""
        bounded = self.storage_mode.bounded or self.read_only  # read_only caches what it reads
        limit = self._cache_limit
        cache_size = int(limit * MEGABYTE) if limit else cgroup.memory_limit() // 8  # 0: unlimited
        has_no_limit = self.storage_mode.durable and not bounded and self.max_memory is None
        container_limit = cgroup.memory_limit() if has_no_limit else 0
        return {
            "data_dir": self.data_dir,
            "create": self.create,
            "read_only": self.read_only,
            "bounded": bounded or self.evict or bool(container_limit),
            "container_limit": container_limit,
            "keeps_hot_set": self.storage_mode is StorageMode.HYBRID and not self.read_only,
            "cache_size": cache_size if bounded else 0,
            "max_memory": self.max_memory or 0,
            "sync_writes": self.sync_writes,
            "flush_interval": self.flush_interval,
            "history_size": self.history_size,
            "history_age": min(self.history_age, HISTORY_AGE_MAX),
        }
