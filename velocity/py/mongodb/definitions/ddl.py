"""Creates, alters and drops the MongoDB collections that store one of ours."""

import math
import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from bson import MaxKey, MinKey

from velocity._core.errors import ConfigError, PermissionDeniedError, UnavailableError
from velocity._core.loggers import logger
from velocity.py.mongodb.client.connection import Connection, StoredCollection
from velocity.py.mongodb.client.errors import (
    CANNOT_CREATE_INDEX,
    INDEX_NOT_FOUND,
    NAMESPACE_EXISTS,
    RejectedError,
)
from velocity.py.mongodb.definitions import placement
from velocity.py.mongodb.definitions.definition import Definition, keys_name
from velocity.py.mongodb.definitions.indexes import INDEX_PREFIX, stored_index
from velocity.py.mongodb.definitions.placement import Zone
from velocity.py.mongodb.layout import Stored
from velocity.py.records.index_info import IndexDefinition

TIMEOUT_MIN = 120.0  # seconds; a command waits for all shards and for their open transactions
TOMBSTONE_ATTEMPTS = 100
CONFLICT_PAUSE = 0.05  # seconds

# The server's error codes.
CONFLICTING_OPERATION = 117  # another client is altering the collection
UUID_MISMATCH = 361


def create_documents(
    connection: Connection, entries: StoredCollection, definition: Definition
) -> None:
    """`entries` is the catalog."""
    options = {"changeStreamPreAndPostImages": {"enabled": True}, **_validator(definition)}
    _run(connection, {"create": definition.stored_name, **options})
    zone = partial(placement.choose, connection, entries, definition)
    _distribute(connection, definition.stored_name, definition.sharded, zone)
    create_expiry_index(connection, definition.stored_name)


def create_keys(connection: Connection, definition: Definition) -> None:
    """Create the collection for the keys of unique indexes, unless it exists."""
    zone = partial(placement.zone_of, connection, definition.stored_name)
    name = keys_name(definition.stored_name)
    _distribute(connection, name, definition.sharded, zone)  # first, because it may be denied
    create_expiry_index(connection, name, "x")


def create_expiry_index(connection: Connection, name: str, path: str = "_v.x") -> None:
    index = {"name": "expiry", "key": {path: 1}, "expireAfterSeconds": 0, "sparse": True}
    build_indexes(connection, name, [index])


def create_indexes(
    connection: Connection, stored_name: str, indexes: Iterable[IndexDefinition]
) -> None:
    """Build those of the indexes that do not exist. Raises ConfigError if there are too many."""
    specifications = {
        index.name: {"name": index.name, "key": index.keys}
        | ({"partialFilterExpression": index.partial} if index.partial else {})
        for index in map(stored_index, indexes)
    }
    if not specifications:
        return
    try:
        build_indexes(connection, stored_name, list(specifications.values()), math.inf)
    except RejectedError as error:
        if error.code != CANNOT_CREATE_INDEX or "too many indexes" not in str(error.__cause__):
            raise
        raise ConfigError(
            "a collection on MongoDB must have at most 61 indexes, or 62 if it is not sharded. "
            "Drop an index first"
        ) from error


def build_indexes(
    connection: Connection, name: str, specifications: list[Stored], seconds: float | None = None
) -> None:
    """Build MongoDB indexes on a majority. By default, a build would wait for every member."""
    command = {"createIndexes": name, "indexes": specifications, "commitQuorum": "majority"}
    _run(connection, command, seconds=seconds)


def check_alterable(connection: Connection, definition: Definition) -> None:
    """Raise PermissionDeniedError if `enforce` would."""
    _run(connection, {"collMod": definition.stored_name})


def check_shardable(connection: Connection) -> None:
    """Raise PermissionDeniedError if the user may not shard. The command enables nothing new."""
    if connection.is_sharded:
        _run(connection, {"enableSharding": connection.database.name}, admin=True)


def enforce(connection: Connection, definition: Definition) -> None:
    """Make the server reject the writers of earlier generations."""
    _run(connection, {"collMod": definition.stored_name, **_validator(definition)})
    if definition.sharded:
        # Waits for a transaction that passed one shard's validator, and is committing on the rest.
        _run(connection, {"collMod": definition.stored_name})


def index_names(connection: Connection, stored_name: str, prefix: str = INDEX_PREFIX) -> set[str]:
    """Return the names of MongoDB indexes, built or not. By default, of those that serve ours."""
    with connection.call():
        names = [index["name"] for index in connection.collection(stored_name).list_indexes()]
    return {name for name in names if name.startswith(prefix)}


def drop_unused_indexes(connection: Connection, definition: Definition, names: set[str]) -> None:
    """Drop those of the indexes that a definition does not need, or abort their builds."""
    needed = {index.name for index in map(stored_index, definition.indexes)}
    needed |= _substitutes(connection, definition, names)
    for name in names - needed:
        drop_index(connection, definition.stored_name, name)


def drop_index(connection: Connection, stored_name: str, name: str) -> None:
    _run(connection, {"dropIndexes": stored_name, "index": name}, tolerated=INDEX_NOT_FOUND)


def _substitutes(connection: Connection, definition: Definition, names: set[str]) -> set[str]:
    """Return the indexes that an earlier version may have built in place of missing ones."""
    paths = {next(iter(its.keys)) for _, its in definition.stored_indexes if its.name not in names}
    if not paths:
        return set()
    with connection.call():
        built = connection.collection(definition.stored_name).list_indexes()
        return {index["name"] for index in built if next(iter(index["key"])) in paths}


def delete_keys(connection: Connection, stored_name: str, tokens: list[int]) -> None:
    """Delete the keys of unique indexes that no longer exist."""
    with connection.call(math.inf, writes=True):
        connection.collection(keys_name(stored_name)).delete_many({"index": {"$in": tokens}})


def drop(connection: Connection, stored_name: str) -> None:
    for name in (keys_name(stored_name), stored_name):
        _run(connection, {"drop": name})


def replace_with_tombstone(connection: Connection, stored_name: str, catalog: str) -> None:
    """Drop a collection, and leave a view that fails all reads and writes.

    Without it, a write through an old handle would create the collection again and succeed.
    Several clients may do this at once, so the drop specifies a UUID, which spares the view.
    """
    failing = [{"$limit": 1}, {"$replaceWith": "$dropped_collection"}]
    view = {"create": stored_name, "viewOn": catalog, "pipeline": failing}
    for _ in range(TOMBSTONE_ATTEMPTS):
        with connection.call(max(connection.timeout, TIMEOUT_MIN)):
            found = next(connection.database.list_collections(filter={"name": stored_name}), None)
        if found is not None and found["type"] == "view":
            break
        if found is not None:
            command = {"drop": stored_name, "collectionUUID": found["info"]["uuid"]}
            _run(connection, command, tolerated=UUID_MISMATCH)
        if _run(connection, view, tolerated=NAMESPACE_EXISTS):
            break
    else:
        raise UnavailableError(
            "concurrent writes keep creating the dropped collection. Stop them, and retry",
            "unknown",
        )
    _run(connection, {"drop": keys_name(stored_name)})


def _validator(definition: Definition) -> Stored:
    return {"validator": {"_v.g": {"$gte": definition.required_generation}}}


def _distribute(
    connection: Connection, name: str, sharded: bool, find_zone: Callable[[], Zone | None]
) -> None:
    namespace = f"{connection.database.name}.{name}"
    if sharded:
        _run(connection, {"shardCollection": namespace, "key": {"_id": "hashed"}}, admin=True)
    elif connection.is_sharded:
        try:
            if zone := find_zone():
                _place(connection, namespace, zone)
        except PermissionDeniedError:
            logger.info("%s stays on the primary shard: the user may not manage zones", namespace)


def _place(connection: Connection, namespace: str, zone: Zone) -> None:
    """An empty collection gets its only chunk in the zone at once, without a migration."""
    if zone.new_shard is not None:
        _run(connection, {"addShardToZone": zone.new_shard, "zone": zone.name}, admin=True)
    ids = {"updateZoneKeyRange": namespace, "min": {"_id": MinKey()}, "max": {"_id": MaxKey()}}
    _run(connection, {**ids, "zone": zone.name}, admin=True)
    try:
        _run(connection, {"shardCollection": namespace, "key": {"_id": 1}}, admin=True)
    except PermissionDeniedError:
        _run(connection, {**ids, "zone": None}, admin=True)
        raise


def _run(
    connection: Connection,
    command: dict[str, Any],
    tolerated: int = 0,
    admin: bool = False,
    seconds: float | None = None,
) -> bool:
    """Run a command. Return False if it fails with the tolerated error code."""
    patience = max(connection.timeout, TIMEOUT_MIN)
    deadline = time.monotonic() + patience
    while True:
        try:
            connection.command(command, seconds or patience, admin)
            return True
        except RejectedError as error:
            if error.code == tolerated:
                return False
            if error.code != CONFLICTING_OPERATION or time.monotonic() > deadline:
                raise
        time.sleep(CONFLICT_PAUSE)
