"""The interfaces for writing a storage backend. See docs/guides/storage-backends.md."""

from velocity._core.engine import make_documents
from velocity.py.api.backend import (
    Admin,
    Backend,
    BackendSnapshot,
    Capabilities,
    DocumentScan,
    Op,
    unsupported,
)
from velocity.py.api.handles import CollectionHandle
from velocity.py.api.methods import METHODS, Access, Call, Method, Target
from velocity.py.api.schemes import ConnectOptions, register_backend
from velocity.py.external.backend import StorageAdmin, StorageBackend
from velocity.py.external.handle import StorageCollection
from velocity.py.external.primitives import CatalogEntry, Change, Record
from velocity.py.records.index_info import IndexDefinition

__all__ = [
    "METHODS",
    "Access",
    "Admin",
    "Backend",
    "BackendSnapshot",
    "Call",
    "Capabilities",
    "CatalogEntry",
    "Change",
    "CollectionHandle",
    "ConnectOptions",
    "DocumentScan",
    "IndexDefinition",
    "Method",
    "Op",
    "Record",
    "StorageAdmin",
    "StorageBackend",
    "StorageCollection",
    "Target",
    "make_documents",
    "register_backend",
    "unsupported",
]
