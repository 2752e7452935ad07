"""Implements `import_file` for collections."""

import os
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from velocity._core.errors import SchemaError, VelocityError
from velocity._core.suggestions import did_you_mean
from velocity.py.api.backend import Capabilities
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.handles import ProxyCollection
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.records.importing import ImportOptions, ImportReport, Paths
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.spelling import keyword_spelling
from velocity.py.tools.transfer.documents import Model
from velocity.py.tools.transfer.generated_ids import state_directory
from velocity.py.tools.transfer.importing import import_files
from velocity.py.tools.transfer.progress import NoProgress
from velocity.py.tools.transfer.settings import settings_of


def import_file(
    collection: Collection, path: Paths, options: Mapping[str, Any], model: Model | None = None
) -> ImportReport:
    known = ImportOptions.__annotations__
    for name in options.keys() - known.keys():
        advice = did_you_mean(name, known)
        raise TypeError(f"import_file() got an unexpected keyword argument {name!r}{advice}")
    try:
        with keyword_spelling():
            settings = settings_of(collection.name, options)
            return import_files(_paths(path), settings, _Target(collection), model)
    except InputError as error:
        raise SchemaError(str(error)) from None


def _paths(path: Paths) -> list[str]:
    if hasattr(path, "read"):
        raise TypeError(f"path must be a path or a list of paths, got {type(path).__name__}")
    given = [path] if isinstance(path, (str, bytes, os.PathLike)) else path
    paths = [os.path.expanduser(os.fsdecode(each)) for each in given]
    if not paths:
        raise InputError("the list of files is empty")
    for each in paths:
        os.stat(each)
    return [os.path.abspath(each) if each == "-" else each for each in paths]


class _Target:
    """The database of one collection."""

    shard = True

    def __init__(self, collection: Collection) -> None:
        self._db = VelocityDB(backend=collection._backend)
        while isinstance(collection, ProxyCollection):  # which the backend's primitives do not take
            collection = collection._inner
        collection._check_writable()
        self._collection = collection

    def capabilities(self) -> Capabilities:
        return self._db.capabilities

    def find(self, name: str) -> Collection:
        return self._collection

    def open(self) -> VelocityDB:
        return self._db

    def seed_directory(self) -> str | None:
        if isinstance(self._db._backend, EmbeddedBackend):
            config = self._db.config
            return (
                str(config.data_dir)
                if config.storage_mode.durable and not config.read_only
                else None
            )
        with suppress(OSError):
            return state_directory()
        return None

    def progress(self, label: str, total: int | None) -> NoProgress:
        return NoProgress(label)

    def skipped(self, error: str) -> None:
        """The report lists it."""

    def stopped(self, error: BaseException, hint: str) -> None:
        if isinstance(error, VelocityError):
            error.amend(effect=f"The import stopped {hint}")
