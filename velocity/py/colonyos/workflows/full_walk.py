"""Resolves a graph by reading all of its processes, when its counters are not enough.

ProcessGraph.resolve() runs inside the caller's transaction, so its changes become visible
atomically and are computed again after a conflict.
"""

from datetime import datetime

from velocity._core.engine import before_commit_wait
from velocity.py.colonyos.processes.lazy import stored_process
from velocity.py.colonyos.processes.transitions import STATE_NAMES, put_in_state
from velocity.py.colonyos.storage.collections import RESOLVED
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


def walk_graph(data: Data, step: Step, id: str, moment: datetime) -> None:
    """Resolve a graph, and record whether its next steps can rely on the counters.

    Raises NotFoundError if it lacks a process.
    """
    before_commit_wait()
    document = step.get("processgraphs", id)
    if document is None:
        return
    members = {each.id for each in step.find_committed("processes", {"processgraphid": id})}
    graph = graph_of(document)
    graph.set_storage(TransactionStorage(data, step, moment))
    graph.resolve()
    reached: list[Process] = []
    graph.iterate(reached.append)
    is_well_formed = _is_well_formed(reached, members)
    if is_well_formed != document.get(RESOLVED, False):
        step.update("processgraphs", id, {RESOLVED: is_well_formed})


def _is_well_formed(reached: list[Process], members: set[str]) -> bool:
    downward = {(each.processid, child) for each in reached for child in each.children}
    upward = {(parent, each.processid) for each in reached for parent in each.parents}
    return (
        downward == upward
        and {each.processid for each in reached} == members
        and all(0 <= each.state < len(STATE_NAMES) for each in reached)
    )
