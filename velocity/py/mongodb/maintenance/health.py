"""The health checks of a MongoDB database. Each has a time limit, and none raises an error."""

from collections.abc import Mapping
from contextlib import suppress

from velocity._core.errors import (
    ConfigError,
    CorruptionError,
    PermissionDeniedError,
    StorageError,
    UnavailableError,
)
from velocity.py.external import abandoned
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.definitions import ddl
from velocity.py.mongodb.definitions.catalog import Catalog
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.maintenance import unsealed
from velocity.py.mongodb.maintenance.statistics import storage_by_shard
from velocity.py.monitoring.alerts import space_alert
from velocity.py.records.copying import MARKER

TIMEOUT_MAX = 20.0  # seconds; a router gives up on a shard, and names it, after 15
LIFETIME, LIFETIME_MAX = "transactionLifetimeLimitSeconds", 30
_FAILURES = ConfigError, PermissionDeniedError, StorageError, UnavailableError
_UNFINISHED = (
    "warning: a copy to this database is unfinished, so its data may be incomplete or outdated. "
    "Finish `velocity copy` before using it"
)


def checks(connection: Connection, catalog: Catalog) -> dict[str, str]:
    """Return the results by name. The checks end at the first server that does not respond."""
    seconds = min(connection.timeout, TIMEOUT_MAX)
    try:
        with connection.call(seconds):
            connection.database.command("ping")
    except _FAILURES as error:
        return {"connection": f"cannot reach {connection.location}: {error}"}
    found = {"connection": "ok"}
    try:
        with connection.call(seconds):
            shards = storage_by_shard(connection)
        found |= {"shards": "ok", "disk": _disks(shards)}
    except PermissionDeniedError:
        unchecked = "warning: not checked. Grant the dbStats privilege on the database"
        found |= {"shards": unchecked, "disk": unchecked}
    except _FAILURES as error:
        return found | {"shards": _outage(connection, seconds, error)}
    try:
        with connection.call(seconds):
            collections = catalog.with_leases()
            validators = _validators(connection)
        changes = abandoned.health_check(collections)
    except (*_FAILURES, CorruptionError) as error:
        return found | {"storage": f"cannot read the catalog: {error}"}
    copy = _UNFINISHED if any(entry.name == MARKER for entry, _ in collections) else "ok"
    found |= {"storage": "ok", "definitions": changes, "copy": copy, "validators": validators}
    found["indexes"] = _indexes(connection, catalog, seconds)
    return found | {"settings": _settings(connection, seconds)}


def _validators(connection: Connection) -> str:
    names = sorted(repr(each.name) for each in unsealed.unattended(connection))
    if not names:
        return "ok"
    return (
        f"warning: mongorestore may reject documents of these collections: {', '.join(names)}. "
        "Call compact() before the next mongodump"
    )


def _indexes(connection: Connection, catalog: Catalog, seconds: float) -> str:
    missing = []
    try:
        with connection.call(seconds):
            for each in catalog.all():
                built = ddl.index_names(connection, each.stored_name) if each.indexes else set()
                absent = (index for index, its in each.stored_indexes if its.name not in built)
                missing += [f"{index.name!r} of {each.name!r}" for index in absent]
    except (*_FAILURES, CorruptionError) as error:
        return f"warning: cannot list the indexes: {error}"
    if not missing:
        return "ok"
    return (
        f"warning: these indexes are not built as declared: {', '.join(missing)}. "
        "Call create_index for them again"
    )


def _disks(shards: Mapping[str, Stored]) -> str:
    for name, shard in sorted(shards.items()):
        total, used = int(shard.get("fsTotalSize", 0)), int(shard.get("fsUsedSize", 0))
        if alert := space_alert(total - used, total, name):
            return alert
    return "ok"


def _outage(connection: Connection, seconds: float, error: Exception) -> str:
    """Name the shards that have no primary, if this user may ask the router for them."""
    with suppress(*_FAILURES), connection.call(seconds):
        sets = connection.client.admin.command("connPoolStats").get("replicaSets", {})
        down = [
            f"shard {name} ({', '.join(host['addr'] for host in each['hosts'])}) has no primary"
            for name, each in sorted(sets.items())
            if not any(host["ok"] and host["ismaster"] for host in each["hosts"])
        ]
        if down:
            return f"{', '.join(down)}. Restart its members"
    return f"a shard is down or did not respond within {seconds:g} s: {error}"


def _settings(connection: Connection, seconds: float) -> str:
    if connection.is_sharded:
        return f"ok: a router does not report {LIFETIME}. Check it on each shard"
    try:
        with connection.call(seconds):
            limit = connection.client.admin.command({"getParameter": 1, LIFETIME: 1})[LIFETIME]
    except PermissionDeniedError:
        return f"ok: {LIFETIME} was not checked, which requires the getParameter privilege"
    except _FAILURES as error:
        return f"warning: cannot read {LIFETIME}: {error}"
    if limit <= LIFETIME_MAX:
        return "ok"
    return (
        f"warning: {LIFETIME} is {limit}, so a client that dies during a commit blocks writes of "
        f"its documents for that long. Set it to {LIFETIME_MAX} or less"
    )
