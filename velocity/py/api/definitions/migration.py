"""The part of `migrate_types` that all backends share."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from velocity._core.errors import ConfigError, NotFoundError
from velocity.py.api.definitions.definition import is_queue
from velocity.py.api.writes.outcomes import finishing
from velocity.py.schema.type_paths import checked_types

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection


def migrate_types(collection: Collection, types: Mapping[str, str]) -> Collection:
    types = checked_types(types)
    try:
        reject_queue(collection)
        collection._backend.migrate_types(collection, types)
    except NotFoundError:  # of processes that all migrate when they start, one is the first
        current = collection._backend.collection(collection.name)
        if not collection._is_legacy or current._is_legacy:
            raise
        return migrate_types(current, types)
    with finishing("The collection was migrated"):
        return collection._backend.collection(collection.name)


def reject_queue(collection: Collection) -> None:
    if is_queue(collection.indexes):
        raise ConfigError(
            f"cannot migrate {collection.name!r}, because it is a queue",
            remedy="It stores decimals, dates and naive datetimes without that, in a cluster once "
            "all nodes are upgraded",
        )
