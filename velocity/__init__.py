"""VelocityDB: an embeddable document database with MongoDB's query language.

Open a database, in memory or in a data directory, and create a collection:

    >>> import velocity
    >>> db = velocity.open()  # or velocity.open("data/")
    >>> users = db.create_collection("users", if_not_exists=True)

A document is a dict that is stored under a string id. Write, read, update and delete by id:

    >>> version = users.put("ada", {"name": "Ada", "age": 36})
    >>> users["ada"]["age"]
    36
    >>> version = users.update("ada", {"$inc": {"age": 1}})
    >>> users.delete("bob")
    False

Query with a filter:

    >>> [user["name"] for user in users.find({"age": {"$gte": 18}}, sort="-age", limit=10)]
    ['Ada']

Use a transaction to make several reads and writes atomic:

    >>> def birthday(tx):
    ...     tx.update("users", "ada", {"age": tx.get("users", "ada")["age"] + 1})
    >>> db.run_transaction(birthday)  # retries after a conflict with another writer
    >>> db.close()

See help(velocity.Collection) and help(velocity.VelocityDB) for all methods, and
help(velocity.Config) for the settings. velocity.aio provides the same API for asyncio. For the
command line, run `velocity --help`.

Database errors are subclasses of velocity.VelocityError. Some programming errors raise built-in
exceptions instead, such as TypeError for an argument of the wrong type.
"""

import atexit as _atexit
import sys as _sys
from typing import TYPE_CHECKING, Any

try:
    from velocity._core.document import Document
    from velocity._core.engine import CASResult, QueryResult, set_frame_builder
    from velocity._core.filter import set_operator_compiler
except ModuleNotFoundError as error:  # the source tree, not yet built
    if error.name not in ("velocity._core.document", "velocity._core.engine"):
        raise
    raise ImportError(
        "velocity: the core is not built in this source tree. Run `make build`, "
        "or import from another directory to use the installed package"
    ) from error
from velocity._core.errors import (
    BackupError,
    ConfigError,
    ConflictError,
    ConsistencyError,
    CorruptionError,
    DatabaseClosedError,
    DatabaseLockedError,
    DuplicateKeyError,
    HistoryLostError,
    MemoryLimitError,
    NotFoundError,
    PerformanceWarning,
    PermissionDeniedError,
    QueryError,
    QueryTimeoutError,
    ReadOnlyError,
    SchemaError,
    StorageError,
    UnavailableError,
    UniqueError,
    UsageWarning,
    VelocityError,
)

if TYPE_CHECKING:
    from velocity import aio as aio
    from velocity import backend as backend
    from velocity import colonyos as colonyos
    from velocity.py.api.collection import Collection
    from velocity.py.api.connect import connect
    from velocity.py.api.database import VelocityDB
    from velocity.py.api.from_url import from_url
    from velocity.py.api.open import open
    from velocity.py.api.queue.info import JobInfo
    from velocity.py.api.queue.job import Job
    from velocity.py.api.queue.listener import Listener
    from velocity.py.api.queue.lock import Lock
    from velocity.py.api.queue.queue import Queue
    from velocity.py.api.queue.schedules import ScheduleInfo
    from velocity.py.api.reads.cursor import Cursor
    from velocity.py.api.reads.snapshot import Snapshot
    from velocity.py.api.reads.watch import Watch
    from velocity.py.api.transactions.transaction import Transaction
    from velocity.py.api.typed.collection import TypedCollection
    from velocity.py.api.typed.documents import TypedTransaction
    from velocity.py.api.typed.results import (
        TypedCASResult,
        TypedChangeEvent,
        TypedResult,
        TypedSearchHit,
        TypedWatch,
    )
    from velocity.py.backup.create import BackupReport
    from velocity.py.backup.repair import repair
    from velocity.py.backup.restore import restore
    from velocity.py.backup.verify import verify
    from velocity.py.config.access import Grant
    from velocity.py.config.cluster import ClusterConfig, Member
    from velocity.py.config.settings import Config
    from velocity.py.config.tls import TLSConfig
    from velocity.py.records.change_event import ChangeEvent
    from velocity.py.records.copying import CopyProgress, CopyReport
    from velocity.py.records.enums import Consistency, StorageMode
    from velocity.py.records.importing import ImportColumn, ImportOptions, ImportReport
    from velocity.py.records.index_info import IndexInfo
    from velocity.py.records.operation import BatchOperation
    from velocity.py.records.position import Position
    from velocity.py.records.query import Query
    from velocity.py.records.replica_check import ReplicaCheck
    from velocity.py.records.results import (
        CASRequest,
        Compare,
        Health,
        RepairReport,
        Stats,
        TransactResult,
        VerifyReport,
    )
    from velocity.py.records.search_hit import SearchHit
    from velocity.py.schema.definition import Field, Schema
    from velocity.py.schema.field_type import FieldType
    from velocity.py.server.access import set_access
    from velocity.py.server.serve import serve
    from velocity.py.shared.ownership import delegate_ownership
    from velocity.py.tools.copying.copy import copy

__version__ = "0.4.0"

__all__ = [
    "BackupError",
    "BackupReport",
    "BatchOperation",
    "CASRequest",
    "CASResult",
    "ChangeEvent",
    "ClusterConfig",
    "Collection",
    "Compare",
    "Config",
    "ConfigError",
    "ConflictError",
    "Consistency",
    "ConsistencyError",
    "CopyProgress",
    "CopyReport",
    "CorruptionError",
    "Cursor",
    "DatabaseClosedError",
    "DatabaseLockedError",
    "Document",
    "DuplicateKeyError",
    "Field",
    "FieldType",
    "Grant",
    "Health",
    "HistoryLostError",
    "ImportColumn",
    "ImportOptions",
    "ImportReport",
    "IndexInfo",
    "Job",
    "JobInfo",
    "Listener",
    "Lock",
    "Member",
    "MemoryLimitError",
    "NotFoundError",
    "PerformanceWarning",
    "PermissionDeniedError",
    "Position",
    "Query",
    "QueryError",
    "QueryResult",
    "QueryTimeoutError",
    "Queue",
    "ReadOnlyError",
    "RepairReport",
    "ReplicaCheck",
    "ScheduleInfo",
    "Schema",
    "SchemaError",
    "SearchHit",
    "Snapshot",
    "Stats",
    "StorageError",
    "StorageMode",
    "TLSConfig",
    "TransactResult",
    "Transaction",
    "TypedCASResult",
    "TypedChangeEvent",
    "TypedCollection",
    "TypedResult",
    "TypedSearchHit",
    "TypedTransaction",
    "TypedWatch",
    "UnavailableError",
    "UniqueError",
    "UsageWarning",
    "VelocityDB",
    "VelocityError",
    "VerifyReport",
    "Watch",
    "connect",
    "copy",
    "delegate_ownership",
    "from_url",
    "open",
    "repair",
    "restore",
    "serve",
    "set_access",
    "verify",
]

# These are imported on first use, to keep startup fast. Modules are relative to velocity.py.
_SUBMODULES = ("aio", "backend", "colonyos")
_MODULE_OF = {
    "BackupReport": "backup.create",
    "BatchOperation": "records.operation",
    "CASRequest": "records.results",
    "ChangeEvent": "records.change_event",
    "ClusterConfig": "config.cluster",
    "Collection": "api.collection",
    "Compare": "records.results",
    "Config": "config.settings",
    "Consistency": "records.enums",
    "CopyProgress": "records.copying",
    "CopyReport": "records.copying",
    "Cursor": "api.reads.cursor",
    "Field": "schema.definition",
    "FieldType": "schema.field_type",
    "Grant": "config.access",
    "Health": "records.results",
    "ImportColumn": "records.importing",
    "ImportOptions": "records.importing",
    "ImportReport": "records.importing",
    "IndexInfo": "records.index_info",
    "Job": "api.queue.job",
    "JobInfo": "api.queue.info",
    "Listener": "api.queue.listener",
    "Lock": "api.queue.lock",
    "Member": "config.cluster",
    "Position": "records.position",
    "Query": "records.query",
    "Queue": "api.queue.queue",
    "RepairReport": "records.results",
    "ReplicaCheck": "records.replica_check",
    "ScheduleInfo": "api.queue.schedules",
    "Schema": "schema.definition",
    "SearchHit": "records.search_hit",
    "Snapshot": "api.reads.snapshot",
    "Stats": "records.results",
    "StorageMode": "records.enums",
    "TLSConfig": "config.tls",
    "TransactResult": "records.results",
    "Transaction": "api.transactions.transaction",
    "TypedCASResult": "api.typed.results",
    "TypedChangeEvent": "api.typed.results",
    "TypedCollection": "api.typed.collection",
    "TypedResult": "api.typed.results",
    "TypedSearchHit": "api.typed.results",
    "TypedTransaction": "api.typed.documents",
    "TypedWatch": "api.typed.results",
    "VelocityDB": "api.database",
    "VerifyReport": "records.results",
    "Watch": "api.reads.watch",
    "connect": "api.connect",
    "copy": "tools.copying.copy",
    "delegate_ownership": "shared.ownership",
    "from_url": "api.from_url",
    "open": "api.open",
    "repair": "backup.repair",
    "restore": "backup.restore",
    "serve": "server.serve",
    "set_access": "server.access",
    "verify": "backup.verify",
}


def _compile_operator(name: str, argument: Any) -> Any:
    from velocity.py.language.document_operators import COMPILERS

    return COMPILERS[name](argument)


def _build_frame(documents: list[Document]) -> Any:
    from velocity.py.api.dataframes.frames import of_documents

    return of_documents(documents)


# The core cannot import the Python layer. This is the only module that is certain to have run.
set_operator_compiler(_compile_operator)
set_frame_builder(_build_frame)
del set_frame_builder, set_operator_compiler


@_atexit.register  # already now, so that it runs after the application's exit handlers
def _close_all() -> None:
    if "velocity.py.runtime.shutdown" in _sys.modules:  # otherwise nothing is open
        from velocity.py.runtime.shutdown import close_all

        close_all()


def __dir__() -> list[str]:
    return sorted({*globals(), *_MODULE_OF})


if not TYPE_CHECKING:  # so that type checkers report unknown names

    def __getattr__(name: str) -> Any:
        from importlib import import_module

        if name in _SUBMODULES:
            return import_module(f"velocity.{name}")
        if name not in _MODULE_OF:
            raise AttributeError(f"module 'velocity' has no attribute {name!r}")
        value = globals()[name] = getattr(import_module(f"velocity.py.{_MODULE_OF[name]}"), name)
        return value
