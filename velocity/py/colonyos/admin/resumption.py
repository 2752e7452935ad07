"""Finishes the operations that a crash or an error has interrupted."""

from collections.abc import Iterator

from velocity.py.colonyos.storage.operations import Operation, try_to_resume, unfinished
from velocity.py.colonyos.storage.store import Store, checked_count
from velocity.py.colonyos.storage.timers import Due, handle_each

IDLE_SECONDS = 5


class Resumption(Store):
    """Operations that take several transactions."""

    def resume_operations(self, idle_seconds: int = IDLE_SECONDS) -> int:
        """Finish the bulk removals and other batched operations that were interrupted.

        A server calls this periodically. So does an adapter, once, when it opens a data directory
        that is neither shared nor in a cluster. When `assign_process` finds nothing, it finishes
        those that have been idle for 30 seconds. Resuming a running operation is safe.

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
        if self._owned and not (self._on_node or self._db.config.share):
            try_to_resume(self, 0)


def _finish(operation: Operation) -> Iterator[Operation]:
    operation.finish()
    yield operation
