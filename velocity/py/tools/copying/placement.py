"""Recognizes the collections that VelocityDB itself creates with `shard=False`.

Release 0.2.0 recorded that argument only on a sharded MongoDB.
"""

from velocity.py.api.collection import Collection
from velocity.py.api.definitions.definition import Definition

_OF_CELERY = {f"celery_{each}" for each in ("beat", "bindings", "chords", "results", "revocations")}


def is_spread(collection: Collection) -> bool:
    """Whether its documents are on several shards, so that `shard=False` requires a new one."""
    connection = getattr(collection._backend, "connection", None)
    return getattr(connection, "is_sharded", False) and collection.shard


def belongs_on_one_shard(name: str, definition: Definition) -> bool:
    """Return whether VelocityDB creates such a collection with `shard=False`."""
    if definition.is_queue or name in _OF_CELERY:
        return True
    schema = definition.schema
    if schema is None or schema.name != name:
        return False
    from velocity.py.colonyos.storage.collections import LAYOUTS

    layout = LAYOUTS.get(name)
    return layout is not None and not layout.shard and layout.schema(name)._has_rules_of(schema)
