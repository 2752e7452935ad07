"""The counters of a workflow: unfinished parents by child, and unfinished processes by state.

They are the indexes `unfinished_parents` and `graph_states`. The database updates them with every
write of a process, whoever makes it, and steps share no document that each would have to write.

A step needs to know only whether a counter is zero without its own process. If not, it finds one
of the counted processes as a witness, and commits only if that has not changed. So of two last
parents that finish at once, one conflicts and then releases the child. The witness is the last in
the queue, which is the least likely to change.

A query copies the whole witness, which may have thousands of children. A read by id copies at most
512 KiB. So a child's few parents are read by id, and a step reuses its witnesses.
"""

from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.constants import RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.storage.collections import UNFINISHED_IN_GRAPHS
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data

FEW_CHILDREN = 4  # for more, reading a witness's children is cheaper than a query for each
FEW_PARENTS = 4  # for more, a query is cheaper than reading each
_STATUS = ["processgraphid", "state", "waitforparents"]


def without_other_parents(step: Step, parent: Document, children: list[str]) -> list[str]:
    """Return those of the children that have no other unfinished parent."""
    fields = [*_STATUS, "children"] if len(children) > FEW_CHILDREN else _STATUS
    free: list[str] = []
    blocked: set[str] = set()
    is_unfinished = {parent.id: False}
    ends_layer = False  # a child with many parents is free, and its siblings are probably alike

    def blocks(witness: Document | None) -> bool:
        if witness is not None:
            blocked.update(witness.get("children", ()))
        return witness is not None

    def blocks_by_id(id: str) -> bool:
        if id not in is_unfinished:
            is_unfinished[id] = blocks(_witness_by_id(step, id, len(children)))
        return is_unfinished[id]

    for id in children:
        if id in blocked:
            continue
        if not ends_layer and (parents := _few_parents(step, id)):
            is_free = not any(map(blocks_by_id, reversed(parents)))
        else:
            counted = {"children": id, **UNFINISHED_IN_GRAPHS}
            is_free = ends_layer = not blocks(_witness(step, parent, counted, fields))
        if is_free:
            free.append(id)
    return free


def has_unfinished(step: Step, graph_id: str) -> bool:
    """Return True if a process of the graph is waiting or running. The commit does not check it."""
    unfinished = {**UNFINISHED_IN_GRAPHS, "processgraphid": graph_id}
    return step.peek("processes", unfinished, ["state"]) is not None


def has_other_active(step: Step, process: Document) -> bool:
    """Return True if another process of the graph is running or ready to be assigned."""
    for each in step.witnesses:
        is_other = each.id != process.id and each["processgraphid"] == process["processgraphid"]
        if is_other and not each["waitforparents"]:
            return True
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
    return _witness(step, process, counted, _STATUS) is not None


def _witness(
    step: Step, process: Document, counted: dict[str, Any], fields: list[str]
) -> Document | None:
    """Return the last match other than the process, and have the commit check it."""
    for side in ("$gt", "$lt"):
        others = {**counted, "sequence": {side: process["sequence"]}}
        if (found := step.peek("processes", others, fields, "-sequence")) is not None:
            return _rely_on(step, found)
    return None


def _few_parents(step: Step, id: str) -> list[str] | None:
    """Return the parents of a process, or None if it has many or is missing."""
    counted = {"children": id, **UNFINISHED_IN_GRAPHS}
    if step.has_more("processes", counted, "-sequence", FEW_PARENTS):
        return None  # without reading the process, which may be huge
    fields = {"state": 1, "parents": {"$slice": FEW_PARENTS + 1}}  # $slice alone keeps all fields
    child = step.peek("processes", {"_id": id}, fields)
    return None if child is None or len(child["parents"]) > FEW_PARENTS else child["parents"]


def _witness_by_id(step: Step, id: str, children_max: int) -> Document | None:
    """Return the process if it is unfinished, and have the commit check it."""
    fields = {**dict.fromkeys(_STATUS, 1), "children": {"$slice": children_max}}
    found = step.peek("processes", {"_id": id}, fields)
    return None if found is None or found["state"] > RUNNING else _rely_on(step, found)


def _rely_on(step: Step, witness: Document) -> Document:
    step.require_unchanged("processes", witness)
    step.witnesses += (witness,)
    return witness
