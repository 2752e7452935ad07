"""The counters of a workflow: unfinished parents by child, and unfinished processes by state.

They are the indexes `unfinished_parents` and `graph_states`. The database updates them with every
write of a process, whoever makes it, and steps share no document that each would have to write.

A step needs to know only whether a counter is zero without its own process. If not, it finds one
of the counted processes as a witness, and commits only if that has not changed. So of two last
parents that finish at once, one conflicts and then releases the child. The witness is the last in
the queue, which is the least likely to change.
"""

from __future__ import annotations

from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.constants import RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.storage.collections import UNFINISHED_IN_GRAPHS
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data

FEW_CHILDREN = 4  # for more, reading a witness's children is cheaper than a query for each


def without_other_parents(step: Step, parent: Document, children: list[str]) -> list[str]:
    """Return those of the children that have no other unfinished parent."""
    fields = ["children" if len(children) > FEW_CHILDREN else "state"]
    free: list[str] = []
    blocked: set[str] = set()
    for id in children:
        if id not in blocked:
            witness = _witness(step, parent, {"children": id, **UNFINISHED_IN_GRAPHS}, fields)
            if witness is None:
                free.append(id)
            else:
                blocked.update(witness.get("children", ()))
    return free


def has_unfinished(step: Step, graph_id: str) -> bool:
    """Return True if a process of the graph is waiting or running. The commit does not check it."""
    unfinished = {**UNFINISHED_IN_GRAPHS, "processgraphid": graph_id}
    return step.peek("processes", unfinished, ["state"]) is not None


def has_other_active(step: Step, process: Document) -> bool:
    """Return True if another process of the graph is running or ready to be assigned."""
    # A concurrent step may end the last running one and release its child, so look twice.
    return any(_has_other(step, process, state) for state in (WAITING, RUNNING) * 2)


def has_other_started(data: Data, step: Step, process: Document) -> bool:
    """Return True if another process of the graph is running or has finished."""
    members = {"processgraphid": process["processgraphid"]}
    count = data.processes.count
    if _has_other(step, process, RUNNING):
        return True
    return count(members) > count({**UNFINISHED_IN_GRAPHS, **members})


def have_others_succeeded(data: Data, process: Document) -> bool:
    """Return True if all other processes of the graph have. This examines each of them."""
    members = {"processgraphid": process["processgraphid"]}
    others = {**members, "_id": {"$ne": process.id}, "state": SUCCESS}
    return data.processes.count(others) + 1 == data.processes.count(members)


def _has_other(step: Step, process: Document, state: int) -> bool:
    counted = {"processgraphid": process["processgraphid"], "waitforparents": False, "state": state}
    return _witness(step, process, counted, ["state"]) is not None


def _witness(
    step: Step, process: Document, counted: dict[str, Any], fields: list[str]
) -> Document | None:
    """Return the last match other than the process, and have the commit check it."""
    for side in ("$gt", "$lt"):
        others = {**counted, "sequence": {side: process["sequence"]}}
        if (found := step.peek("processes", others, fields, "-sequence")) is not None:
            step.require_unchanged("processes", found)
            return found
    return None
