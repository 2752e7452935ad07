"""Removes processes together with their attributes and nothing else."""

from velocity._core.errors import NotFoundError
from velocity.py.colonyos.constants import CANCELLED, FAILED, RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.errors import ProcessStateError
from velocity.py.colonyos.processes.holders import check_outside_graphs
from velocity.py.colonyos.storage.deletion import Target
from velocity.py.colonyos.storage.holds import Hold
from velocity.py.colonyos.storage.removals import (
    remove_one,
    remove_work,
)
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Store, check_text, checked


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

        def check(run: Step) -> None:
            if strict:
                process = run.get("processes", process_id)
                if process is None:
                    raise NotFoundError(f"process {process_id!r} does not exist")
                check_outside_graphs(process, "remove")
                if process["state"] == RUNNING:
                    raise ProcessStateError(f"cannot remove a running process: {process_id!r}")

        remove_one(self, Target("processes", {"_id": process_id}), check)

    def remove_all_processes(self) -> None:
        """Remove all processes and their attributes. Graphs remain."""
        remove_work(self, Hold())

    def remove_all_processes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's processes outside graphs, and their attributes.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes(Hold(colony_name, graph_id=""))

    def remove_all_waiting_processes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `WAITING` processes outside graphs, and their attributes.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes(Hold(colony_name, graph_id="", state=WAITING))

    def remove_all_running_processes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `RUNNING` processes outside graphs, and their attributes.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes(Hold(colony_name, graph_id="", state=RUNNING))

    def remove_all_successful_processes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `SUCCESS` processes outside graphs, and their attributes.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes(Hold(colony_name, graph_id="", state=SUCCESS))

    def remove_all_failed_processes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `FAILED` processes outside graphs, and their attributes.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes(Hold(colony_name, graph_id="", state=FAILED))

    def remove_all_cancelled_processes_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's `CANCELLED` processes outside graphs, and their attributes.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes(Hold(colony_name, graph_id="", state=CANCELLED))

    def remove_all_processes_by_process_graph_id(self, process_graph_id: str) -> None:
        """Remove a graph's processes and their attributes. The graph remains.

        Args:
            process_graph_id: The graph's id.
        """
        _ = self._data
        check_text(process_graph_id, "process_graph_id")
        if process_graph_id:  # "" is the value for processes outside graphs
            remove_work(self, Hold(graph_id=process_graph_id))

    def remove_all_processes_in_process_graphs_by_colony_name(self, colony_name: str) -> None:
        """Remove a colony's processes in graphs, and their attributes. The graphs remain.

        Args:
            colony_name: The colony's name.
        """
        self._remove_processes(Hold(colony_name, in_graphs=True))

    def remove_all_processes_in_process_graphs_by_colony_name_with_state(
        self, colony_name: str, state: int
    ) -> None:
        """Remove a colony's processes that have this state and are in graphs. Graphs remain.

        Args:
            colony_name: The colony's name.
            state: The state to match.
        """
        _ = self._data
        checked(state, int, "state")
        self._remove_processes(Hold(colony_name, in_graphs=True, state=state))

    def _remove_processes(self, work: Hold) -> None:
        _ = self._data
        check_text(work.colony, "colony_name")
        remove_work(self, work)
