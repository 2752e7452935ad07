"""The steps of a process's life, as pure functions: from its document to the fields that change.

Each raises ProcessStateError where the process's state forbids the step. `number` is the sequence
number of the step: by it a process's attributes know whether their state was set before.
"""

from __future__ import annotations

from datetime import datetime, timedelta, timezone
from functools import lru_cache
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.constants import (
    CANCELLED,
    FAILED,
    RUNNING,
    SUCCESS,
    WAITING,
    ZERO_TIME,
)
from velocity.py.colonyos.errors import ProcessStateError
from velocity.py.colonyos.processes.requeueing import exec_deadline

NAMES = ("WAITING", "RUNNING", "SUCCESS", "FAILED", "CANCELLED")

Fields = dict[str, Any]


CLAIMED_AT = ("starttime", "order")  # the moment of a claim
STEP = "statesequence"  # its number


def taken_by(executor_id: str) -> Fields:
    """What else is set where a waiting process goes to an executor: the same for every process, so
    that a claim need not know which it will get. The deadline counts from starttime."""
    return {
        "state": RUNNING,
        "isassigned": True,
        "execdeadlineset": False,
        "assignedexecutorid": executor_id,
    }


def claimed(executor_id: str, moment: datetime, number: int) -> Fields:
    """These fields together."""
    return {**taken_by(executor_id), STEP: number, **dict.fromkeys(CLAIMED_AT, moment)}


def assigned(process: Document, executor_id: str, moment: datetime, number: int) -> Fields:
    """This process goes to an executor."""
    if process["isassigned"]:
        holder = process["assignedexecutorid"]
        raise ProcessStateError(f"process {process.id!r} is already assigned to {holder!r}")
    if process["state"] == CANCELLED:
        raise ProcessStateError(f"process {process.id!r} is CANCELLED: it cannot be assigned")
    return claimed(executor_id, moment, number)


def unassigned(process: Document, moment: datetime, number: int) -> Fields:
    """Back to the queue, a retry."""
    return {
        **_waiting(process, moment, number),
        "endtime": moment,
        "retries": process["retries"] + 1,
    }


def reset(process: Document, moment: datetime, number: int) -> Fields:
    """Back to the queue, afresh."""
    return {
        **_waiting(process, moment, number),
        "submissiontime": moment,
        "starttime": ZERO_TIME,
        "endtime": ZERO_TIME,
        "execdeadline": exec_deadline(process),  # starttime, which may decide it, goes
        "execdeadlineset": True,
    }


def succeeded(process: Document, moment: datetime, number: int) -> Fields:
    """The process has done its work."""
    _refuse(process, SUCCESS, WAITING, FAILED, CANCELLED)
    return _finished(process, SUCCESS, moment, number)


def failed(process: Document, errs: list[str], moment: datetime, number: int) -> Fields:
    """The process has come to nothing."""
    _refuse(process, FAILED, SUCCESS, FAILED, CANCELLED)
    return {**_finished(process, FAILED, moment, number), "errors": errs}


def cancelled(process: Document, moment: datetime, number: int) -> Fields:
    """The process is not wanted any more."""
    _refuse(process, CANCELLED, SUCCESS, FAILED, CANCELLED)
    return _finished(process, CANCELLED, moment, number)


def put_in_state(process: Document, state: int, number: int) -> Fields:
    """The state alone, whatever it was."""
    order = place(state, process["prioritytime"], process["starttime"], process["endtime"])
    return {"state": state, "statesequence": number, "order": order}


def place(state: int, prioritytime: int, starttime: datetime, endtime: datetime) -> int | datetime:
    """What orders a list of the state's processes, ahead of `sequence`: the queue's order while
    they wait, the start while they run, then the end."""
    if state == WAITING:
        return prioritytime
    return starttime if state == RUNNING else endtime


def wait_deadline(moment: datetime, maxwaittime: int) -> datetime:
    """When waiting that begins now has to end: ZERO_TIME, never, unless maxwaittime > 0."""
    return after(moment, maxwaittime) if maxwaittime > 0 else ZERO_TIME


@lru_cache  # making one takes four times as long as adding it
def _span(seconds: float) -> timedelta:
    return timedelta(seconds=seconds)


def after(moment: datetime, seconds: float) -> datetime:
    """The moment so many seconds later (negative: earlier), within what a time can say."""
    try:
        return moment + _span(seconds)
    except OverflowError:
        return datetime.max.replace(tzinfo=timezone.utc) if seconds > 0 else ZERO_TIME


def _waiting(process: Document, moment: datetime, number: int) -> Fields:
    waiting: Fields = {
        "state": WAITING,
        "isassigned": False,
        "assignedexecutorid": "",
        "order": process["prioritytime"],
        "statesequence": number,
    }
    if process["maxwaittime"] > 0:
        waiting["waitdeadline"] = after(moment, process["maxwaittime"])
    return waiting


def _finished(process: Document, state: int, moment: datetime, number: int) -> Fields:
    return {
        "state": state,
        "endtime": moment,
        "order": moment,
        "statesequence": number,
    }


def _refuse(process: Document, wanted: int, *forbidden: int) -> None:
    state = process["state"]
    if state in forbidden:
        raise ProcessStateError(
            f"process {process.id!r} is {NAMES[state]}: it cannot become {NAMES[wanted]}"
        )
