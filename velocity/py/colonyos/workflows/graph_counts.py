"""Numbers of process graphs, counted by an index."""

from velocity.py.colonyos.constants import CANCELLED, FAILED, RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.storage.documents import count_in_state
from velocity.py.colonyos.storage.store import Store


class ProcessGraphCounts(Store):
    """Counts of process graphs, in all colonies or in one."""

    def count_process_graphs(self) -> int:
        """Return the number of graphs in all colonies."""
        return len(self._data.processgraphs)

    def count_waiting_process_graphs(self) -> int:
        """Return the number of `WAITING` graphs in all colonies."""
        return count_in_state(self._data.processgraphs, WAITING)

    def count_running_process_graphs(self) -> int:
        """Return the number of `RUNNING` graphs in all colonies."""
        return count_in_state(self._data.processgraphs, RUNNING)

    def count_successful_process_graphs(self) -> int:
        """Return the number of `SUCCESS` graphs in all colonies."""
        return count_in_state(self._data.processgraphs, SUCCESS)

    def count_failed_process_graphs(self) -> int:
        """Return the number of `FAILED` graphs in all colonies."""
        return count_in_state(self._data.processgraphs, FAILED)

    def count_cancelled_process_graphs(self) -> int:
        """Return the number of `CANCELLED` graphs in all colonies."""
        return count_in_state(self._data.processgraphs, CANCELLED)

    def count_waiting_process_graphs_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's `WAITING` graphs.

        Args:
            colony_name: The colony's name.
        """
        return count_in_state(self._data.processgraphs, WAITING, colonyname=colony_name)

    def count_running_process_graphs_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's `RUNNING` graphs.

        Args:
            colony_name: The colony's name.
        """
        return count_in_state(self._data.processgraphs, RUNNING, colonyname=colony_name)

    def count_successful_process_graphs_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's `SUCCESS` graphs.

        Args:
            colony_name: The colony's name.
        """
        return count_in_state(self._data.processgraphs, SUCCESS, colonyname=colony_name)

    def count_failed_process_graphs_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's `FAILED` graphs.

        Args:
            colony_name: The colony's name.
        """
        return count_in_state(self._data.processgraphs, FAILED, colonyname=colony_name)

    def count_cancelled_process_graphs_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's `CANCELLED` graphs.

        Args:
            colony_name: The colony's name.
        """
        return count_in_state(self._data.processgraphs, CANCELLED, colonyname=colony_name)
