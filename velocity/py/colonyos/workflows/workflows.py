"""The progress and cancellation of workflows.

These are operations of the ColonyOS server: closing a process also resolves its graph.
"""

from datetime import datetime
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.constants import CANCELLED, RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.errors import ProcessStateError
from velocity.py.colonyos.processes import transitions
from velocity.py.colonyos.processes.documents import list_text, texts
from velocity.py.colonyos.processes.holders import check_holder
from velocity.py.colonyos.processes.lifecycle import (
    Changed,
    Changes,
    apply_transition,
    durations,
    require_found,
)
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import (
    Store,
    check_text,
    checked,
    document_by_id,
    now,
)
from velocity.py.colonyos.workflows.counters import has_unfinished
from velocity.py.colonyos.workflows.endings import Ending, end_graph, is_failing
from velocity.py.colonyos.workflows.function_statistics import count_call
from velocity.py.colonyos.workflows.graph_transitions import resolve_graph


class Workflows(Store):
    """Workflows as a whole, and processes that may belong to one."""

    def close_successful(
        self,
        process_id: str,
        output: list[Any] | None = None,
        *,
        statistics: bool = False,
        executor_id: str | None = None,
    ) -> tuple[float, float]:
        """Set a process to `SUCCESS` and resolve its graph, which releases its ready children.

        Without `executor_id`, repeating the call updates `endtime` and keeps the first output.

        Args:
            process_id: The process's id.
            output: The output, as a list of JSON values. None keeps the stored output.
            statistics: Whether to add the call to the statistics of the executor's function.
            executor_id: If given, the executor that must be running the process.

        Returns:
            The waiting time and the execution time, in seconds.

        Raises:
            NotFoundError: If the process does not exist.
            PermissionDeniedError: If it is assigned to an executor other than `executor_id`.
            ProcessStateError: If it is `WAITING`, `FAILED` or `CANCELLED`, or if `executor_id` is
                given and it is not `RUNNING`.
        """
        data = self._data
        check_text(process_id, "process_id")
        given = {} if output is None else {"out": list_text(checked(output, list, "out"), "out")}
        moment, number = now(), data.sequence.next()

        def changes(stored: Document) -> dict[str, Any]:
            check_holder(stored, executor_id)
            fields = transitions.succeeded(stored, moment, number)
            return fields if stored["state"] == SUCCESS else {**fields, **given}

        found = self._close(process_id, changes, moment, statistics)
        return durations(require_found(found, process_id)[0], moment)

    def close_failed(
        self, process_id: str, errs: list[str], *, executor_id: str | None = None
    ) -> None:
        """Set a process to `FAILED` and resolve its graph, which fails too.

        Args:
            process_id: The process's id.
            errs: The error messages.
            executor_id: If given, the executor that must be running the process.

        Raises:
            NotFoundError: If the process does not exist.
            PermissionDeniedError: If it is assigned to an executor other than `executor_id`.
            ProcessStateError: If it is `SUCCESS`, `FAILED` or `CANCELLED`, or if `executor_id` is
                given and it is not `RUNNING`.
        """
        data = self._data
        check_text(process_id, "process_id")
        reasons = texts(checked(errs, list, "errs"), "errs")
        moment, number = now(), data.sequence.next()

        def changes(stored: Document) -> dict[str, Any]:
            check_holder(stored, executor_id)
            return transitions.failed(stored, reasons, moment, number)

        require_found(self._close(process_id, changes, moment), process_id)

    def cancel_process_graph(self, process_graph_id: str) -> None:
        """Set a graph and its `WAITING` and `RUNNING` processes to `CANCELLED`.

        A `FAILED` graph can be cancelled while it has unfinished processes. A large graph stops its
        assignments at once, and its processes are cancelled in batches before the call returns.

        Args:
            process_graph_id: The graph's id.

        Raises:
            NotFoundError: If the graph does not exist.
            ProcessStateError: If the graph and all of its processes have finished.
        """
        data = self._data
        check_text(process_graph_id, "process_graph_id")
        moment = now()

        def step(run: Step) -> None:
            run.take_turn(process_graph_id)
            graph = run.get("processgraphs", process_graph_id)
            unfinished = has_unfinished(run, process_graph_id)
            unfinished = unfinished and not is_failing(data, process_graph_id)
            if graph is not None and graph["state"] not in (WAITING, RUNNING) and not unfinished:
                state = transitions.STATE_NAMES[graph["state"]]
                raise ProcessStateError(
                    f"process graph {process_graph_id!r} is {state} and cannot be cancelled"
                )
            end_graph(data, run, Ending(process_graph_id, CANCELLED, moment))

        self._atomically(step)

    def _close(
        self, process_id: str, changes: Changes, moment: datetime, counted: bool = False
    ) -> Changed | None:
        """Apply a transition and resolve the process's graph.

        If `counted` is True, also update the statistics of its function.
        """
        data = self._data
        seen = document_by_id(data.processes, process_id)
        if seen is None or not (seen["processgraphid"] or counted):  # the graph id is fixed
            return apply_transition(data, process_id, changes)

        def step(run: Step) -> Changed | None:
            if graph_id := seen["processgraphid"]:
                run.take_turn(graph_id)
            stored = run.get("processes", process_id)
            if stored is None:
                return None
            fields = changes(stored)
            if not fields:
                run.rollback()
                return stored, fields
            run.update("processes", process_id, fields)
            if counted:
                count_call(data, run, stored, moment)
            if fields["state"] != WAITING:
                resolve_graph(data, run, stored, moment)
            return stored, fields

        return self._atomically(step)
