"""Updates the graph of a process that was assigned or has finished, as the ColonyOS server does.

ProcessGraph.resolve() runs inside the caller's transaction, so its changes become visible
atomically and are computed again after a conflict.
"""

from __future__ import annotations

from datetime import datetime
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import NotFoundError
from velocity.py.colonyos.constants import FAILED, RUNNING, WAITING
from velocity.py.colonyos.processes.documents import list_text
from velocity.py.colonyos.processes.lazy import list_of, stored_process
from velocity.py.colonyos.processes.transitions import failed, put_in_state
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data
from velocity.py.colonyos.types.process import Process
from velocity.py.colonyos.workflows.graphs import graph_of, put_graph_in_state


class TransactionStorage:
    """The storage interface of ProcessGraph, on a transaction and with a fixed time."""

    def __init__(self, data: Data, step: Step, moment: datetime) -> None:
        self._data, self._step, self._moment = data, step, moment

    def get_process_by_id(self, process_id: str) -> Process | None:
        """Return the process without its attributes."""
        document = self._step.get("processes", process_id)
        return None if document is None else stored_process(document)

    def set_process_state(self, process_id: str, state: int) -> None:
        """Like the adapter's set_process_state."""
        document = self._step.get("processes", process_id)
        fields = put_in_state(document, state, self._data.sequence.next())
        self._step.update("processes", process_id, fields)

    def set_wait_for_parents(self, process_id: str, waiting_for_parent: bool) -> None:
        """Like the adapter's set_wait_for_parents."""
        self._step.update("processes", process_id, {"waitforparents": waiting_for_parent})

    def set_process_graph_state(self, process_graph_id: str, state: int) -> None:
        """Like the adapter's set_process_graph_state."""
        put_graph_in_state(self._step, process_graph_id, state, self._moment)


def resolve_graph(data: Data, step: Step, process: Document, moment: datetime) -> None:
    """Resolve the graph, if any, of a process that this transaction has changed.

    A graph that lacks a process fails. Retention removes processes, and an imported site can have
    workflows that the ColonyOS server stored only in part.
    """
    id = process["processgraphid"]
    document = step.get("processgraphs", id) if id else None
    if document is None:
        return
    graph = graph_of(document)
    graph.set_storage(TransactionStorage(data, step, moment))
    try:
        graph.resolve()
    except NotFoundError as error:
        members = step.find_committed("processes", {"processgraphid": id})
        fail_unfinished(data, step, id, [each.id for each in members], [str(error)], moment)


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
    outputs: list[Any] = []
    for id in parents:
        parent = step.get("processes", id)
        if parent is not None:
            outputs += list_of(parent["out"])
    return {"in": list_text(outputs, "in")}
