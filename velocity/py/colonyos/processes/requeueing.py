"""Processes that lose their executor go back to the queue."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta, timezone
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.constants import RUNNING, WAITING, ZERO_TIME
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data


def requeue(step: Step, data: Data, filter: Mapping[str, Any]) -> None:
    """Requeue the few running processes that match."""
    for process in step.find_committed("processes", {**filter, "state": RUNNING}):
        step.update("processes", process.id, requeued(data, process))


def requeued(data: Data, process: Document) -> dict[str, Any]:
    """Return the fields that put a running process back at its original position.

    It keeps prioritytime, retries and deadlines. Its attributes become PENDING.
    """
    return {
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


def exec_deadline(process: Mapping[str, Any] | Document) -> datetime:
    """Return the execution deadline: the stored one if set, else starttime plus maxexectime."""
    start: datetime = process["starttime"]
    deadline: datetime = process["execdeadline"]
    if process["execdeadlineset"] or process["maxexectime"] <= 0 or start == ZERO_TIME:
        return deadline
    try:
        return start + timedelta(seconds=process["maxexectime"])
    except OverflowError:
        return datetime.max.replace(tzinfo=timezone.utc)
