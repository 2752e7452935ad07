"""The figures of `stats`, from the server's metadata and from counts of bounded cost."""

import time
from collections import Counter
from contextlib import suppress
from dataclasses import fields
from typing import Any, NamedTuple

from pymongo.errors import OperationFailure
from pymongo.read_concern import ReadConcern

from velocity._core.errors import NotFoundError, PermissionDeniedError
from velocity.py.mongodb.client.connection import Connection, StoredCollection
from velocity.py.mongodb.client.errors import UNAUTHORIZED, code_of
from velocity.py.mongodb.definitions.catalog import Catalog
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.reads.sizes import count_live, expired
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.streams.clock import current_sequence
from velocity.py.monitoring.measured import UNMEASURED
from velocity.py.records.results import Stats

COUNTED_MAX = 1000  # documents; the size of a larger collection is estimated
EXPIRED_MAX = 100_000  # documents that an estimate subtracts
_SHARD_SIZES: list[Stored] = [
    {"$collStats": {"storageStats": {}}},
    {"$project": {"shard": 1, "storageStats.count": 1, "storageStats.numOrphanDocs": 1}},
]


class _Size(NamedTuple):
    documents: int
    is_estimated: bool
    by_shard: dict[str, int] | None  # includes expired documents; None without the privilege


def counters(connection: Connection, catalog: Catalog) -> dict[str, Any]:
    """Return the counters for `Stats.of`."""
    sizes = []
    for definition in catalog.all():
        with suppress(NotFoundError), catalog.using(definition), connection.call():
            sizes.append(_size(connection.collection(definition.stored_name)))
    found: dict[str, Any] = {
        "collections": len(sizes),
        "documents": sum(size.documents for size in sizes),
        "estimated_collections": sum(size.is_estimated for size in sizes),
    }
    missing = []
    try:
        found |= _storage(connection)
    except PermissionDeniedError:
        missing.append("dbStats")
    try:
        found["sequence"] = found["durable_sequence"] = current_sequence(connection)
    except PermissionDeniedError:
        missing.append("changeStream")
    if any(size.by_shard is None for size in sizes):
        missing.append("collStats")
    elif connection.is_sharded:
        by_shard: Counter[str] = Counter()
        for size in sizes:
            by_shard.update(size.by_shard)
        found["shard_documents"] = dict(sorted(by_shard.items()))
    if missing:
        found["missing_privileges"] = missing
    measured = {*found, "uptime", "extra"}
    return found | {UNMEASURED: [each.name for each in fields(Stats) if each.name not in measured]}


def estimated_count(source: Source) -> int:
    with source.call():
        return _size(source.connection.collection(source.definition.stored_name)).documents


def storage_by_shard(connection: Connection) -> dict[str, Stored]:
    """Return each shard's reply to dbStats by its replica set. Call it within `Connection.call`."""
    reply = connection.database.command("dbStats")
    shards = reply.get("raw", {"the server": reply})
    return {address.partition("/")[0]: each for address, each in shards.items()}


def _storage(connection: Connection) -> dict[str, int]:
    with connection.call():
        shards = storage_by_shard(connection).values()
    names = {"disk_usage": "totalSize", "data_bytes": "dataSize", "index_bytes": "indexSize"}
    sums = {ours: sum(int(each[theirs]) for each in shards) for ours, theirs in names.items()}
    return {**sums, "shards": len(shards)}


def _size(documents: StoredCollection) -> _Size:
    by_shard = _stored_by_shard(documents)
    stored = documents.estimated_document_count() if by_shard is None else sum(by_shard.values())
    now = time.time_ns()
    if stored <= COUNTED_MAX:
        return _Size(count_live(documents, now), False, by_shard)
    live = stored - documents.count_documents(expired(now), limit=EXPIRED_MAX)
    return _Size(max(live, 0), True, by_shard)


def _stored_by_shard(documents: StoredCollection) -> dict[str, int] | None:
    """Orphans, the copies that a migration has left on a shard, are excluded."""
    try:
        shards = list(documents.with_options(read_concern=ReadConcern()).aggregate(_SHARD_SIZES))
    except OperationFailure as error:
        if code_of(error) != UNAUTHORIZED:
            raise
        return None
    stored = ((each.get("shard", ""), each["storageStats"]) for each in shards)
    return {name: int(each["count"] - each.get("numOrphanDocs", 0)) for name, each in stored}
