"""Removes processes atomically, together with their attributes and nothing else."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from velocity._core.errors import NotFoundError
from velocity.py.colonyos.constants import CANCELLED, FAILED, RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.errors import ProcessStateError
from velocity.py.colonyos.processes.attributes import remove_attributes_of
from velocity.py.colonyos.processes.holders import check_outside_graphs
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Store, check_text, check_texts, checked

_OUTSIDE_GRAPHS = {"processgraphid": ""}
_IN_GRAPHS = {"processgraphid": {"$gt": ""}}


class ProcessRemoval(Store):
    """Removal of processes. Removing a process that does not exist is not an error."""

    def remove_process_by_id(self, process_id: str, *, strict: bool = False) -> None:
        """Remove a process and its attributes.

        Args:
            process_id: The process's id.
            strict: If True, the process must exist, and be neither `RUNNING` nor in a graph.

        Raises:
            NotFoundError: With `strict`, if the process does not exist.
            ProcessStateError: With `strict`, if it is `RUNNING` or in a graph.
        """
        _ = self._data
        check_text(process_id, "process_id")

        def step(run: Step) -> None:
            if strict:
                process = run.get("processes", process_id)
                if process is None:
                    raise NotFoundError(f"process {process_id!r} does not exist")
                check_outside_graphs(process, "remove")
                if process["state"] == RUNNING:
                    raise ProcessStateError(f"cannot remove a running process: {process_id!r}")
            remove_processes(run, {"_id": process_id})

        self._atomically(step)

    def remove_all_processes(self) -> None:
        """Remove all processes and their attributes. Graphs remain."""
        self._remove_processes({})

    def remove_all_processes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's processes outside graphs, and their attributes.

        Args:
            colony_name: The colony's name.
        """
        matching = {"colonyname": colony_name, **_OUTSIDE_GRAPHS}
        self._remove_processes(matching, colony_name=colony_name)

    def remove_all_waiting_processes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `WAITING` processes outside graphs, and their attributes.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes_in_state(colony_name, WAITING, _OUTSIDE_GRAPHS)

    def remove_all_running_processes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `RUNNING` processes outside graphs, and their attributes.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes_in_state(colony_name, RUNNING, _OUTSIDE_GRAPHS)

    def remove_all_successful_processes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `SUCCESS` processes outside graphs, and their attributes.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes_in_state(colony_name, SUCCESS, _OUTSIDE_GRAPHS)

    def remove_all_failed_processes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `FAILED` processes outside graphs, and their attributes.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes_in_state(colony_name, FAILED, _OUTSIDE_GRAPHS)

    def remove_all_cancelled_processes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `CANCELLED` processes outside graphs, and their attributes.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes_in_state(colony_name, CANCELLED, _OUTSIDE_GRAPHS)

    def remove_all_processes_by_process_graph_id(self, process_graph_id: str) -> None:
        """Remove a graph's processes and their attributes. The graph remains.

        Args:
            process_graph_id: The graph's id.
        """
        if process_graph_id == "":  # the value for processes outside graphs, not a graph's id
            _ = self._data
            return
        matching = {"processgraphid": process_graph_id}
        self._remove_processes(matching, process_graph_id=process_graph_id)

    def remove_all_processes_in_process_graphs_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's processes in graphs, and their attributes. The graphs remain.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes({"colonyname": colony_name, **_IN_GRAPHS}, colony_name=colony_name)

    def remove_all_processes_in_process_graphs_by_colony_name_with_state(
        self, colony_name: str, state: int
    ) -> None:
        """Remove a colony's processes that have this state and are in graphs. Graphs remain.

        Args:
            colony_name: The colony's name.
            state: The state to match.
        """
        _ = self._data
        self._remove_processes_in_state(colony_name, checked(state, int, "state"), _IN_GRAPHS)

    def _remove_processes(self, filter: Mapping[str, Any], **texts: str) -> None:
        """Remove the processes that match a filter on immutable fields."""
        _ = self._data
        check_texts(**texts)
        self._atomically(lambda step: remove_processes(step, filter))

    def _remove_processes_in_state(
        self, colony_name: str, state: int, where: Mapping[str, Any]
    ) -> None:
        _ = self._data
        check_text(colony_name, "colony_name")
        matching = {"state": state, "colonyname": colony_name, **where}

        def step(run: Step) -> None:
            found = [each.id for each in run.find_committed("processes", matching)]
            for id in found:
                run.delete("processes", id)
            remove_attributes_of(run, found)

        self._atomically(step)


def remove_processes(step: Step, filter: Mapping[str, Any]) -> None:
    """Remove the processes that match a filter on immutable fields."""
    remove_attributes_of(step, step.remove("processes", filter))
