"""Checks of who controls a process, an executor or a graph, for the write that depends on it."""

from velocity._core.document import Document
from velocity._core.errors import NotFoundError, PermissionDeniedError
from velocity.py.colonyos.constants import RUNNING
from velocity.py.colonyos.errors import ProcessStateError
from velocity.py.colonyos.processes.transitions import STATE_NAMES
from velocity.py.colonyos.storage.store import check_text


def check_holder(
    process: Document,
    executor_id: str | None,
    denied: type[PermissionDeniedError] = PermissionDeniedError,
) -> None:
    """Raise unless the executor is running the process. None skips the check.

    Raises `denied` if the process is assigned to another executor, and otherwise ProcessStateError
    if it is not RUNNING.
    """
    if executor_id is None:
        return
    check_text(executor_id, "executor_id")
    state, holder = process["state"], process["assignedexecutorid"]
    if holder != executor_id and (holder or state == RUNNING):
        raise denied(
            f"Access denied: process {process.id!r} is not assigned to executor {executor_id!r}"
        )
    if state != RUNNING:
        name = dict(enumerate(STATE_NAMES)).get(state, state)  # set_process_state accepts any
        raise ProcessStateError(f"process {process.id!r} must be RUNNING, got {name}")


def check_outside_graphs(process: Document, action: str) -> None:
    """Raise ProcessStateError if the process belongs to a graph."""
    if process["processgraphid"]:
        raise ProcessStateError(
            f"cannot {action} process {process.id!r}: it is part of a workflow. "
            f"{action.capitalize()} process graph {process['processgraphid']!r} instead"
        )


def held(process: Document | None, process_id: str, executor_id: str) -> Document:
    """Return the process after check_holder(). Raises NotFoundError if it is None."""
    if process is None:
        raise NotFoundError(f"process {process_id!r} does not exist")
    check_holder(process, executor_id)
    return process
