"""Reads a document linearizably in one round trip, from a replica set of one member.

No other server can have become the primary, so its majority-committed data includes every
acknowledged write. The set may have grown since the driver last saw it, so the read also asks for
the version of the configuration. Members exchange that as `$replData`, which is not a public
interface: after any other reply, the caller reads as it does from a larger set.
"""

from contextlib import suppress

from pymongo.errors import PyMongoError

from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.layout import Stored


def find(
    connection: Connection, stored_name: str, id: str, projection: Stored | None
) -> list[Stored] | None:
    """Return a list with the document if it exists, or None unless the read was linearizable."""
    if (version := _configuration_version(connection)) is None:
        return None
    command = {
        "find": stored_name,
        "filter": {"_id": id},
        "projection": projection or {},
        "limit": 1,
        "singleBatch": True,
        "readConcern": {"level": "majority"},
        "$replData": 1,
    }
    with suppress(PyMongoError):
        reply = connection.database.command(command)
        member = reply.get("$replData", {})
        if member.get("isPrimary") and member.get("configVersion") == version:
            return list(reply["cursor"]["firstBatch"])
    return None


def _configuration_version(connection: Connection) -> int | None:
    """Return None unless the set has one member, apart from hidden ones, which nobody can elect."""
    match list(connection.client.topology_description.server_descriptions().values()):
        case [server] if len(server.all_hosts) == 1:
            return server.set_version
    return None
