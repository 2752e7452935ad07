"""Stores the documents of another database, with their versions and times."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from velocity._core.document import Document
from velocity.py.api.backend import unsupported
from velocity.py.api.collection import Collection

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend


def load(backend: MongoBackend, collection: Collection, documents: Sequence[Document]) -> None:
    raise unsupported("load")
