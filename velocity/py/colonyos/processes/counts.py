"""Counts of processes, inside and outside graphs. An index answers each of them."""

from velocity.py.colonyos.constants import CANCELLED, FAILED, RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.storage.documents import count_in_state
from velocity.py.colonyos.storage.store import Store


class ProcessCounts(Store):
    """Counts of processes, in all colonies or in one."""

    def count_processes(self) -> int:
        """Return the number of processes in all colonies."""
        return len(self._data.processes)

    def count_waiting_processes(self) -> int:
        """Return the number of `WAITING` processes in all colonies."""
        return count_in_state(self._data.processes, WAITING)

    def count_running_processes(self) -> int:
        """Return the number of `RUNNING` processes in all colonies."""
        return count_in_state(self._data.processes, RUNNING)

    def count_successful_processes(self) -> int:
        """Return the number of `SUCCESS` processes in all colonies."""
        return count_in_state(self._data.processes, SUCCESS)

    def count_failed_processes(self) -> int:
        """Return the number of `FAILED` processes in all colonies."""
        return count_in_state(self._data.processes, FAILED)

    def count_cancelled_processes(self) -> int:
        """Return the number of `CANCELLED` processes in all colonies."""
        return count_in_state(self._data.processes, CANCELLED)

    def count_waiting_processes_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's `WAITING` processes.

        Args:
            colony_name: The colony's name.
        """
        return count_in_state(self._data.processes, WAITING, colonyname=colony_name)

    def count_running_processes_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's `RUNNING` processes.

        Args:
            colony_name: The colony's name.
        """
        return count_in_state(self._data.processes, RUNNING, colonyname=colony_name)

    def count_successful_processes_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's `SUCCESS` processes.

        Args:
            colony_name: The colony's name.
        """
        return count_in_state(self._data.processes, SUCCESS, colonyname=colony_name)

    def count_failed_processes_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's `FAILED` processes.

        Args:
            colony_name: The colony's name.
        """
        return count_in_state(self._data.processes, FAILED, colonyname=colony_name)

    def count_cancelled_processes_by_colony_name(self, colony_name: str) -> int:
        """Return the number of a colony's `CANCELLED` processes.

        Args:
            colony_name: The colony's name.
        """
        return count_in_state(self._data.processes, CANCELLED, colonyname=colony_name)
