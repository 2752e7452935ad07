"""Chooses the shard of a collection with `shard=False`.

MongoDB creates unsharded collections on the database's primary shard. To be on another shard, a
collection is sharded by id, with all ids in a zone that has only that shard.

`moveCollection` is unsuitable: it requires 8.0, is slow even without documents, and only one can
run in a cluster. With a constant shard key, 7.0 would reject upserts by id.
"""

import random
import re
import time
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from velocity.py.mongodb.client.connection import Connection, StoredCollection
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.layout import Stored

CREATION_MAX = 30.0  # seconds for which an unfinished creation counts as concurrent


class Zone(NamedTuple):
    """`new_shard` must first be added to the zone, unless it is None."""

    name: str
    new_shard: str | None = None


def zone_of(connection: Connection, stored_name: str) -> Zone | None:
    """Return the zone of an existing collection. Raises PermissionDeniedError."""
    with connection.call():
        namespace = f"{connection.database.name}.{stored_name}"
        found = connection.client.config.tags.find_one({"ns": namespace})
    return None if found is None else Zone(found["tag"])


def choose(connection: Connection, entries: StoredCollection, new: Definition) -> Zone | None:
    """Return the zone of the shard with the fewest such collections, or None for the primary shard.

    Raises PermissionDeniedError.
    """
    with connection.call():
        if replaced := entries.find_one({"name": new.name}):  # by a migration
            return zone_of(connection, replaced["stored_name"])
        listed = connection.client.admin.command("listShards")["shards"]
        database = connection.client.config.databases.find_one({"_id": connection.database.name})
        if database is None:  # it has just been dropped
            return None
        zones = {each["_id"]: each.get("tags", ()) for each in listed if not each.get("draining")}
        primary = database["primary"]
        recent = {"state": "creating", "since": {"$gt": time.time() - CREATION_MAX}}
        if entries.count_documents(recent) > 1:  # all creators would see the same counts
            shard = random.choice(list(zones))
        else:
            shard = _least_used(connection, entries, zones, primary)
    name = f"velocity-{shard}"
    while any(name in each.get("tags", ()) for each in listed if each["_id"] != shard):
        name += "+"  # another shard has inherited the zone, and the balancer would use both
    return None if shard == primary else Zone(name, None if name in zones[shard] else shard)


def _least_used(
    connection: Connection,
    entries: StoredCollection,
    zones: Mapping[str, Sequence[str]],
    primary: str,
) -> str:
    """`zones` has the zones of each candidate. The primary shard wins a tie, as it needs none."""
    stored_names = rf"^{re.escape(connection.database.name)}\.velocity\.[^.]*\.[^.]*$"
    pipeline: list[Stored] = [
        {"$match": {"ns": {"$regex": stored_names}}},
        {"$sortByCount": "$tag"},
    ]
    groups = connection.client.config.tags.aggregate(pipeline)
    counts = {each["_id"]: each["count"] for each in groups}
    used = {shard: sum(counts.get(name, 0) for name in names) for shard, names in zones.items()}
    if primary in used:
        total = entries.count_documents({"state": "live", "sharded": False})
        used[primary] += total - sum(counts.values())
    return min(used, key=lambda shard: (used[shard], shard != primary))
