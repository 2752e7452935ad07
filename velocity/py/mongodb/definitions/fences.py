"""Makes the server reject the writers of earlier generations, with the privileges of the user.

The usual fence is the collection's validator, whose rejections clients answer by repeating the
write. Changing it needs `collMod`, which the role `readWrite` lacks. Such a user builds a *fence
index* instead: a geospatial index on the generation, for only the documents of earlier ones. A
number is no location, so MongoDB rejects every document that the index would cover.
"""

import math

from velocity._core.errors import PermissionDeniedError
from velocity.py.api.writes.attempts import Attempts
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.client.errors import VALIDATION_FAILED, RejectedError
from velocity.py.mongodb.definitions import ddl, sealing
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.definitions.indexes import INDEXES_MAX
from velocity.py.mongodb.layout import Stored

PREFIX = "fence_"  # and the lowest generation that the index admits
_ABSENT = f"{PREFIX}0"


class Fences:
    """Installs the fences of one connection."""

    def __init__(self, connection: Connection) -> None:
        self._connection, self._may_alter = connection, False

    def check_possible(self, definition: Definition) -> None:
        """Raise PermissionDeniedError if `install` would, so that no change is left half done."""
        if self._may_alter:
            return
        try:
            ddl.check_alterable(self._connection, definition)
            self._may_alter = True
        except PermissionDeniedError as denial:
            _check_buildable(self._connection, definition, denial)

    def install(self, definition: Definition) -> None:
        """Reject the writers of earlier generations, and drop the superseded fence indexes."""
        connection, superseded = self._connection, definition.required_generation
        try:
            ddl.enforce(connection, definition)
        except PermissionDeniedError as denial:
            self._may_alter = False
            _build(connection, definition, denial)
            superseded -= 1
        for name in ddl.index_names(connection, definition.stored_name, PREFIX):
            generation = name.removeprefix(PREFIX)
            if generation.isdecimal() and int(generation) <= superseded:
                ddl.drop_index(connection, definition.stored_name, name)


def _build(connection: Connection, definition: Definition, denial: PermissionDeniedError) -> None:
    """An outdated write before the build fails it. One during the build is already rejected."""
    generation = definition.required_generation
    index = {
        "name": f"{PREFIX}{generation}",
        "key": {"_v.g": "2dsphere"},
        "partialFilterExpression": {"_v.g": {"$lt": generation}},
    }
    attempts = Attempts("the enforcement of a definition", cause="writes of outdated clients")
    while attempts.begin():
        try:
            ddl.build_indexes(connection, definition.stored_name, [index], math.inf)
            break
        except RejectedError as error:
            if error.code != VALIDATION_FAILED:
                raise
        _check_no_orphans(connection, definition, denial)
        sealing.seal(connection, definition)
    if definition.sharded:  # waits for open transactions, as the second command of `enforce` does
        ddl.drop_index(connection, definition.stored_name, _ABSENT)


def _check_buildable(
    connection: Connection, definition: Definition, denial: PermissionDeniedError
) -> None:
    """The first two commands change nothing, but require the privileges."""
    ddl.drop_index(connection, definition.stored_name, _ABSENT)
    ddl.create_expiry_index(connection, definition.stored_name)
    names = ddl.index_names(connection, definition.stored_name, prefix="")
    if len(names - {f"{PREFIX}{definition.required_generation}"}) >= INDEXES_MAX:
        raise _needed(denial, f"collection {definition.name!r} has no room for another index")
    _check_no_orphans(connection, definition, denial)


def _check_no_orphans(
    connection: Connection, definition: Definition, denial: PermissionDeniedError
) -> None:
    """A shard indexes the copies of documents that have moved away, but nobody can seal them."""
    if not connection.is_sharded:
        return
    pipeline: list[Stored] = [
        {"$collStats": {"storageStats": {}}},
        {"$match": {"storageStats.numOrphanDocs": {"$gt": 0}}},
        {"$project": {"shard": 1}},
    ]
    with connection.call():
        shards = list(connection.collection(definition.stored_name, "local").aggregate(pipeline))
    if shards:
        reason = (
            f"documents of collection {definition.name!r} have moved between shards, and MongoDB "
            "has yet to delete their old copies, by default after 15 minutes"
        )
        raise _needed(denial, reason)


def _needed(denial: PermissionDeniedError, reason: str) -> PermissionDeniedError:
    return PermissionDeniedError(f"{denial}. The call needs it because {reason}")
