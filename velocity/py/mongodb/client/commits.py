"""Waits for the commits across shards that a snapshot could otherwise see in part.

A shard that has prepared a transaction must make a snapshot read wait for its outcome. MongoDB 7.0
does that for the first reply of a cursor, but later replies can have the old documents. A router
reads all results of a pipeline or a count from later replies.
"""

import time

from bson import Timestamp

from velocity.py.mongodb.client.connection import POLL, Connection
from velocity.py.mongodb.layout import Stored

_COORDINATOR = "twoPhaseCommitCoordinator"
_UNPREPARED = ["inactive", "writingParticipantList", "deletingCoordinatorDoc"]
_COMMITTING: list[Stored] = [
    {"$currentOp": {"allUsers": True, "idleSessions": True}},
    {"$match": {f"{_COORDINATOR}.state": {"$exists": True, "$nin": _UNPREPARED}}},
    {"$project": {"session": f"${_COORDINATOR}.lsid", "number": f"${_COORDINATOR}.txnNumber"}},
]
_PAUSE_MAX = 0.05  # seconds


def router_time(connection: Connection) -> Timestamp:
    """Return the time that a router would select for a snapshot read."""
    with connection.call():
        latest: Timestamp = connection.client.admin.command("ping")["$clusterTime"]["clusterTime"]
    return latest


def await_commits(connection: Connection) -> None:
    """Wait until all shards have applied the commits up to the latest time that this client knows.

    The first command carries that time to the shards, so that commits which it does not list get a
    later one. Raises UnavailableError after the database's timeout, and PermissionDeniedError
    without the privilege inprog.
    """
    with connection.call():
        waiting, pause = _committing(connection), POLL
        while waiting:
            time.sleep(pause)
            pause = min(2 * pause, _PAUSE_MAX)
            waiting &= _committing(connection)


def _committing(connection: Connection) -> set[str]:
    return set(map(repr, connection.client.admin.aggregate(_COMMITTING)))
