"""Finishes the operations that a crash or an error has interrupted."""

from __future__ import annotations

import logging
from collections.abc import Iterator

from velocity._core.errors import VelocityError
from velocity.py.colonyos.storage.operations import Operation, unfinished
from velocity.py.colonyos.storage.store import Store, checked_count
from velocity.py.colonyos.storage.timers import Due, handle_each

_log = logging.getLogger("velocity.colonyos")

IDLE_SECONDS = 5


class Resumption(Store):
    """Operations that take several transactions."""

    def resume_operations(self, idle_seconds: int = IDLE_SECONDS) -> int:
        """Finish the bulk removals and other batched operations that were interrupted.

        A server calls this periodically. So does an adapter, once, when it opens a data directory
        that is neither shared nor in a cluster. It is safe while an operation is still running.

        Args:
            idle_seconds: Skip the operations that have made progress more recently than this.

        Returns:
            The number of operations that were resumed.
        """
        _ = self._data
        return len(handle_each(*self._due_operations(checked_count(idle_seconds, "idle_seconds"))))

    def _due_operations(self, idle_seconds: int = IDLE_SECONDS) -> Due[Operation]:
        return unfinished(self, idle_seconds), _finish

    def _resume_after_restart(self) -> None:
        """A failure, such as a full disk, must not keep the database from opening."""
        if self._owned and not (self._on_node or self._db.config.share):
            try:
                self.resume_operations(0)
            except VelocityError as error:
                _log.warning("could not finish an interrupted operation: %s", error)


def _finish(operation: Operation) -> Iterator[Operation]:
    operation.finish()
    yield operation
