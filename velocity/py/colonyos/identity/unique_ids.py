"""Keeps an id unique among the users or the executors of a colony, for callers that request it.

Stored ids may repeat, so no unique index can enforce this. Instead, every step that takes an id
writes one shared document, which makes concurrent ones conflict.
"""

from collections.abc import Mapping
from typing import Any

from velocity._core.errors import DuplicateKeyError, NotFoundError
from velocity.py.colonyos.storage.step import Step

_TAKEN = "ids"  # the id of the document that counts the ids taken


def take_id(
    step: Step, kind: str, id: str, among: Mapping[str, Any], owner: str | None = None
) -> None:
    """Raise DuplicateKeyError if a document that matches `among`, other than `owner`, has the id.

    `kind` is "user" or "executor".
    """
    taken = step.get("security", _TAKEN)  # before the query, so that it covers later writes
    if any(
        each.id != owner for each in step.find_committed(f"{kind}s", {**among, f"{kind}id": id})
    ):
        raise DuplicateKeyError(
            f"{kind} id {id!r} already exists in colony {among['colonyname']!r}"
        )
    step.put("security", _TAKEN, {"count": 1 if taken is None else taken["count"] + 1})


def change_id(kind: str, among: Mapping[str, Any], old: str, new: str, step: Step) -> None:
    """Change the id of the oldest match with that id. Raises NotFoundError, DuplicateKeyError."""
    found = step.find_committed(f"{kind}s", {**among, f"{kind}id": old}, "sequence", 1)
    if not found:
        raise NotFoundError(f"{kind} id {old!r} does not exist in colony {among['colonyname']!r}")
    take_id(step, kind, new, among, found[0].id)
    step.update(f"{kind}s", found[0].id, {f"{kind}id": new})
    move_automation(step, among["colonyname"], old, new)


def move_automation(step: Step, colony_name: str, old: str, new: str) -> None:
    """Give a member's crons and generators its new id, so that a server keeps starting them."""
    if old != new:
        for name in ("crons", "generators"):
            for each in step.find_committed(name, {"colonyname": colony_name, "initiatorid": old}):
                step.update(name, each.id, {"initiatorid": new})
