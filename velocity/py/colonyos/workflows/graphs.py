"""The storage, state and removal of process graphs.

A graph stores only its roots. Membership and edges are stored in the processes.
"""

from datetime import datetime
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import NotFoundError
from velocity.py.colonyos.constants import (
    CANCELLED,
    FAILED,
    RUNNING,
    SUCCESS,
    WAITING,
    ZERO_TIME,
)
from velocity.py.colonyos.errors import ProcessStateError
from velocity.py.colonyos.processes.documents import texts
from velocity.py.colonyos.processes.finders import checked_limit
from velocity.py.colonyos.processes.transitions import after
from velocity.py.colonyos.storage.collections import RESOLVED
from velocity.py.colonyos.storage.deletion import Target
from velocity.py.colonyos.storage.holds import Hold
from velocity.py.colonyos.storage.removals import (
    remove_one,
    remove_work,
)
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    checked,
    document_by_id,
    id_or_new,
    insert_once,
    now,
)
from velocity.py.colonyos.types.graph import ProcessGraph
from velocity.py.language.arguments import any_ties

NEWEST_FIRST = ["-submissiontime", "-sequence"]


class ProcessGraphs(Store):
    """Process graphs of colonies."""

    def add_process_graph(self, process_graph: ProcessGraph) -> None:
        """Add a graph in its current state, submitted now. Its processes are added separately.

        Args:
            process_graph: The graph. An empty `processgraphid` is replaced with a new id.
                `processids`, `nodes` and `edges` are not stored.

        Raises:
            DuplicateKeyError: If the id already exists.
        """
        data = self._data
        id, fields = graph_document(data, process_graph, now())
        insert_once(data.processgraphs, id, fields, f"process graph {id!r}")
        process_graph.processgraphid = id

    def get_process_graph_by_id(self, process_graph_id: str) -> ProcessGraph | None:
        """Return the graph, with empty `processids`, `nodes` and `edges`, or None.

        Args:
            process_graph_id: The graph's id.
        """
        data = self._data
        check_text(process_graph_id, "process_graph_id")
        document = document_by_id(data.processgraphs, process_graph_id)
        return None if document is None else graph_of(document)

    def set_process_graph_state(self, process_graph_id: str, state: int) -> None:
        """Set a graph's state.

        Args:
            process_graph_id: The graph's id.
            state: The new state. A change from `WAITING` to `RUNNING` sets `starttime`. `SUCCESS`,
                `FAILED` and `CANCELLED` set `endtime`.

        Raises:
            NotFoundError: If the graph does not exist.
        """
        _ = self._data
        check_text(process_graph_id, "process_graph_id")
        checked(state, int, "state")
        moment = now()

        def step(run: Step) -> None:
            put_graph_in_state(run, process_graph_id, state, moment)
            run.update("processgraphs", process_graph_id, {RESOLVED: False})

        self._atomically(step)

    def find_waiting_process_graphs(self, colony_name: str, count: int) -> list[ProcessGraph]:
        """Return up to `count` of a colony's `WAITING` graphs, newest first.

        Args:
            colony_name: The colony's name.
            count: The maximum number of results.
        """
        return _graphs(self._data, colony_name, WAITING, count)

    def find_running_process_graphs(self, colony_name: str, count: int) -> list[ProcessGraph]:
        """Return up to `count` of a colony's `RUNNING` graphs, newest first.

        Args:
            colony_name: The colony's name.
            count: The maximum number of results.
        """
        return _graphs(self._data, colony_name, RUNNING, count)

    def find_successful_process_graphs(self, colony_name: str, count: int) -> list[ProcessGraph]:
        """Return up to `count` of a colony's `SUCCESS` graphs, newest first.

        Args:
            colony_name: The colony's name.
            count: The maximum number of results.
        """
        return _graphs(self._data, colony_name, SUCCESS, count)

    def find_failed_process_graphs(self, colony_name: str, count: int) -> list[ProcessGraph]:
        """Return up to `count` of a colony's `FAILED` graphs, newest first.

        Args:
            colony_name: The colony's name.
            count: The maximum number of results.
        """
        return _graphs(self._data, colony_name, FAILED, count)

    def find_cancelled_process_graphs(self, colony_name: str, count: int) -> list[ProcessGraph]:
        """Return up to `count` of a colony's `CANCELLED` graphs, newest first.

        Args:
            colony_name: The colony's name.
            count: The maximum number of results.
        """
        return _graphs(self._data, colony_name, CANCELLED, count)

    def get_process_graphs(self, colony_name: str) -> list[ProcessGraph]:
        """Return a colony's graphs, in any state.

        Args:
            colony_name: The colony's name.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        found = data.processgraphs.find({"colonyname": colony_name}, sort="sequence")
        return [graph_of(each) for each in found]

    def find_process_graphs_by_colony_name(
        self, colony_name: str, seconds: int, state: int
    ) -> list[ProcessGraph]:
        """Return a colony's recently submitted graphs in a state, oldest first.

        Args:
            colony_name: The colony's name.
            seconds: The maximum time since submission.
            state: The state to match.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        wanted = {
            "state": checked(state, int, "state"),
            "colonyname": colony_name,
            "submissiontime": {"$gte": after(now(), -checked(seconds, int, "seconds"))},
        }
        found = data.processgraphs.find(wanted, sort=["submissiontime", "sequence"])
        return [graph_of(each) for each in found]

    def find_all_waiting_process_graphs(self) -> list[ProcessGraph]:
        """Return the `WAITING` graphs of all colonies, newest first."""
        return _graphs_of_all(self._data, WAITING)

    def find_all_running_process_graphs(self) -> list[ProcessGraph]:
        """Return the `RUNNING` graphs of all colonies, newest first."""
        return _graphs_of_all(self._data, RUNNING)

    def remove_process_graph_by_id(self, process_graph_id: str, *, strict: bool = False) -> None:
        """Remove a graph, its processes and their attributes.

        Args:
            process_graph_id: The graph's id.
            strict: If True, the graph must exist and not be `RUNNING`.

        Raises:
            NotFoundError: With `strict`, if the graph does not exist.
            ProcessStateError: With `strict`, if it is `RUNNING`.
        """
        _ = self._data
        check_text(process_graph_id, "process_graph_id")

        def check(run: Step) -> None:
            graph = run.get("processgraphs", process_graph_id)
            if strict and graph is None:
                raise NotFoundError(f"process graph {process_graph_id!r} does not exist")
            if strict and graph["state"] == RUNNING:
                raise ProcessStateError(f"cannot remove running process graph {process_graph_id!r}")

        remove_one(self, Target("processgraphs", {"_id": process_graph_id}), check)

    def remove_all_process_graphs_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's graphs and all their processes.

        Args:
            colony_name: The colony's name.
        """
        self._remove_graphs(colony_name, None)

    def remove_all_waiting_process_graphs_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `WAITING` graphs and all their processes, in any state.

        Args:
            colony_name: The colony's name.
        """
        self._remove_graphs(colony_name, WAITING)

    def remove_all_running_process_graphs_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `RUNNING` graphs and all their processes, in any state.

        Args:
            colony_name: The colony's name.
        """
        self._remove_graphs(colony_name, RUNNING)

    def remove_all_successful_process_graphs_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `SUCCESS` graphs and all their processes, in any state.

        Args:
            colony_name: The colony's name.
        """
        self._remove_graphs(colony_name, SUCCESS)

    def remove_all_failed_process_graphs_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `FAILED` graphs and all their processes, in any state.

        Args:
            colony_name: The colony's name.
        """
        self._remove_graphs(colony_name, FAILED)

    def remove_all_cancelled_process_graphs_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `CANCELLED` graphs and all their processes, in any state.

        Args:
            colony_name: The colony's name.
        """
        self._remove_graphs(colony_name, CANCELLED)

    def _remove_graphs(self, colony_name: str, state: int | None) -> None:
        _ = self._data
        check_text(colony_name, "colony_name")
        remove_work(self, Hold(colony_name, state=state, collection="processgraphs"))


def _graphs(data: Data, colony_name: str, state: int, count: int) -> list[ProcessGraph]:
    check_text(colony_name, "colony_name")
    most = checked_limit(count)
    if not most:
        return []
    wanted = {"state": state, "colonyname": colony_name}
    return [
        graph_of(each)
        for each in data.processgraphs.find(wanted, sort=any_ties(NEWEST_FIRST), limit=most)
    ]


def _graphs_of_all(data: Data, state: int) -> list[ProcessGraph]:
    return [graph_of(each) for each in data.processgraphs.find({"state": state}, sort=NEWEST_FIRST)]


def graph_document(data: Data, graph: ProcessGraph, moment: datetime) -> tuple[str, dict[str, Any]]:
    """The id and fields under which a graph is to be inserted. Raises SchemaError."""
    id = id_or_new(checked(graph, ProcessGraph, "process_graph").processgraphid, "processgraphid")
    sequence = data.sequence.next()
    return id, {
        "initiatorid": graph.initiatorid,
        "initiatorname": graph.initiatorname,
        "colonyname": graph.colonyname,
        "rootprocessids": texts(graph.rootprocessids, "rootprocessids"),
        "state": graph.state,
        "submissiontime": moment,
        "starttime": ZERO_TIME,
        "endtime": ZERO_TIME,
        "sequence": sequence,
    }


def graph_of(document: Document) -> ProcessGraph:
    """The graph that a document holds."""
    return ProcessGraph(
        processgraphid=document.id,
        initiatorid=document["initiatorid"],
        initiatorname=document["initiatorname"],
        colonyname=document["colonyname"],
        rootprocessids=document["rootprocessids"],
        state=document["state"],
        submissiontime=document["submissiontime"],
        starttime=document["starttime"],
        endtime=document["endtime"],
    )


def put_graph_in_state(step: Step, id: str, state: int, moment: datetime) -> None:
    """Set a graph's state with the times that go with it. Raises NotFoundError."""
    document = step.get("processgraphs", id)
    if document is None:
        raise NotFoundError(f"process graph {id!r} does not exist")
    fields: dict[str, Any] = {"state": state}
    if state == RUNNING and document["state"] == WAITING:
        fields["starttime"] = moment
    if state in (SUCCESS, FAILED, CANCELLED):
        fields["endtime"] = moment
    step.update("processgraphs", id, fields)
