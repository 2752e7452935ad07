"""Names the privilege that a user lacks. MongoDB's own message quotes the command instead."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from velocity._core.errors import PermissionDeniedError

# The actions that a command or the first stage of a pipeline requires, unless that is only `find`.
_ACTIONS = {
    "insert": ("insert",),
    "update": ("update", "insert"),
    "delete": ("remove",),
    "findAndModify": ("find", "update", "insert", "remove"),
    "create": ("createCollection",),
    "createIndexes": ("createIndex",),
    "drop": ("dropCollection",),
    "dropIndexes": ("dropIndex",),
    "shardCollection": ("enableSharding",),
    "$changeStream": ("find", "changeStream"),
    "$collStats": ("collStats",),
    "$indexStats": ("indexStats",),
    "$currentOp": ("inprog",),
}
_READS = ("find", "getMore", "count", "distinct", "explain", "aggregate")

# Built-in roles, from the least powerful, with the actions that they add.
_DATABASE_ROLES = {
    "read": ("find", "changeStream", "collStats", "dbStats", "listCollections", "listIndexes"),
    "readWrite": (
        "insert", "update", "remove", "createCollection", "createIndex", "dropCollection",
        "dropIndex",
    ),
    "dbAdmin": ("collMod", "compact", "validate"),
}  # fmt: skip
_ADMIN_ROLES = {
    "clusterMonitor": (
        "getParameter", "indexStats", "inprog", "listShards", "replSetGetStatus", "serverStatus",
    ),
    "enableSharding": ("enableSharding",),
    "clusterManager": ("appendOplogNote",),
}  # fmt: skip
_ON_DATABASE = {"enableSharding", "indexStats"}.union(*_DATABASE_ROLES.values())


def actions_of(command: str) -> tuple[str, ...]:
    """Return the actions that a command may require. Most commands have one of their own name."""
    is_read = command in _READS or command.startswith("$")
    return _ACTIONS.get(command, ("find",) if is_read else (command,))


def missing(actions: Iterable[str], status: Mapping[str, Any], database: str) -> list[str]:
    """Return the actions that the reply to `connectionStatus` does not list for a database."""
    granted: set[str] = set()
    for privilege in status["authInfo"]["authenticatedUserPrivileges"]:
        resource = privilege["resource"]
        if resource.get("db", "") in ("", database) and not resource.get("collection"):
            granted.update(privilege["actions"])
    return [] if "anyAction" in granted else [each for each in actions if each not in granted]


def denied(actions: Iterable[str], database: str) -> PermissionDeniedError:
    """Return the error for missing actions, which names a role for each."""
    by_remedy: dict[tuple[str, str], list[str]] = {}
    for action in actions:
        resource = f"database {database!r}" if action in _ON_DATABASE else "the cluster"
        by_remedy.setdefault((resource, _role(action, database)), []).append(action)
    lacks = " and ".join(f"{', '.join(each)} on {where}" for (where, _), each in by_remedy.items())
    roles = " and ".join(role for _, role in by_remedy)
    return PermissionDeniedError(f"the MongoDB user lacks the privilege {lacks}. Grant {roles}")


def _role(action: str, database: str) -> str:
    for roles, where in ((_DATABASE_ROLES, database), (_ADMIN_ROLES, "admin")):
        for role, actions in roles.items():
            if action in actions:
                return f"the role {role} on {where!r}"
    return "a role with that action"
