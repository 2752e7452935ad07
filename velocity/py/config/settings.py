"""Config: all settings of a database, validated on construction.

A ConfigError reports the setting, its value and what is allowed. A Config is immutable, so a
database can keep a reference to it.
"""

from __future__ import annotations

import codecs
import difflib
import math
import os
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields
from enum import Enum
from typing import TYPE_CHECKING, Any, NoReturn, TypeVar

from velocity._core.errors import ConfigError
from velocity._core.foreign import plain
from velocity.py.config.sizes import size_of
from velocity.py.records.enums import Consistency, StorageMode, choices

if sys.version_info >= (3, 11):
    import tomllib
else:
    import tomli as tomllib

if TYPE_CHECKING:
    from velocity.py.config.cluster import ClusterConfig

_E = TypeVar("_E", bound=Enum)

FLUSH_INTERVAL_MAX = 86_400.0  # seconds: a day
REPLICAS_MAX = 99
MEGABYTE = 1 << 20
# Seconds for which a client may cache a collection's handle by name. A drop waits that long.
NAME_LEASE = 0.01
MEGABYTES_MAX = 1 << 43  # more would overflow the core's byte counts
CACHE_SIZE = 100  # the default, in megabytes
CACHE_SIZE_MAX = 1 << 50  # bytes; larger sizes are clamped
IN_MEMORY = ":memory:"  # the conventional name of an in-memory database
_PATH_OR_NONE = "a path, or None for memory-only"


def _reject(name: str, value: object, allowed: str) -> NoReturn:
    raise ConfigError(f"{name}: {value!r} is not possible; allowed: {allowed}")


def _cluster(cluster: Any) -> ClusterConfig:
    from velocity.py.config.cluster import cluster_setting  # imports this module

    return cluster_setting(cluster)


def _enum(kind: type[_E], name: str, value: object) -> _E:
    try:
        return kind(value)
    except ValueError:
        _reject(name, value, choices(kind))


def _number(name: str, value: object, maximum: float, allowed: str) -> float:
    value = plain(value)
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        _reject(name, value, allowed)
    if not (0 < value <= maximum) or not math.isfinite(value):
        _reject(name, value, allowed)
    return value


def _integer(name: str, value: object, maximum: int, allowed: str) -> int:
    value = plain(value)
    if isinstance(value, bool) or not isinstance(value, int) or not 1 <= value <= maximum:
        _reject(name, value, allowed)
    return value


def path_setting(name: str, value: object, allowed: str = "a path") -> str:
    """Return a path as a str. Raises ConfigError for the setting `name`."""
    if not isinstance(value, (str, bytes, os.PathLike)):
        _reject(name, value, allowed)
    path = os.fsdecode(value)
    if not path or "\0" in path:
        _reject(name, value, "a path that is not empty and holds no zero byte")
    if path[0] == "~" and not os.path.lexists(path.split(os.sep)[0]):
        return os.path.expanduser(path)
    return path


def _cache_size(value: object) -> float:
    """Return the cache size in megabytes."""
    allowed = "a number of megabytes above 0, or text such as '64MB'"
    size = size_of(value) if isinstance(value, str) else None
    if size is not None:
        value = size // MEGABYTE if size % MEGABYTE == 0 else size / MEGABYTE
    return _number("cache_size", value, MEGABYTES_MAX, allowed)


def _max_memory(value: object) -> int:
    """Return the memory limit in bytes."""
    size = size_of(value) if isinstance(value, str) else None
    allowed = "a number of bytes, text such as '2GiB', or None"
    return _integer("max_memory", value if size is None else size, sys.maxsize, allowed)


def flag_setting(name: str, value: object) -> bool:
    value = plain(value)
    if not isinstance(value, bool):
        _reject(name, value, "True or False")
    return value


def seconds_setting(name: str, value: object) -> float:
    """Return a timeout in seconds. Raises ConfigError for the setting `name`."""
    value = plain(value)
    if isinstance(value, bool) or not isinstance(value, (int, float)) or not value >= 0:
        _reject(name, value, "seconds, 0 or more")
    return value


def _directory(value: object) -> str | None:
    return None if value is None else path_setting("data_dir", value, _PATH_OR_NONE)


def _is_memory(directory: str | None, mode: object) -> bool:
    """Return whether a path means an in-memory database rather than a directory."""
    mode_allows = mode is _BY_DIRECTORY or mode == StorageMode.MEMORY_ONLY
    return directory == IN_MEMORY and mode_allows and not os.path.lexists(directory)


def _unknown(names: Mapping[str, object], known: list[str]) -> NoReturn:
    name, value = next(iter(names.items()))
    close = difflib.get_close_matches(str(name), known, n=1)
    hint = f" (did you mean {close[0]!r}?)" if close else ""
    raise ConfigError(f"{name}: unknown setting, got {value!r}{hint}; allowed: {', '.join(known)}")


def consistency_setting(name: str, value: object) -> Consistency:
    """Convert an enum or a string to a level. Raises ConfigError for the setting `name`."""
    return _enum(Consistency, name, value)


def read_settings(path: str) -> dict[str, Any]:
    """Parse a TOML file without checking its settings. A byte order mark selects the encoding."""
    try:
        with open(path_setting("path", path), "rb") as file:
            data = file.read()
        is_utf16 = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        return dict(tomllib.loads(data.decode("utf-16" if is_utf16 else "utf-8-sig")))
    except OSError as error:
        raise ConfigError(f"{path}: cannot be read: {error.strerror}") from error
    except (tomllib.TOMLDecodeError, UnicodeDecodeError) as error:
        raise ConfigError(f"{path}: is not TOML: {error}") from error


class _ByDirectory:
    """The default of storage_mode. Distinct from None, which is invalid."""

    def __repr__(self) -> str:
        return "memory-first, or memory-only without a data_dir"


_BY_DIRECTORY: Any = _ByDirectory()


@dataclass(frozen=True, init=False)
class Config:
    """The settings of a database.

    Attributes:
        data_dir: The data directory, created if absent. None keeps everything in memory. ":memory:"
            does too, and "~" is the home directory, unless a directory of that name exists.
        storage_mode: A StorageMode or its string. The default is memory-first with a data_dir, and
            memory-only without.
        default_consistency: The level of collections that specify none.
        cache_size: The cache for hybrid, persistent and read_only, in megabytes or as a string such
            as "64MB" or "2GiB".
        max_memory: The limit for memory-only and memory-first, in bytes or as a string. A write
            that would exceed it raises MemoryLimitError.
        evict: Act as a cache, and evict the least used documents at the limit instead. Requires
            max_memory and no data_dir.
        sync_writes: Return from a write only after fsync. Concurrent writers share one.
        flush_interval: The most seconds of writes that memory-first and hybrid lose in a crash.
        replication_factor: The number of replicas in a cluster.
        quorum_size: The size of a quorum in a cluster. None means a majority.
        cluster: A ClusterConfig, which makes this process a node of a cluster.
        create: If False, raise NotFoundError instead of creating a missing database.
        lock_timeout: Seconds to wait for another process to release the directory.
        read_only: Writes raise ReadOnlyError, and no file is written or created.
        share: Allow concurrent access by other processes that also pass share=True.
        timeout: Seconds that a call waits for another process, with share=True.
        default: Converts an unsupported value to a supported one, as in json.dumps.
        tracing: Emit an OpenTelemetry span for each call.
        slow_query: Queries that take at least this many seconds are logged and kept for
            slow_queries().
    """

    # Add new fields at the end: programs match a Config by position.
    data_dir: str | None
    storage_mode: StorageMode
    default_consistency: Consistency
    cache_size: float
    max_memory: int | None
    sync_writes: bool
    flush_interval: float
    replication_factor: int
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

    def __init__(
        self,
        /,  # so that a setting named "self" is rejected as unknown
        data_dir: str | bytes | os.PathLike[str] | None = None,
        *,
        storage_mode: StorageMode | str = _BY_DIRECTORY,
        default_consistency: Consistency | str = Consistency.LOCAL,
        cache_size: float | str = CACHE_SIZE,
        max_memory: int | str | None = None,
        evict: bool = False,
        sync_writes: bool = False,
        flush_interval: float = 0.05,
        replication_factor: int = 3,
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
        **unknown: NoReturn,
    ) -> None:
        if unknown:
            _unknown(unknown, [field.name for field in fields(self)])
        if default is not None and not callable(default):
            _reject("default", default, "a function of a value, or None")
        directory = _directory(data_dir)
        on_disk = sync_writes or read_only or not create  # these imply a directory
        if _is_memory(directory, storage_mode) and not on_disk:
            directory = None
        if storage_mode is _BY_DIRECTORY:
            storage_mode = StorageMode.MEMORY_FIRST if directory else StorageMode.MEMORY_ONLY
        mode = _enum(StorageMode, "storage_mode", storage_mode)
        replicas = f"a whole number from 1 to {REPLICAS_MAX}"
        replication_factor = _integer(
            "replication_factor", replication_factor, REPLICAS_MAX, replicas
        )
        if quorum_size is not None:
            allowed = f"None, or 1 to the replication_factor, {replication_factor}"
            quorum_size = _integer("quorum_size", quorum_size, replication_factor, allowed)
        settings = {
            "data_dir": directory,
            "storage_mode": mode,
            "default_consistency": consistency_setting("default_consistency", default_consistency),
            "cache_size": _cache_size(cache_size),
            "max_memory": None if max_memory is None else _max_memory(max_memory),
            "evict": flag_setting("evict", evict),
            "sync_writes": flag_setting("sync_writes", sync_writes),
            "flush_interval": _number(
                "flush_interval",
                flush_interval,
                FLUSH_INTERVAL_MAX,
                f"seconds above 0, at most {FLUSH_INTERVAL_MAX:.0f}",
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
        }
        for name, value in settings.items():
            object.__setattr__(self, name, value)
        self._check_combinations()

    def _check_combinations(self) -> None:
        """Check the combinations of settings that each mode requires or excludes."""
        mode = self.storage_mode
        if mode.durable and self.data_dir is None:
            _reject("data_dir", None, f"a path, since storage_mode is {mode.value!r}")
        if not mode.durable and self.data_dir is not None:
            _reject("data_dir", self.data_dir, "None, since storage_mode is 'memory-only'")
        if self.sync_writes and not mode.durable:
            _reject("sync_writes", True, "False, since storage_mode is 'memory-only'")
        if self.read_only and not mode.durable:
            _reject("read_only", True, "False, since storage_mode is 'memory-only'")
        if self.share and not mode.durable:
            _reject("share", True, "False, since storage_mode is 'memory-only'")
        if self.share and self.read_only:
            _reject("share", True, "False, since read_only reads beside the owner by itself")
        if self.cluster is not None and (not mode.durable or self.share or self.read_only):
            _reject("cluster", self.cluster, "None, unless one process has a data_dir for itself")
        if self.max_memory is not None and mode.bounded:
            allowed = f"None, since storage_mode is {mode.value!r}: cache_size bounds its memory"
            _reject("max_memory", self.max_memory, allowed)

        if self.evict and mode.durable:
            _reject(
                "evict",
                True,
                f"False, since documents in {self.data_dir} must not get lost: "
                "cache_size bounds the memory of hybrid and persistent",
            )
        if self.evict and self.max_memory is None:
            _reject("evict", True, "False, unless max_memory is given, as in max_memory='64MB'")

    @classmethod
    def from_dict(cls, settings: Mapping[str, Any]) -> Config:
        """Build a Config from settings by name, all of which are optional."""
        if not isinstance(settings, Mapping):
            raise ConfigError(f"settings: a mapping is wanted, not {type(settings).__name__}")
        invalid = [name for name in settings if not isinstance(name, str)]
        if invalid:
            raise ConfigError(f"{invalid[0]!r}: names of settings are strings")
        return cls(**settings)

    @classmethod
    def from_file(cls, path: str | os.PathLike[str], **overrides: Any) -> Config:
        """Read a TOML file. A relative data_dir is relative to the working directory.

        Keyword arguments override the file's settings.
        """
        path = path_setting("path", path)
        settings = read_settings(path)
        try:
            return cls.from_dict({**settings, **overrides})
        except ConfigError as error:
            raise ConfigError(f"{path}: {error}") from None

    def engine_settings(self) -> dict[str, Any]:
        """Return the settings as keyword arguments of Engine."""
        bounded = self.storage_mode.bounded or self.read_only  # read_only caches what it reads
        limited = self.storage_mode.bounded or self.cache_size != CACHE_SIZE
        return {
            "data_dir": self.data_dir,
            "create": self.create,
            "read_only": self.read_only,
            "bounded": bounded or self.evict,
            "cache_size": (
                min(int(self.cache_size * MEGABYTE), CACHE_SIZE_MAX) if bounded and limited else 0
            ),
            "max_memory": self.max_memory or 0,
            "sync_writes": self.sync_writes,
            "flush_interval": self.flush_interval,
        }
