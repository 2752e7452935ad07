"""The lifecycle of a process: assignment, requeueing, completion, and its setters.

Each transition is a compare-and-swap on the process's document, retried on a conflict. Attribute
documents are not written, because their state is derived (attributes.py).
"""

from collections.abc import Callable
from datetime import datetime
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import NotFoundError
from velocity.py.colonyos.processes import transitions
from velocity.py.colonyos.processes.documents import list_text, texts
from velocity.py.colonyos.processes.holders import check_holder, check_outside_graphs
from velocity.py.colonyos.processes.unresolved import note_change
from velocity.py.colonyos.serialization.json_time import utc
from velocity.py.colonyos.storage.store import Data, Store, check_text, checked, document_by_id, now
from velocity.py.colonyos.types.process import Process

Changes = Callable[[Document], dict[str, Any]]  # {} means that there is nothing to write
Changed = tuple[Document, dict[str, Any]]  # the previous document, and the fields written


class ProcessLifecycle(Store):
    """State transitions and setters of a single process."""

    def assign(self, executor_id: str, process: Process) -> None:
        """Assign a process to an executor and set it to `RUNNING`.

        The stored state is checked, not the object's, so only one of several concurrent callers
        succeeds. `waitforparents` is ignored.

        Args:
            executor_id: The executor's id.
            process: The process. The object is updated too.

        Raises:
            NotFoundError: If the process does not exist.
            ProcessStateError: If it is `CANCELLED` or already assigned, even if it has finished.
        """
        data = self._data
        check_text(executor_id, "executor_id")
        moment, number = now(), data.sequence.next()
        found = apply_transition(
            data,
            _id(process),
            lambda stored: transitions.assigned(stored, executor_id, moment, number),
        )
        stored, written = require_found(found, process.processid)
        copy_written(process, written)
        if stored["maxexectime"] > 0:
            process.execdeadline = transitions.after(moment, stored["maxexectime"])

    def unassign(self, process: Process) -> None:
        """Requeue a process in any state at its original position, as a retry.

        Sets `endtime` to now, keeps `starttime`, increments the stored `retries` and restarts
        `maxwaittime`.

        Args:
            process: The process. The object is updated too.
        """
        data = self._data
        moment, number = now(), data.sequence.next()
        found = apply_transition(
            data, _id(process), lambda stored: transitions.unassigned(stored, moment, number)
        )
        if found is not None:
            copy_written(process, found[1])

    def reset_process(self, process: Process) -> None:
        """Requeue a process in any state at its original position, with its times reset.

        Sets `submissiontime` to now, and keeps `retries`, `errors` and `output`.

        Args:
            process: The process. The object is updated too.
        """
        data = self._data
        moment, number = now(), data.sequence.next()
        found = apply_transition(
            data, _id(process), lambda stored: transitions.reset(stored, moment, number)
        )
        if found is not None:
            copy_written(process, found[1])

    def mark_successful(self, process_id: str) -> tuple[float, float]:
        """Set a process to `SUCCESS` and its `endtime` to now, without resolving its graph.

        Repeating the call updates `endtime`.

        Args:
            process_id: The process's id.

        Returns:
            The waiting time and the execution time, in seconds.

        Raises:
            NotFoundError: If the process does not exist.
            ProcessStateError: If it is `WAITING`, `FAILED` or `CANCELLED`.
        """
        data = self._data
        check_text(process_id, "process_id")
        moment, number = now(), data.sequence.next()
        found = apply_transition(
            data, process_id, lambda stored: transitions.succeeded(stored, moment, number)
        )
        return durations(require_found(found, process_id)[0], moment)

    def mark_failed(self, process_id: str, errs: list[str]) -> None:
        """Set a process to `FAILED` and its `endtime` to now, without resolving its graph.

        Args:
            process_id: The process's id.
            errs: The error messages.

        Raises:
            NotFoundError: If the process does not exist.
            ProcessStateError: If it is `SUCCESS`, `FAILED` or `CANCELLED`.
        """
        data = self._data
        check_text(process_id, "process_id")
        reasons = texts(checked(errs, list, "errs"), "errs")
        moment, number = now(), data.sequence.next()
        found = apply_transition(
            data, process_id, lambda stored: transitions.failed(stored, reasons, moment, number)
        )
        require_found(found, process_id)

    def mark_cancelled(self, process_id: str, *, strict: bool = False) -> None:
        """Set a process to `CANCELLED` and its `endtime` to now, without resolving its graph.

        Args:
            process_id: The process's id.
            strict: If True, the process must not be in a graph.

        Raises:
            NotFoundError: If the process does not exist.
            ProcessStateError: If it is `SUCCESS`, `FAILED` or `CANCELLED`, or with `strict`, in a
                graph.
        """
        data = self._data
        check_text(process_id, "process_id")
        moment, number = now(), data.sequence.next()

        def changes(stored: Document) -> dict[str, Any]:
            if strict:
                check_outside_graphs(stored, "cancel")
            return transitions.cancelled(stored, moment, number)

        require_found(apply_transition(data, process_id, changes), process_id)

    def set_process_state(self, process_id: str, state: int) -> None:
        """Set the state of the process and its attributes, without checks. No time is changed.

        Args:
            process_id: The process's id.
            state: The new state.
        """
        data = self._data
        check_text(process_id, "process_id")
        checked(state, int, "state")
        number = data.sequence.next()
        apply_transition(
            data, process_id, lambda stored: transitions.put_in_state(stored, state, number)
        )

    def set_input(self, process_id: str, input: list[Any]) -> None:
        """Set a process's input to a list of JSON values.

        Args:
            process_id: The process's id.
            input: A list of JSON values.
        """
        _set_list(self._data, process_id, "in", input)

    def set_output(
        self, process_id: str, output: list[Any], *, executor_id: str | None = None
    ) -> None:
        """Set a process's output to a list of JSON values.

        Args:
            process_id: The process's id.
            output: A list of JSON values.
            executor_id: If given, the executor that must be running the process.

        Raises:
            NotFoundError: If `executor_id` is given and the process does not exist.
            PermissionDeniedError: If it is assigned to an executor other than `executor_id`.
            ProcessStateError: If `executor_id` is given and the process is not `RUNNING`.
        """
        data = self._data
        if executor_id is None:
            _set_list(data, process_id, "out", output)
            return
        check_text(process_id, "process_id")
        fields = {"out": list_text(checked(output, list, "out"), "out")}

        def changes(stored: Document) -> dict[str, Any]:
            check_holder(stored, executor_id)
            return fields

        require_found(apply_transition(data, process_id, changes), process_id)

    def set_errors(self, process_id: str, errs: list[str]) -> None:
        """Set a process's error messages without changing its state.

        Args:
            process_id: The process's id.
            errs: The error messages.
        """
        _set_texts(self._data, process_id, "errors", errs)

    def set_parents(self, process_id: str, parents: list[str]) -> None:
        """Set the ids of the processes that this one waits for.

        Args:
            process_id: The process's id.
            parents: The parents' ids.
        """
        _set_texts(self._data, process_id, "parents", parents)

    def set_children(self, process_id: str, children: list[str]) -> None:
        """Set the ids of the processes that wait for this one.

        Args:
            process_id: The process's id.
            children: The children's ids.
        """
        _set_texts(self._data, process_id, "children", children)

    def set_wait_for_parents(self, process_id: str, waiting_for_parent: bool) -> None:
        """Set whether the process waits for its parents, in which case it is not a candidate.

        Args:
            process_id: The process's id.
            waiting_for_parent: Whether it waits.
        """
        data = self._data
        waits = checked(waiting_for_parent, bool, "waiting_for_parent")
        _set(data, process_id, {"waitforparents": waits})

    def set_exec_deadline(self, process: Process, exec_deadline: datetime) -> None:
        """Set the execution deadline in the database and the object. Assignment resets it.

        Args:
            process: The process, identified by `processid`.
            exec_deadline: A timezone-aware datetime.
        """
        data = self._data
        moment = utc(exec_deadline, "exec_deadline")
        if _set(data, _id(process), {"execdeadline": moment, "execdeadlineset": True}):
            process.execdeadline = moment

    def set_wait_deadline(self, process: Process, wait_deadline: datetime) -> None:
        """Set the waiting deadline in the database and the object.

        Args:
            process: The process, identified by `processid`.
            wait_deadline: A timezone-aware datetime.
        """
        data = self._data
        moment = utc(wait_deadline, "wait_deadline")
        if _set(data, _id(process), {"waitdeadline": moment}):
            process.waitdeadline = moment


def apply_transition(data: Data, process_id: str, changes: Changes) -> Changed | None:
    """Write the fields that `changes` computes from the document, retrying on a conflict.

    Returns None if the process does not exist.
    """
    processes = data.processes
    with processes._attempts("the change of a process") as attempts:
        while attempts.begin():
            document = document_by_id(processes, process_id)
            if document is None:
                return None
            fields = changes(document)
            if not fields:
                return document, fields
            expected = {"sequence": document["sequence"]}  # the id may have been reused
            if processes.compare_and_swap(process_id, expected, fields, document.version).success:
                break
    if document["processgraphid"]:
        note_change(data, document, fields)
    return document, fields


def require_found(found: Changed | None, process_id: str) -> Changed:
    """Return the result of apply_transition(). Raises NotFoundError if it is None."""
    if found is None:
        raise NotFoundError(f"process {process_id!r} does not exist")
    return found


def durations(process: Document, moment: datetime) -> tuple[float, float]:
    """Return the waiting and execution times, in seconds, of a process that ends at `moment`."""
    submitted, started = process["submissiontime"], process["starttime"]
    return (started - submitted).total_seconds(), (moment - started).total_seconds()


def _set(data: Data, process_id: str, fields: dict[str, Any]) -> bool:
    """Set fields of a process. Return whether it exists."""
    check_text(process_id, "process_id")
    document = document_by_id(data.processes, process_id)
    if document is None:
        return False
    try:
        data.processes.update(process_id, fields)
    except NotFoundError:
        return False
    if document["processgraphid"]:
        note_change(data, document, fields)
    return True


def _set_texts(data: Data, process_id: str, field: str, value: list[str]) -> None:
    _set(data, process_id, {field: texts(checked(value, list, field), field)})


def _set_list(data: Data, process_id: str, field: str, value: list[Any]) -> None:
    _set(data, process_id, {field: list_text(checked(value, list, field), field)})


def _id(process: Process) -> str:
    id = checked(process, Process, "process").processid
    check_text(id, "processid")
    return id


# The fields that a document and a Process have in common.
_SHARED_FIELDS = (
    "state", "isassigned", "assignedexecutorid", "submissiontime", "starttime", "endtime",
    "waitdeadline", "execdeadline", "retries", "errors",
)  # fmt: skip


def copy_written(process: Process, written: dict[str, Any]) -> None:
    """Copy the written fields to the caller's object, and the state to its attributes."""
    for name in _SHARED_FIELDS:
        if name in written:
            setattr(process, name, written[name])
    for attribute in process.attributes:
        attribute.state = written["state"]
