"""Paused colonies, in which assign_process assigns nothing.

Their names are stored, so a pause survives a restart.
"""

from velocity.py.colonyos.storage.holds import PAUSED, paused_names, set_paused_names
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, Store, check_text


class Pauses(Store):
    """Assignments of a colony, paused and resumed."""

    def pause_assignments(self, colony_name: str) -> None:
        """Stop `assign_process` from assigning a colony's processes, even after a restart.

        Running processes are not affected.

        Args:
            colony_name: The colony's name.
        """
        self._set_paused(colony_name, True)

    def resume_assignments(self, colony_name: str) -> None:
        """Resume assignments in a paused colony.

        Args:
            colony_name: The colony's name.
        """
        self._set_paused(colony_name, False)

    def are_assignments_paused(self, colony_name: str) -> bool:
        """Return True if assignments in the colony are paused.

        Args:
            colony_name: The colony's name.
        """
        data = self._data
        check_text(colony_name, "colony_name")
        return is_paused(data, colony_name)

    def _set_paused(self, colony_name: str, paused: bool) -> None:
        _ = self._data
        check_text(colony_name, "colony_name")
        self._atomically(lambda step: set_paused(step, colony_name, paused))


def is_paused(data: Data, colony_name: str) -> bool:
    """Return True if the colony is paused. Called before each assignment, so it must be fast."""
    document = data.security.get(PAUSED)
    return document is not None and colony_name in paused_names(document)


def set_paused(step: Step, colony_name: str, paused: bool) -> None:
    """Pause or resume a colony as a part of a step."""
    names = paused_names(step.get("security", PAUSED))
    if (colony_name in names) == paused:
        return
    names = [*names, colony_name] if paused else [each for each in names if each != colony_name]
    set_paused_names(step, names)
