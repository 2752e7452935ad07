"""What a server needs in addition to assign_process, to let executors wait for processes."""

from typing import NamedTuple

from velocity._core.document import Document
from velocity.py.colonyos.constants import RUNNING, WAITING, ZERO_TIME
from velocity.py.colonyos.processes.transitions import put_in_state
from velocity.py.colonyos.scheduling.assignment import _executor
from velocity.py.colonyos.storage.collections import CLAIMABLE
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Store, now
from velocity.py.colonyos.types.process import Process
from velocity.py.colonyos.workflows.graph_transitions import resolve_graph


class Profile(NamedTuple):
    """The properties of an executor that decide which processes it may run."""

    colony: str
    type: str
    name: str
    location: str  # case-folded, as in the documents of processes


def profile_of(store: Store, colony_name: str, executor_id: str) -> Profile:
    """Raises PermissionDeniedError unless the executor is approved."""
    executor = _executor(store._data, colony_name, executor_id, True)
    location = executor["locationname"].casefold()
    return Profile(colony_name, executor["executortype"], executor["executorname"], location)


def find_claimable(store: Store, colony_name: str, type: str, limit: int) -> list[Document]:
    """Return processes that wait for an executor of this type, in any order."""
    wanted = {"colonyname": colony_name, "executortype": type, **CLAIMABLE}
    return store._data.processes.find(wanted, limit=limit).documents


def undo_assignment(store: Store, process: Process) -> None:
    """Requeue a process that its executor never received, unless it has changed state since.

    It keeps its position, its deadline for waiting and its number of retries.
    """
    data = store._data
    claim = (RUNNING, process.assignedexecutorid, process.starttime)

    def undo(step: Step) -> None:
        stored = step.get("processes", process.processid)
        if stored and (stored["state"], stored["assignedexecutorid"], stored["starttime"]) == claim:
            waiting = {
                **put_in_state(stored, WAITING, data.sequence.next()),
                "isassigned": False,
                "assignedexecutorid": "",
                "starttime": ZERO_TIME,
                "execdeadlineset": True,
            }
            step.update("processes", stored.id, waiting)
            resolve_graph(data, step, stored, now())

    store._atomically(undo)
