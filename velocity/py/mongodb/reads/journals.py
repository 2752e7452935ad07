"""Keeps a strong snapshot read through a router from waiting for the periodic flush of a journal.

A shard that is behind the read's time logs a no-op, and waits until a majority has it. Secondaries
flush it at once, but the primary does not. That matters if the secondaries are not a majority.
"""

from weakref import WeakKeyDictionary

from bson import Timestamp
from pymongo.client_session import ClientSession

from velocity.py.mongodb.client import transactions
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.layout import Stored

MEMBERS_MIN = 3  # of a shard whose secondaries are a majority
_NO_ID = {"_id": {"$lt": ""}}  # a range of hashed ids reaches every shard, and this one is empty

_depends: WeakKeyDictionary[Connection, dict[str, bool]] = WeakKeyDictionary()


def depends_on_primaries(connection: Connection, stored_name: str, query: Stored) -> bool:
    """Whether the first query of a collection has met a shard with few members."""
    known = _depends.setdefault(connection, {})
    if stored_name not in known:
        find = {"find": stored_name, "filter": query}
        reply = connection.database.command({"explain": find, "verbosity": "queryPlanner"})
        shards = reply.get("queryPlanner", {}).get("winningPlan", {}).get("shards", ())
        members = [each["connectionString"].count(",") + 1 for each in shards]
        known[stored_name] = min(members, default=MEMBERS_MIN) < MEMBERS_MIN
    return known[stored_name]


def flush(connection: Connection, stored_name: str, query: Stored) -> Timestamp:
    """Return a time after the acknowledged writes of a query's shards, which all have committed."""

    def visit(session: ClientSession) -> Timestamp:
        connection.collection(stored_name).find_one(query or _NO_ID, ["_id"], session=session)
        assert session.cluster_time is not None
        time: Timestamp = session.cluster_time["clusterTime"]
        return time

    return transactions.read(connection, visit)
