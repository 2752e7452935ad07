"""The state transitions of a process, as pure functions from its document to the changed fields.

Each raises ProcessStateError if the current state forbids the transition. `number` is the
transition's sequence number. Attributes compare it with their own to determine which state is
newer.
"""

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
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

STATE_NAMES = ("WAITING", "RUNNING", "SUCCESS", "FAILED", "CANCELLED")

Fields = dict[str, Any]


CLAIM_TIME_FIELDS = ("starttime", "order")  # the fields that are set to the time of a claim
SEQUENCE_FIELD = "statesequence"  # the field that is set to its sequence number


def claim_constants(executor_id: str) -> Fields:
    """Return the constant fields of a claim.

    They are the same for every process, so a claim can be prepared before its process is known. The
    execution deadline is derived from starttime.
    """
    return {
        "state": RUNNING,
        "isassigned": True,
        "execdeadlineset": False,
        "assignedexecutorid": executor_id,
    }


def claimed(executor_id: str, moment: datetime, number: int) -> Fields:
    """Return all fields that a claim sets."""
    return {
        **claim_constants(executor_id),
        SEQUENCE_FIELD: number,
        **dict.fromkeys(CLAIM_TIME_FIELDS, moment),
    }


def assigned(process: Document, executor_id: str, moment: datetime, number: int) -> Fields:
    """Assign the process to an executor."""
    if process["isassigned"]:
        holder = process["assignedexecutorid"]
        raise ProcessStateError(
            f"process {process.id!r} is already assigned to executor {holder!r}"
        )
    if process["state"] == CANCELLED:
        raise ProcessStateError(f"process {process.id!r} is CANCELLED and cannot be assigned")
    return claimed(executor_id, moment, number)


def unassigned(process: Document, moment: datetime, number: int) -> Fields:
    """Requeue the process as a retry."""
    return {
        **_waiting(process, moment, number),
        "endtime": moment,
        "retries": process["retries"] + 1,
    }


def reset(process: Document, moment: datetime, number: int) -> Fields:
    """Requeue the process as a new submission."""
    return {
        **_waiting(process, moment, number),
        "submissiontime": moment,
        "starttime": ZERO_TIME,
        "endtime": ZERO_TIME,
        "execdeadline": exec_deadline(process),  # it may depend on starttime, which is cleared
        "execdeadlineset": True,
    }


def succeeded(process: Document, moment: datetime, number: int) -> Fields:
    """Finish the process as SUCCESS."""
    _check_transition(process, SUCCESS, WAITING, FAILED, CANCELLED)
    return _finished(process, SUCCESS, moment, number)


def failed(process: Document, errs: list[str], moment: datetime, number: int) -> Fields:
    """Finish the process as FAILED."""
    _check_transition(process, FAILED, SUCCESS, FAILED, CANCELLED)
    return {**_finished(process, FAILED, moment, number), "errors": errs}


def cancelled(process: Document, moment: datetime, number: int) -> Fields:
    """Finish the process as CANCELLED."""
    _check_transition(process, CANCELLED, SUCCESS, FAILED, CANCELLED)
    return _finished(process, CANCELLED, moment, number)


def put_in_state(process: Document, state: int, number: int) -> Fields:
    """Set only the state, whatever the current one is."""
    order = sort_key(state, process["prioritytime"], process["starttime"], process["endtime"])
    return {"state": state, "statesequence": number, "order": order}


def sort_key(
    state: int, prioritytime: int, starttime: datetime, endtime: datetime
) -> int | datetime:
    """Return the field `order`, by which processes are sorted before `sequence`.

    It is prioritytime while a process waits, starttime while it runs, and endtime afterwards.
    """
    if state == WAITING:
        return prioritytime
    return starttime if state == RUNNING else endtime


def exec_deadline(process: Mapping[str, Any] | Document) -> datetime:
    """Return the execution deadline: the stored one if set, else starttime plus maxexectime."""
    start: datetime = process["starttime"]
    deadline: datetime = process["execdeadline"]
    if process["execdeadlineset"] or process["maxexectime"] <= 0 or start == ZERO_TIME:
        return deadline
    return after(start, process["maxexectime"])


def wait_deadline(moment: datetime, maxwaittime: int) -> datetime:
    """Return the deadline of a wait that begins at `moment`, or ZERO_TIME if it has no limit."""
    return after(moment, maxwaittime) if maxwaittime > 0 else ZERO_TIME


@lru_cache  # creating a timedelta takes four times as long as adding it
def _duration(seconds: float) -> timedelta:
    return timedelta(seconds=seconds)


def after(moment: datetime, seconds: float) -> datetime:
    """Return `moment` plus `seconds`, which may be negative, clamped to the range of datetime."""
    try:
        return moment + _duration(seconds)
    except OverflowError:
        return datetime.max.replace(tzinfo=UTC) if seconds > 0 else ZERO_TIME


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


def _check_transition(process: Document, target: int, *forbidden: int) -> None:
    state = process["state"]
    if state in forbidden:
        old, new = STATE_NAMES[state], STATE_NAMES[target]
        raise ProcessStateError(f"process {process.id!r} is {old} and cannot become {new}")
