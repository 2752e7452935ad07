"""Updates the graph of a process that was assigned or has finished, as the ColonyOS server does.

The result is that of ProcessGraph.resolve(), but a step reads only its own edges and the counters.
It walks the graph if that is not known to be resolved, or would stop without having succeeded.
"""

from __future__ import annotations

import sys
from datetime import datetime
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import before_commit_wait
from velocity._core.errors import NotFoundError
from velocity.py.colonyos.constants import CANCELLED, FAILED, RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.processes.documents import list_text
from velocity.py.colonyos.processes.lazy import list_of
from velocity.py.colonyos.processes.transitions import failed, put_in_state
from velocity.py.colonyos.processes.unresolved import RESOLVED
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data
from velocity.py.colonyos.workflows import counters
from velocity.py.colonyos.workflows.full_walk import walk_graph
from velocity.py.colonyos.workflows.graphs import put_graph_in_state

EDGES_INLINE = 64  # a step with more leaves the event loop
BYTES_INLINE = 256 << 10  # likewise, for the documents that it rewrites


def resolve_graph(data: Data, step: Step, process: Document, moment: datetime) -> None:
    """Resolve the graph, if any, of a process that this transaction has changed.

    A graph that lacks a process fails. Retention removes processes, and an imported site can have
    workflows that the ColonyOS server stored only in part.
    """
    id = process["processgraphid"]
    graph = step.peek("processgraphs", {"_id": id}, ["state", RESOLVED]) if id else None
    if graph is None:
        return
    if graph.get(RESOLVED) and _advance(data, step, graph, process.id, moment):
        step.require_unchanged("processgraphs", graph)
        return
    try:
        walk_graph(data, step, id, moment)
    except NotFoundError as error:
        members = step.find_committed("processes", {"processgraphid": id})
        fail_unfinished(data, step, id, [each.id for each in members], [str(error)], moment)


def _advance(data: Data, step: Step, graph: Document, process_id: str, moment: datetime) -> bool:
    """Resolve a graph by the counters. Return False if it must be walked instead."""
    process = step.get("processes", process_id)
    state = process["state"]
    if state == FAILED and process["children"]:
        fail_members(data, step, graph.id, moment)
        return True
    if state == WAITING and not counters.has_other_started(data, step, process):
        return False
    if state in (SUCCESS, FAILED):
        released = release_children(step, process, process["children"])
        if released is None:
            return False
        is_active = any(each["state"] == WAITING for each in released)
        if not is_active and not counters.has_other_active(step, process):
            return state == SUCCESS and _succeed(data, step, process, moment)
    if state == FAILED and graph["state"] != FAILED:
        put_graph_in_state(step, graph.id, FAILED, moment)
    elif graph["state"] not in (RUNNING, FAILED, CANCELLED):
        put_graph_in_state(step, graph.id, RUNNING, moment)
    return True


def _succeed(data: Data, step: Step, last: Document, moment: datetime) -> bool:
    """End the graph and return True, if all of its processes have succeeded."""
    if not counters.have_others_succeeded(data, last):
        return False
    put_graph_in_state(step, last["processgraphid"], SUCCESS, moment)
    return True


def release_children(step: Step, parent: Document, ids: list[str]) -> list[Document] | None:
    """Release and return those of a successful parent's children that wait for no other.

    The parents' own states decide, so no child is released early. Returns None, and releases
    nothing, if a child or one of its parents is missing or contradicts the counters.
    """
    if len(ids) > EDGES_INLINE:
        before_commit_wait()
    free = counters.without_other_parents(step, parent, ids)
    children = [each for each in step.get_many("processes", free) if each is not None]
    if sum(map(sys.getsizeof, children)) > BYTES_INLINE:
        before_commit_wait()
    others = list({id for child in children for id in child["parents"]} - {parent.id})
    states = [each["state"] for each in _parents(step, others, "state")]
    if len(children) < len(free) or states.count(SUCCESS) < len(others):
        return None
    released = [each for each in children if each["waitforparents"]]
    for child in released:
        step.update("processes", child.id, {"waitforparents": False})
    return released


def fail_members(data: Data, step: Step, graph_id: str, moment: datetime) -> None:
    """Fail a graph and all of its processes, because a parent has. Only their states change."""
    before_commit_wait()
    for each in step.find_committed("processes", {"processgraphid": graph_id}):
        process = step.get("processes", each.id)
        if process["state"] != FAILED:
            step.update("processes", each.id, put_in_state(process, FAILED, data.sequence.next()))
    put_graph_in_state(step, graph_id, FAILED, moment)


def fail_for_input(
    data: Data, step: Step, graph_id: str, ids: list[str], error: Exception, moment: datetime
) -> None:
    """Fail a graph because the input of one of its processes is too large to store."""
    reasons = [f"the workflow cannot store the input of a process: {error}"]
    fail_unfinished(data, step, graph_id, ids, reasons, moment)


def fail_unfinished(
    data: Data, step: Step, graph_id: str, ids: list[str], reasons: list[str], moment: datetime
) -> None:
    """Fail a graph, and those of the processes that have not finished.

    Unlike resolve_graph, this does not write finished processes, whose outputs may exceed the size
    of a transaction in a cluster.
    """
    for id in ids:
        process = step.get("processes", id)
        if process is not None and process["state"] in (WAITING, RUNNING):
            step.update("processes", id, failed(process, reasons, moment, data.sequence.next()))
    put_graph_in_state(step, graph_id, FAILED, moment)


def parents_output(step: Step, process: Document) -> dict[str, Any]:
    """Return the field `in` of a process with parents: the concatenation of their outputs."""
    parents = process["parents"]
    if not parents:
        return {}
    texts = [each["out"] for each in _parents(step, parents, "out")]
    if sum(map(len, texts)) > BYTES_INLINE:
        before_commit_wait()
    return {"in": list_text([value for text in texts for value in list_of(text)], "in")}


def _parents(step: Step, ids: list[str], field: str) -> list[Document]:
    """Return those that exist, in order. They have finished, so the commit does not check them."""
    if len(ids) > EDGES_INLINE:
        before_commit_wait()
    found = step.peek_many("processes", ids, [field]) if ids else {}
    return [found[id] for id in ids if id in found]
