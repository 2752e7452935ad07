"""Processes that are added to a workflow while it runs."""

from copy import copy
from datetime import datetime

from velocity._core.document import Document
from velocity._core.errors import DuplicateKeyError, NotFoundError, PermissionDeniedError
from velocity.py.colonyos.constants import WAITING
from velocity.py.colonyos.errors import ProcessStateError
from velocity.py.colonyos.processes.documents import NewProcess, new_process
from velocity.py.colonyos.processes.holders import check_holder
from velocity.py.colonyos.processes.lazy import process_of
from velocity.py.colonyos.processes.transitions import STATE_NAMES
from velocity.py.colonyos.storage.collections import RESOLVED
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, Store, check_texts, checked, now
from velocity.py.colonyos.types.process import Process
from velocity.py.colonyos.workflows.submission import spec_in_workflow


class ParentNotHeldError(PermissionDeniedError, ProcessStateError):
    """Another executor has the parent."""


class Children(Store):
    """Adds children to a running process."""

    def add_child(
        self,
        process_graph_id: str,
        parent_process_id: str,
        child_process_id: str,
        process: Process,
        executor_id: str,
        insert: bool = False,
    ) -> Process:
        """Add a process to a graph as a child of a running process.

        The new process gets the graph's colony and initiator, and a `maxexectime` of 0 becomes -1.

        Args:
            process_graph_id: The graph's id.
            parent_process_id: The id of the parent.
            child_process_id: The id of a `WAITING` process that must also wait for the new one, or
                `""`.
            process: The process to add.
            executor_id: The id of the executor that is running the parent.
            insert: If True, the parent's children wait for the new process instead of the parent,
                and `child_process_id` is ignored.

        Returns:
            The process as stored.

        Raises:
            NotFoundError: If the graph does not exist or does not contain the parent or child.
            PermissionDeniedError: If the parent is assigned to another executor. This error is
                also a `ProcessStateError`.
            ProcessStateError: If the parent is not `RUNNING`, or the child is not `WAITING`.
            DuplicateKeyError: If the id of the process or of an attribute already exists.
        """
        data = self._data
        check_texts(
            process_graph_id=process_graph_id,
            parent_process_id=parent_process_id,
            child_process_id=child_process_id,
            executor_id=executor_id,
        )
        checked(process, Process, "process")
        checked(insert, bool, "insert")
        moment = now()

        def step(run: Step) -> tuple[NewProcess, Document]:
            run.take_turn(process_graph_id)
            graph = run.get("processgraphs", process_graph_id)
            if graph is None:
                raise NotFoundError(f"process graph {process_graph_id!r} does not exist")
            parent = _member(run, process_graph_id, parent_process_id)
            check_holder(parent, executor_id, ParentNotHeldError)
            new = _new_child(data, graph, parent, process, moment)
            run.insert("processes", new.id, new.fields)
            for attribute, its in new.documents:
                run.insert("attributes", attribute, its)
            if insert:
                _take_children(run, parent, new.id)
            else:
                run.update("processes", parent.id, {"children": [*parent["children"], new.id]})
                if child_process_id:
                    child = _member(run, process_graph_id, child_process_id)
                    _add_parent(run, graph, child, new.id)
            if process.state != WAITING or process.isassigned:
                run.update("processgraphs", graph.id, {RESOLVED: False})
            added: Document = run.get("processes", new.id)
            return new, added

        try:
            new, document = self._atomically(step)
        except DuplicateKeyError as error:
            what = f"process {process.processid!r} or one of its attributes"
            raise DuplicateKeyError(f"{what} already exists: {error}") from None
        new.copy_to(process)
        return process_of(data, document)


def _member(step: Step, graph_id: str, id: str) -> Document:
    """A process of the graph."""
    found: Document | None = step.get("processes", id)
    if found is None or found["processgraphid"] != graph_id:
        raise NotFoundError(f"process graph {graph_id!r} has no process {id!r}")
    return found


def _new_child(
    data: Data, graph: Document, parent: Document, process: Process, moment: datetime
) -> NewProcess:
    """Return the process as a member of the graph, without modifying the object."""
    child = copy(process)
    child.spec = spec_in_workflow(process.spec, graph["colonyname"], "process.spec")
    child.initiatorid, child.initiatorname = graph["initiatorid"], graph["initiatorname"]
    child.processgraphid, child.waitforparents = graph.id, True
    child.parents, child.children = [parent.id], []
    return new_process(data, child, moment)


def _take_children(step: Step, parent: Document, id: str) -> None:
    """Put a process between a parent and its children."""
    step.update("processes", parent.id, {"children": [id]})
    step.update("processes", id, {"children": parent["children"]})
    for each in parent["children"]:
        child = step.get("processes", each)
        if child is not None:
            parents = [other for other in child["parents"] if other != parent.id]
            step.update("processes", each, {"parents": [*parents, id]})


def _add_parent(step: Step, graph: Document, child: Document, id: str) -> None:
    """Make a process wait for an additional parent."""
    if child["state"] != WAITING:
        state = STATE_NAMES[child["state"]]
        raise ProcessStateError(
            f"process {child.id!r} must be WAITING to get a parent, got {state}"
        )
    fields = {"parents": [*child["parents"], id], "waitforparents": True}
    step.update("processes", child.id, fields)
    step.update("processes", id, {"children": [child.id]})
    if not child["parents"] and child.id in graph["rootprocessids"]:
        roots = [each for each in graph["rootprocessids"] if each != child.id]
        step.update("processgraphs", graph.id, {"rootprocessids": roots})
