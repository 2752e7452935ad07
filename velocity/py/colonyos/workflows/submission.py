"""The submission of workflows.

It is one transaction at any size: it writes only new documents, so nothing can conflict with it.
"""

from collections.abc import Iterator
from copy import copy
from datetime import datetime
from typing import Any

from velocity._core.errors import SchemaError
from velocity._core.suggestions import similar
from velocity.py.api.database import VelocityDB
from velocity.py.colonyos.constants import NOTSET
from velocity.py.colonyos.processes.documents import list_text, new_process
from velocity.py.colonyos.storage.collections import LAYOUTS, RESOLVED
from velocity.py.colonyos.storage.sequence import is_node
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    add_indexes,
    check_texts,
    checked,
    now,
)
from velocity.py.colonyos.types.graph import ProcessGraph
from velocity.py.colonyos.types.process import Process
from velocity.py.colonyos.types.spec import Conditions, FunctionSpec, WorkflowSpec
from velocity.py.colonyos.workflows.graphs import graph_document, graph_of
from velocity.py.config.settings import Config

INPUTS_MAX = 256 << 20  # bytes; each root of a cron's run stores all outputs of the last run
NODE_INPUTS_MAX = 64 << 20  # a node needs ten times the size of a transaction to replicate it


class Submission(Store):
    """Submits and validates workflows."""

    def add_workflow(
        self,
        colony_name: str,
        workflowspec: WorkflowSpec,
        initiatorid: str = "",
        initiatorname: str = "",
        *,
        input: list[Any] | None = None,
    ) -> ProcessGraph:
        """Submit a workflow as a graph with one process per function specification.

        A process waits for the parents whose `nodename` is in its `conditions.dependencies`. Every
        process gets the workflow's colony, whatever its conditions specify, and a `maxexectime` of
        0 becomes -1.

        Args:
            colony_name: The colony's name.
            workflowspec: The workflow.
            initiatorid: The submitter's id.
            initiatorname: The submitter's name.
            input: The input of the processes without dependencies.

        Returns:
            The graph, with `processids` in the order of the specifications.

        Raises:
            SchemaError: If the workflow is empty or specifies another colony, a `nodename` is empty
                or duplicated, the dependencies are unknown or form a cycle, or the inputs of all
                roots exceed 256 MiB (64 MiB on a cluster node).
        """
        data = self._data
        check_texts(colony_name=colony_name, initiatorid=initiatorid, initiatorname=initiatorname)
        moment = now()
        return self._atomically(
            lambda step: new_workflow(
                step, data, colony_name, workflowspec, initiatorid, initiatorname, input, moment
            )
        )

    def check_workflow(
        self, colony_name: str, workflowspec: WorkflowSpec, *, initiatorname: str = ""
    ) -> None:
        """Check that `add_workflow` would accept a workflow, without submitting it.

        Args:
            colony_name: The colony's name.
            workflowspec: The workflow.
            initiatorname: The submitter's name, which shares a size limit with the colony's.

        Raises:
            SchemaError: As for `add_workflow`.
        """
        data = self._data
        check_texts(colony_name=colony_name, initiatorname=initiatorname)
        graph = ProcessGraph("trial", colonyname=colony_name, initiatorname=initiatorname)
        made, moment = _members(graph, workflowspec, None), now()
        with VelocityDB(Config(storage_mode="memory-only")) as db:  # only a write checks index keys
            for name in ("processgraphs", "processes", "attributes"):
                trial = db.create_collection(name, LAYOUTS[name].schema(name))
                add_indexes(trial, LAYOUTS[name].indexes)
            db["processgraphs"].insert(*graph_document(data, graph, moment))
            for process in made:
                process.waitforparents = False  # as when it enters the queue
            for name, id, fields in _documents(data, made, moment):
                db[name].insert(id, fields)


def new_workflow(
    step: Step,
    data: Data,
    colony_name: str,
    workflow: WorkflowSpec,
    initiatorid: str,
    initiatorname: str,
    input: list[Any] | None,
    moment: datetime,
) -> ProcessGraph:
    """Run add_workflow inside an existing step, with `moment` as the submission time."""
    graph = ProcessGraph.create(colony_name)
    graph.initiatorid, graph.initiatorname = initiatorid, initiatorname
    made = _members(graph, workflow, input)
    size, most = len(list_text(input, "in")) * len(graph.rootprocessids), inputs_max(data)
    if size > most:
        raise SchemaError(
            f"the inputs of all roots must have at most {most:,} bytes as JSON, got {size:,}"
        )
    id, fields = graph_document(data, graph, moment)
    step.insert("processgraphs", id, {**fields, RESOLVED: True})
    for document in _documents(data, made, moment):
        step.insert_new(*document)
    stored = graph_of(step.get("processgraphs", id))
    stored.processids = [process.processid for process in made]
    return stored


def inputs_max(data: Data) -> int:
    """Return the limit on the bytes that a submission copies to its roots."""
    return NODE_INPUTS_MAX if is_node(data.db) else INPUTS_MAX


def _members(graph: ProcessGraph, workflow: WorkflowSpec, input: list[Any] | None) -> list[Process]:
    """Return the processes of a workflow as members of an empty graph, and add its roots."""
    made = _processes(graph.colonyname, workflow, input)
    for process in made:
        process.initiatorid, process.initiatorname = graph.initiatorid, graph.initiatorname
        process.processgraphid = graph.processgraphid
        if not process.parents:
            graph.add_root(process.processid)
    return made


def _documents(
    data: Data, processes: list[Process], moment: datetime
) -> Iterator[tuple[str, str, dict[str, Any]]]:
    """Yield the collection, id and fields of each process and attribute."""
    for process in processes:
        new = new_process(data, process, moment)
        yield "processes", new.id, new.fields
        for id, fields in new.documents:
            yield "attributes", id, fields


def _processes(colony_name: str, workflow: WorkflowSpec, input: list[Any] | None) -> list[Process]:
    """The processes of a workflow, with their parents and children."""
    checked(workflow, WorkflowSpec, "workflowspec")
    if workflow.colonyname not in ("", colony_name):
        raise SchemaError(
            f"workflowspec.colonyname must be {colony_name!r} or empty, got {workflow.colonyname!r}"
        )
    specs = checked(workflow.functionspecs, list, "workflowspec.functionspecs")
    if not specs:
        raise SchemaError("workflowspec.functionspecs must not be empty")
    made: dict[str, Process] = {}
    for at, spec in enumerate(specs):
        where = f"workflowspec.functionspecs[{at}]"
        own = spec_in_workflow(checked(spec, FunctionSpec, where), colony_name, where)
        if not own.nodename or own.nodename in made:
            raise SchemaError(
                f"{where}.nodename must be non-empty and unique, got {own.nodename!r}"
            )
        made[own.nodename] = Process.create(own)
    for name, process in made.items():
        for dependency in dict.fromkeys(process.spec.conditions.dependencies or ()):
            parent = made.get(dependency)
            if parent is None:
                found = similar(dependency, (each for each in made if each != name))
                raise SchemaError(
                    f"node {name!r} depends on unknown node {dependency!r}", suggestions=found
                )
            process.parents.append(parent.processid)
            parent.children.append(process.processid)
        process.waitforparents = bool(process.parents)
        if not process.parents and input is not None:
            process.input = input
    processes = list(made.values())
    _reject_cycles(processes)
    return processes


def spec_in_workflow(spec: FunctionSpec, colony_name: str, where: str) -> FunctionSpec:
    """Return a copy of the spec with the workflow's colony, and -1 for a maxexectime of 0."""
    check_texts(**{f"{where}.nodename": spec.nodename})
    own, conditions = copy(spec), copy(checked(spec.conditions, Conditions, f"{where}.conditions"))
    conditions.colonyname = colony_name
    own.conditions = conditions
    if own.maxexectime == 0:
        own.maxexectime = NOTSET
    return own


def _reject_cycles(processes: list[Process]) -> None:
    """Raise SchemaError if a topological sort finds a dependency cycle."""
    waits_for = {process.processid: len(process.parents) for process in processes}
    children = {process.processid: process.children for process in processes}
    free = [id for id, count in waits_for.items() if not count]
    for id in free:
        for child in children[id]:
            waits_for[child] -= 1
            if not waits_for[child]:
                free.append(child)
    if len(free) < len(processes):
        raise SchemaError("workflowspec.functionspecs: the dependencies form a cycle")
