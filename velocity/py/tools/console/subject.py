"""Subject: the database that the console shows, without the figures of the console itself."""

import os
from collections.abc import Mapping
from copy import copy
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from velocity import __version__
from velocity._core.errors import DatabaseClosedError, UnavailableError, VelocityError
from velocity.py.client.remote import RemoteBackend
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.monitoring.measured import figures
from velocity.py.records.results import Health
from velocity.py.shared.owner import SOCKET
from velocity.py.tools.console.attachment import STORED, Attachment, check_exists
from velocity.py.tools.formats.errors import InputError
from velocity.py.wire.addresses import UNIX

_OWNER_CHECKS = "compaction", "expiry", "recovery"  # a follower has them, but does none of this


class Access(StrEnum):
    """How the console reaches the database."""

    PROCESS = "process"  # it runs in this process
    CLIENT = "client"  # through a connection to the process that runs it
    FILES = "files"  # by following the files of its directory
    STORAGE = "storage"  # through a storage backend, such as MongoDB


@dataclass(frozen=True)
class Description:
    """The facts in the console's header. None means unknown.

    Attributes:
        name: The last part of the directory or URL.
        location: The directory, address or URL, without credentials.
        mode: The storage mode, or the name of a storage backend.
        version: The version of the process that runs the database.
        pid: The id of that process.
        node: Its id in a cluster.
        instance: A value that changes when the database is opened again.
        limitation: Why the owner of the directory is not connected.
    """

    name: str
    location: str | None
    mode: str | None = None
    version: str | None = None
    pid: int | None = None
    node: str | None = None
    instance: object = None
    limitation: str | None = None


class Subject:
    """An attached database."""

    def __init__(self, attachment: Attachment) -> None:
        self.attachment, self.db = attachment, attachment.db
        if attachment.follows:
            self.access = Access.FILES
        elif isinstance(self.db._backend, RemoteBackend):
            self.access = Access.CLIENT
        elif isinstance(self.db._backend, EmbeddedBackend):
            self.access = Access.PROCESS
        else:
            self.access = Access.STORAGE
        # Otherwise the calls, slow queries, memory and uptime are only those of the console.
        self.has_activity = self.access in (Access.PROCESS, Access.CLIENT)

    def figures(self) -> Mapping[str, Any]:
        """Return the statistics by name, with None for those that are unknown."""
        found = figures(self.db.stats())
        if self.access is Access.FILES:
            return {name: value if name in STORED else None for name, value in found.items()}
        if self.access is Access.STORAGE:
            own = "uptime", "memory_usage", "cache_hits", "cache_misses", "cache_hit_ratio"
            return found | dict.fromkeys(own)
        return found

    def calls(self) -> dict[str, dict[str, Any]]:
        return self.db.calls() if self.has_activity else {}

    def slow_queries(self) -> list[dict[str, Any]]:
        return self.db.slow_queries() if self.has_activity else []

    def health(self) -> Health:
        health = self.db.health()
        if self.access is not Access.FILES:
            return health
        checks = {name: text for name, text in health.checks.items() if name not in _OWNER_CHECKS}
        is_open = self.attachment.unavailable() is not None
        owner = "ok" if is_open else "warning: no process has the database open"
        return Health.of(checks | {"owner": owner})

    def message_of(self, error: Exception) -> str:
        """Describe an error of this database for a reader, who has no write to check or retry."""
        directory = self.attachment.directory
        if directory is not None and isinstance(error, (UnavailableError, DatabaseClosedError)):
            try:
                check_exists(directory)
            except InputError as missing:
                return str(missing)
        return str(copy(error).amend(effect=None) if isinstance(error, VelocityError) else error)

    def describe(self) -> Description:
        backend: Any = self.db._backend
        if self.access is Access.STORAGE:
            mode = type(backend).__name__.removesuffix("Backend").replace("Mongo", "MongoDB")
            url = getattr(getattr(backend, "connection", None), "location", None)
            return Description(_name(url) or mode, url, mode)
        config = self.db.config
        path = None if config.data_dir is None else os.path.abspath(config.data_dir)
        name = _name(path) or "In-memory database"
        if self.access is Access.FILES:
            pid, limitation = self.db.owner, self.attachment.unavailable()
            return Description(name, path, pid=pid, instance=pid, limitation=limitation)
        mode = config.storage_mode.value + (", read-only" if config.read_only else "")
        node = None if config.cluster is None else config.cluster.node_id
        if self.access is Access.PROCESS:
            return Description(name, path, mode, __version__, os.getpid(), node)
        connection = backend.pool.take()
        backend.pool.keep(connection)
        version, pid = connection.server_info.version, connection.server_info.pid
        location = connection.text
        if location.startswith(UNIX) and os.path.basename(location) == SOCKET:
            location = os.path.dirname(location.removeprefix(UNIX))
            name = _name(location)
        return Description(name, location, mode, version, pid, node, connection.instance)


def _name(location: str | None) -> str:
    return os.path.basename(location or "")
