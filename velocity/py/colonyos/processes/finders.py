"""Getters and finders of processes. An index answers each query in the requested order.

Each process is read atomically, but a list is not a snapshot.
"""

import sys
from typing import Any

from velocity._core.document import Document
from velocity.py.colonyos.constants import CANCELLED, FAILED, RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.processes.lazy import process_of
from velocity.py.colonyos.processes.transitions import after
from velocity.py.colonyos.storage.store import (
    Data,
    Store,
    check_text,
    check_texts,
    checked,
    checked_count,
    document_by_id,
    now,
)
from velocity.py.colonyos.types.process import Process
from velocity.py.language.arguments import any_ties

ALL_WAITING_MAX = 1_000  # of find_all_waiting_processes
FIRST, LAST = ["order", "sequence"], ["-order", "-sequence"]


class ProcessFinders(Store):
    """Lookups of processes by id, and queries by their fields."""

    def get_processes(self) -> list[Process]:
        """Return the processes of all colonies, most recently submitted first."""
        data = self._data
        return processes_of(data, data.processes.find(sort=["-submissiontime", "-sequence"]))

    def get_process_by_id(self, process_id: str) -> Process | None:
        """Return the process with its attributes, or None.

        Args:
            process_id: The process's id.
        """
        data = self._data
        check_text(process_id, "process_id")
        document = document_by_id(data.processes, process_id)
        return None if document is None else process_of(data, document)

    def find_processes_by_colony_name(
        self, colony_name: str, seconds: int, state: int, *, count: int | None = None
    ) -> list[Process]:
        """Return a colony's recently submitted processes in a state, oldest first.

        Args:
            colony_name: The colony's name.
            seconds: The maximum time since submission.
            state: The state to match.
            count: The maximum number of results. None means no limit.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        return _oldest(data, {"colonyname": colony_name, **_since(seconds, state)}, count)

    def find_processes_by_executor_id(
        self,
        colony_name: str,
        executor_id: str,
        seconds: int,
        state: int,
        *,
        count: int | None = None,
    ) -> list[Process]:
        """Like `find_processes_by_colony_name`, for the processes assigned to one executor.

        Args:
            colony_name: The colony's name.
            executor_id: The executor's id.
            seconds: The maximum time since submission.
            state: The state to match.
            count: The maximum number of results. None means no limit.
        """
        data = self._data
        check_texts(colony_name=colony_name, executor_id=executor_id)
        filter = {
            "assignedexecutorid": executor_id,
            "colonyname": colony_name,
            **_since(seconds, state),
        }
        return _oldest(data, filter, count)

    def find_waiting_processes(
        self, colony_name: str, executor_type: str, label: str, initiator: str, count: int
    ) -> list[Process]:
        """Return a colony's `WAITING` processes in queue order, even those waiting for parents.

        Only one filter applies: the first of `executor_type`, `initiator` and `label` that is not
        `""`.

        Args:
            colony_name: The colony's name.
            executor_type: The executor type to match.
            label: The `spec.label` to match.
            initiator: The `initiatorname` to match.
            count: The maximum number of results.
        """
        return _find_in_state(
            self._data, WAITING, colony_name, executor_type, label, initiator, count
        )

    def find_running_processes(
        self, colony_name: str, executor_type: str, label: str, initiator: str, count: int
    ) -> list[Process]:
        """Like `find_waiting_processes`, for `RUNNING` processes, earliest start first.

        Args:
            colony_name: The colony's name.
            executor_type: The executor type to match, or `""`.
            label: The `spec.label` to match, or `""`.
            initiator: The `initiatorname` to match, or `""`.
            count: The maximum number of results.
        """
        return _find_in_state(
            self._data, RUNNING, colony_name, executor_type, label, initiator, count
        )

    def find_successful_processes(
        self, colony_name: str, executor_type: str, label: str, initiator: str, count: int
    ) -> list[Process]:
        """Like `find_waiting_processes`, for `SUCCESS` processes, latest end first.

        Args:
            colony_name: The colony's name.
            executor_type: The executor type to match, or `""`.
            label: The `spec.label` to match, or `""`.
            initiator: The `initiatorname` to match, or `""`.
            count: The maximum number of results.
        """
        return _find_in_state(
            self._data, SUCCESS, colony_name, executor_type, label, initiator, count
        )

    def find_failed_processes(
        self, colony_name: str, executor_type: str, label: str, initiator: str, count: int
    ) -> list[Process]:
        """Like `find_waiting_processes`, for `FAILED` processes, latest end first.

        Args:
            colony_name: The colony's name.
            executor_type: The executor type to match, or `""`.
            label: The `spec.label` to match, or `""`.
            initiator: The `initiatorname` to match, or `""`.
            count: The maximum number of results.
        """
        return _find_in_state(
            self._data, FAILED, colony_name, executor_type, label, initiator, count
        )

    def find_cancelled_processes(
        self, colony_name: str, executor_type: str, label: str, initiator: str, count: int
    ) -> list[Process]:
        """Like `find_waiting_processes`, for `CANCELLED` processes, latest end first.

        Args:
            colony_name: The colony's name.
            executor_type: The executor type to match, or `""`.
            label: The `spec.label` to match, or `""`.
            initiator: The `initiatorname` to match, or `""`.
            count: The maximum number of results.
        """
        return _find_in_state(
            self._data, CANCELLED, colony_name, executor_type, label, initiator, count
        )

    def find_all_running_processes(self) -> list[Process]:
        """Return the `RUNNING` processes of all colonies, earliest start first."""
        data = self._data
        return processes_of(data, data.processes.find({"state": RUNNING}, sort=FIRST))

    def find_all_waiting_processes(self) -> list[Process]:
        """Return the first 1,000 `WAITING` processes of all colonies, in queue order."""
        data = self._data
        group_by = ("colonyname", "executortype")
        return processes_of(
            data, _merged(data, {"state": WAITING}, group_by, FIRST, ALL_WAITING_MAX)
        )


def processes_of(data: Data, documents: Any) -> list[Process]:
    """Return the processes of these documents, with their attributes."""
    return [process_of(data, each) for each in documents]


def state_filter(
    state: int, colony_name: str, executor_type: str, label: str, initiator: str
) -> dict[str, Any]:
    """Return the filter of find_waiting_processes and its siblings."""
    check_texts(
        colony_name=colony_name, executor_type=executor_type, label=label, initiator=initiator
    )
    filter: dict[str, Any] = {"state": state, "colonyname": colony_name}
    if executor_type:
        filter["executortype"] = executor_type
    elif initiator:
        filter["initiatorname"] = initiator
    elif label:
        filter["label"] = label
    return filter


def checked_limit(count: Any) -> int:
    """Convert a count to a query limit. Raises QueryError if it is negative."""
    return min(checked_count(count), sys.maxsize - 1)


def order_of(state: int) -> list[str]:
    """Return the sort order for a state. Finished processes are listed latest first."""
    return FIRST if state in (WAITING, RUNNING) else LAST


def _find_in_state(
    data: Data, state: int, colony_name: str, type: str, label: str, initiator: str, count: int
) -> list[Process]:
    filter, limit = state_filter(state, colony_name, type, label, initiator), checked_limit(count)
    if not limit:
        return []
    group_by = () if type or label or initiator else ("executortype",)
    return processes_of(data, _merged(data, filter, group_by, order_of(state), limit))


def _oldest(data: Data, filter: dict[str, Any], count: int | None) -> list[Process]:
    limit = None if count is None else checked_limit(count)
    return processes_of(
        data, data.processes.find(filter, sort=["submissiontime", "sequence"], limit=limit)
    )


def _since(seconds: int, state: int) -> dict[str, Any]:
    checked(seconds, int, "seconds")
    checked(state, int, "state")
    return {"state": state, "submissiontime": {"$gte": after(now(), -seconds)}}


def _merged(
    data: Data, filter: dict[str, Any], group_by: tuple[str, ...], order: list[str], limit: int
) -> list[Document]:
    """Return the first `limit` documents in order.

    The index `listing` is sorted only within each value of the `group_by` fields (colony, executor
    type). There are few such values, so each is queried and the results are merged.
    """
    if not group_by:
        return data.processes.find(filter, sort=any_ties(order), limit=limit).documents
    field, found, remaining = group_by[0], [], filter
    while True:
        next = data.processes.find_one(remaining, sort=any_ties(field))
        if next is None:
            break
        value = next[field]
        found += _merged(data, {**filter, field: value}, group_by[1:], order, limit)
        remaining = {**filter, field: {"$gt": value}}
    found.sort(key=lambda each: (each["order"], each["sequence"]), reverse=order is LAST)
    return found[:limit]
