"""Updates the graph of a process that was assigned or has finished, as the ColonyOS server does.

The result is that of ProcessGraph.resolve(), but a step reads only its own edges and the counters.
It walks the graph if that is not known to be resolved, or would stop without having succeeded.
More children than fit in a batch are released after the step, by an operation.
"""

import sys
from datetime import datetime
from functools import partial
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import before_commit_wait
from velocity._core.errors import ConflictError, NotFoundError
from velocity.py.colonyos.constants import CANCELLED, FAILED, RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.processes.documents import list_text
from velocity.py.colonyos.processes.lazy import list_of
from velocity.py.colonyos.storage.batches import BATCH
from velocity.py.colonyos.storage.collections import RESOLVED
from velocity.py.colonyos.storage.operations import Operation, follow_up, in_progress, resumable
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, now
from velocity.py.colonyos.workflows import counters
from velocity.py.colonyos.workflows.endings import Ending, end_graph, end_processes, is_ending
from velocity.py.colonyos.workflows.full_walk import walk_graph
from velocity.py.colonyos.workflows.graphs import put_graph_in_state

EDGES_INLINE = 64  # a step with more leaves the event loop
BYTES_INLINE = 256 << 10  # likewise, for the documents that it rewrites
_RELEASE = "release children"


def resolve_graph(data: Data, step: Step, process: Document, moment: datetime) -> None:
    """Resolve the graph, if any, of a process that this transaction has changed.

    A graph that lacks a process fails. Retention removes processes, and an imported site can have
    workflows that the ColonyOS server stored only in part.
    """
    id = process["processgraphid"]
    graph = step.peek("processgraphs", {"_id": id}, ["state", RESOLVED]) if id else None
    if graph is None:
        return
    if graph["state"] in (FAILED, CANCELLED) and is_ending(data, id):
        if step.get("processes", process.id)["state"] == RUNNING:  # the next attempt skips it
            raise ConflictError(f"process graph {id!r} ended during the assignment")
        return
    has_advanced = graph.get(RESOLVED) and _advance(data, step, graph, process.id, moment)
    step.require_unchanged("processgraphs", graph)
    if not has_advanced:
        step.check_parts()
        _walk(data, step, process, moment)


def _walk(data: Data, step: Step, process: Document, moment: datetime) -> None:
    id = process["processgraphid"]
    try:
        walk_graph(data, step, id, moment)
    except NotFoundError as error:
        ending = Ending(id, FAILED, moment, str(error))
        end_processes(data, ending, [process.id], step)  # at once, in case it is being assigned
        end_graph(data, step, ending)


def _advance(data: Data, step: Step, graph: Document, process_id: str, moment: datetime) -> bool:
    """Resolve a graph by the counters. Return False if it must be walked instead."""
    process = step.get("processes", process_id)
    state = process["state"]
    if state == FAILED and process["children"]:
        end_graph(data, step, Ending(graph.id, FAILED, moment, overwrites=True))
        return True
    if state == WAITING and not counters.has_other_started(data, step, process):
        return False
    if state == SUCCESS and len(process["children"]) > BATCH and graph["state"] != SUCCESS:
        _release_later(step, graph.id, process.id)
    elif state in (SUCCESS, FAILED):
        released = release_children(step, process, process["children"])
        if released is None:
            return False
        is_active = any(each["state"] == WAITING for each in released)
        if not is_active and not counters.has_other_active(step, process):
            step.check_parts()  # a witness may have just finished, and left its children to us
            is_intact = graph["state"] in (WAITING, RUNNING)  # a finished one may have lost members
            if state == SUCCESS and is_intact and _succeed(data, step, process, moment):
                return True
            if not _resume_releases(data, step, graph.id):
                return False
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


def _release_later(step: Step, graph_id: str, parent_id: str) -> None:
    follow_up(step, _RELEASE, {"graph_id": graph_id, "parent_id": parent_id})


def _releasing_parents(data: Data, graph_id: str) -> set[str]:
    return {each["parent_id"] for each in in_progress(data, _RELEASE, graph_id=graph_id)}


def _resume_releases(data: Data, step: Step, graph_id: str) -> bool:
    """Repeat the graph's unfinished releases after this step. Return False if it has none."""
    parents = _releasing_parents(data, graph_id)
    for id in parents:
        _release_later(step, graph_id, id)
    return bool(parents)


@resumable(_RELEASE)
def _release_in_batches(operation: Operation, graph_id: str, parent_id: str) -> None:
    data = operation.store._data
    parent = data.processes.get(parent_id)
    if parent is None:
        return

    def release(ids: list[str], step: Step) -> bool:
        step.take_turn(graph_id)
        current = step.peek("processes", {"_id": parent_id, "state": SUCCESS}, ["state"])
        if current is None:
            return False
        step.require_unchanged("processes", current)
        return release_children(step, parent, ids) is not None

    def walk_if_stuck(step: Step) -> None:
        step.take_turn(graph_id)
        if is_complete and (
            counters.has_other_active(step, parent)
            or _releasing_parents(data, graph_id) - {parent_id}
        ):
            return
        graph = step.get("processgraphs", graph_id)
        is_unfinished = graph is not None and counters.has_unfinished(step, graph_id)
        if is_unfinished and not is_ending(data, graph_id):
            _walk(data, step, parent, now())

    children = parent["children"]
    batches = (children[at : at + BATCH] for at in range(0, len(children), BATCH))
    is_complete = all(operation.atomically(partial(release, ids)) for ids in batches)
    operation.atomically(walk_if_stuck)


def fail_for_input(
    data: Data, step: Step, graph_id: str, ids: list[str] | None, error: Exception, moment: datetime
) -> None:
    """Call end_graph, because the input of one of the graph's processes is too large to store."""
    reason = f"the workflow cannot store the input of a process: {error}"
    end_graph(data, step, Ending(graph_id, FAILED, moment, reason), ids)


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
    return step.peek_many("processes", ids, [field])
