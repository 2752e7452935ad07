"""Processes that lose their executor go back to the queue."""

from collections.abc import Mapping
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.constants import RUNNING, WAITING, ZERO_TIME
from velocity.py.colonyos.processes.transitions import exec_deadline, wait_deadline
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, now


def requeue(step: Step, data: Data, filter: Mapping[str, Any]) -> None:
    """Requeue the few running processes that match."""
    for process in step.find_committed("processes", {**filter, "state": RUNNING}):
        step.update("processes", process.id, requeued(data, process))


def requeued(data: Data, process: Document) -> dict[str, Any]:
    """Return the fields that put a running process back at its original position.

    It keeps prioritytime and retries, and begins a new wait. Its attributes become PENDING.
    """
    waiting = {
        "state": WAITING,
        "isassigned": False,
        "assignedexecutorid": "",
        "starttime": ZERO_TIME,
        "endtime": ZERO_TIME,
        "execdeadline": exec_deadline(process),  # it may depend on starttime, which is cleared
        "execdeadlineset": True,
        "order": process["prioritytime"],
        "statesequence": data.sequence.next(),
    }
    if process["maxwaittime"] > 0:
        waiting["waitdeadline"] = wait_deadline(now(), process["maxwaittime"])
    return waiting
