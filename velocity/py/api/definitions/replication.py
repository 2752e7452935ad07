"""Finds the collections whose consistency level keeps them on one node of a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from velocity._core.errors import ConfigError
from velocity.py.records.enums import Consistency

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.api.database import VelocityDB


def is_unreplicated(db: VelocityDB, collection: Collection) -> bool:
    """Return whether the database has other nodes, which do not share this collection."""
    if collection.consistency is not Consistency.LOCAL:
        return False
    try:
        db.cluster.members()
    except ConfigError:
        return False
    return True
