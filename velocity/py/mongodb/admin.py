"""MongoAdmin: monitoring and maintenance."""

from __future__ import annotations

from velocity.py.backends.storage.backend import StorageAdmin


class MongoAdmin(StorageAdmin):
    """The monitoring and maintenance calls of a MongoDB database."""
