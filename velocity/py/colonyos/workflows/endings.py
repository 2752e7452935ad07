"""Fails or cancels a graph together with its processes.

A small graph ends in the caller's step. For a large one, that step sets only the graph's state and
stops its assignments. The processes follow in batches, which busy executors cannot starve.
"""

from datetime import datetime
from functools import partial
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.engine import before_commit_wait
from velocity.py.colonyos.constants import CANCELLED, FAILED, RUNNING, WAITING
from velocity.py.colonyos.processes.transitions import cancelled, failed, put_in_state
from velocity.py.colonyos.storage.batches import BATCH, pages, within_bytes
from velocity.py.colonyos.storage.holds import Hold
from velocity.py.colonyos.storage.operations import Operation, follow_up, in_progress, resumable
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data
from velocity.py.colonyos.workflows.graphs import put_graph_in_state

_KIND = "end graph"


class Ending(NamedTuple):
    """The end of a graph. The names of the fields are stored."""

    graph_id: str
    state: int  # FAILED or CANCELLED
    moment: datetime
    reason: str = ""  # the error of each process that fails
    overwrites: bool = False  # set only the state, but also that of finished processes

    def affects(self, process: Document) -> bool:
        state: int = process["state"]
        return state != self.state if self.overwrites else state in (WAITING, RUNNING)

    def changes(self, process: Document, number: int) -> dict[str, Any]:
        if self.overwrites:
            return put_in_state(process, self.state, number)
        if self.state == CANCELLED:
            return cancelled(process, self.moment, number)
        return failed(process, [self.reason], self.moment, number)


def end_graph(data: Data, step: Step, ending: Ending, ids: list[str] | None = None) -> None:
    """End a graph. Pass the ids of its processes if this step adds them. Raises NotFoundError."""
    before_commit_wait()
    id = ending.graph_id
    put_graph_in_state(step, id, ending.state, ending.moment)
    if ids is None:
        members = {"processgraphid": id}
        if not data.processes.find(members, limit=BATCH, fields=["state"]).has_more:
            ids = [each.id for each in step.find_committed("processes", members)]
    if ids is None or len(ids) > BATCH or end_processes(data, ending, ids, step):
        hold = Hold(step.get("processgraphs", id)["colonyname"], graph_id=id)
        follow_up(step, _KIND, ending._asdict(), hold)


def is_ending(data: Data, graph_id: str) -> bool:
    """Return True if batches are still ending the graph's processes."""
    return bool(in_progress(data, _KIND, graph_id=graph_id))


def is_failing(data: Data, graph_id: str) -> bool:
    """Like `is_ending`, but False for a cancellation."""
    return any(each["state"] == FAILED for each in in_progress(data, _KIND, graph_id=graph_id))


@resumable(_KIND)
def _end_in_batches(operation: Operation, **arguments: Any) -> None:
    data, ending = operation.store._data, Ending(**arguments)
    members = {"processgraphid": ending.graph_id}
    for _ in range(2):  # running processes can add children until the first pass has ended them
        for page in pages(data.processes, members, ["sequence"], ["state"]):
            ids = [each.id for each in page if ending.affects(each)]
            while ids:
                ids = operation.atomically(partial(end_processes, data, ending, ids))
    operation.atomically(partial(_restore_state, ending))


def _restore_state(ending: Ending, step: Step) -> None:
    """Before the first batch, ProcessGraph.resolve() can revive the graph."""
    graph = step.get("processgraphs", ending.graph_id)
    if graph is not None and graph["state"] in (WAITING, RUNNING):
        put_graph_in_state(step, graph.id, ending.state, ending.moment)


def end_processes(data: Data, ending: Ending, ids: list[str], step: Step) -> list[str]:
    """End as many of the processes as fit in a batch, and return the ids of the rest."""
    step.take_turn(ending.graph_id)
    rest = iter(ids)
    read = (step.get("processes", id) for id in rest)
    for process in within_bytes(it for it in read if it is not None and ending.affects(it)):
        step.update("processes", process.id, ending.changes(process, data.sequence.next()))
    return list(rest)
