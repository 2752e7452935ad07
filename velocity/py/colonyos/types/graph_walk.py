"""GraphWalk: the methods of ProcessGraph that read its processes from a storage.

Traversal is depth first, in the order of the roots and children, and visits each process once.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, Protocol

from velocity._core.errors import NotFoundError, VelocityError
from velocity.py.colonyos.constants import CANCELLED, FAILED, RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.errors import ProcessStateError

if TYPE_CHECKING:
    from velocity.py.colonyos.types.process import Process


class GraphStorage(Protocol):
    """The storage of a graph's processes: the adapter, or any object with these methods."""

    def get_process_by_id(self, process_id: str, /) -> Process | None: ...
    def set_process_state(self, process_id: str, state: int, /) -> None: ...
    def set_wait_for_parents(self, process_id: str, waiting_for_parent: bool, /) -> None: ...
    def set_process_graph_state(self, process_graph_id: str, state: int, /) -> None: ...


class GraphWalk:
    """The methods of ProcessGraph that read its processes. They require set_storage().

    They raise NotFoundError if a process of the graph is missing.
    """

    processgraphid: str
    rootprocessids: list[str]
    processids: list[str]
    state: int
    _storage: GraphStorage | None = None

    def __getstate__(self) -> dict[str, Any]:
        # Copies and pickles omit the storage, because an open database cannot be copied.
        return {name: value for name, value in self.__dict__.items() if name != "_storage"}

    def set_storage(self, storage: GraphStorage) -> None:
        """Set the storage of the processes, usually the adapter. Copies do not inherit it.

        Args:
            storage: The adapter, or an object with its `get_process_by_id`, `set_process_state`,
                `set_wait_for_parents` and `set_process_graph_state` methods.
        """
        self._storage = storage

    def iterate(self, visit: Callable[[Process], object]) -> None:
        """Call `visit` with each process, in traversal order.

        Args:
            visit: A function that takes a `Process`.
        """
        for process in self._walk():
            visit(process)

    def processes(self) -> int:
        """Return the number of processes."""
        return sum(1 for _ in self._walk())

    def wait_processes(self) -> int:
        """Return the number of `WAITING` processes."""
        return self._in_state(WAITING)

    def running_processes(self) -> int:
        """Return the number of `RUNNING` processes."""
        return self._in_state(RUNNING)

    def successful_processes(self) -> int:
        """Return the number of `SUCCESS` processes."""
        return self._in_state(SUCCESS)

    def failed_processes(self) -> int:
        """Return the number of `FAILED` processes."""
        return self._in_state(FAILED)

    def cancelled_processes(self) -> int:
        """Return the number of `CANCELLED` processes."""
        return self._in_state(CANCELLED)

    def wait_for_parents(self) -> int:
        """Return the number of processes that are waiting for their parents."""
        return sum(1 for process in self._walk() if process.waitforparents)

    def leaves(self) -> list[str]:
        """Return the ids of the processes without children, in traversal order."""
        return [process.processid for process in self._walk() if not process.children]

    def update_process_ids(self) -> None:
        """Set `processids` to the ids of all processes, in traversal order."""
        self.processids = [process.processid for process in self._walk()]

    def get_root(self, process_id: str) -> Process:
        """Return the root that is reached from a process by following first parents.

        Args:
            process_id: The process's id.

        Raises:
            ProcessStateError: If the parents form a cycle.
        """
        return self._line(process_id)[-1]

    def depth(self, process_id: str) -> int:
        """Return the number of first parents between a process and its root. A root has depth 0.

        Args:
            process_id: The process's id.

        Raises:
            ProcessStateError: If the parents form a cycle.
        """
        return len(self._line(process_id)) - 1

    def resolve(self) -> None:
        """Release the processes whose parents have all succeeded, and update the graph's state.

        If a parent has failed, the graph and all of its processes become `FAILED`; only their
        states change. Otherwise the first rule that applies sets the graph's state: `FAILED` if any
        process is, `CANCELLED` if any is, `SUCCESS` if all are, `RUNNING` if any is `RUNNING` or
        `SUCCESS`, else `WAITING`. The state is stored and set on this object.
        """
        storage = self._has_storage()
        members = list(self._walk())
        states = {process.processid: process.state for process in members}
        parent_failed = False
        for process in members:
            of_parents = {self._state(states, id) for id in process.parents}
            parent_failed = parent_failed or FAILED in of_parents
            if process.waitforparents and of_parents <= {SUCCESS}:
                storage.set_wait_for_parents(process.processid, False)
        if parent_failed:
            for process in members:
                if process.state != FAILED:
                    storage.set_process_state(process.processid, FAILED)
        state = FAILED if parent_failed else _together({process.state for process in members})
        storage.set_process_graph_state(self.processgraphid, state)
        self.state = state

    def _walk(self) -> Iterator[Process]:
        seen: set[str] = set()
        ahead = self.rootprocessids[::-1]
        while ahead:
            id = ahead.pop()
            if id in seen:
                continue
            seen.add(id)
            process = self._read(id)
            yield process
            ahead += process.children[::-1]

    def _line(self, process_id: str) -> list[Process]:
        """Return the process, its first parent, and so on up to a root."""
        line = [self._read(process_id)]
        seen = {process_id}
        while line[-1].parents:
            id = line[-1].parents[0]
            if id in seen:
                raise ProcessStateError(f"process {id!r} is its own ancestor")
            seen.add(id)
            line.append(self._read(id))
        return line

    def _in_state(self, state: int) -> int:
        return sum(1 for process in self._walk() if process.state == state)

    def _state(self, known: dict[str, int], id: str) -> int:
        """Return a process's state, reading it if no root leads to the process."""
        if id not in known:
            known[id] = self._read(id).state
        return known[id]

    def _read(self, id: str) -> Process:
        process = self._has_storage().get_process_by_id(id)
        if process is None:
            raise NotFoundError(f"process graph {self.processgraphid!r} has no process {id!r}")
        return process

    def _has_storage(self) -> GraphStorage:
        if self._storage is None:
            raise VelocityError("the process graph has no storage. Call set_storage() first")
        return self._storage


def _together(states: set[int]) -> int:
    """Return the state of a graph whose processes have these states."""
    for state in (FAILED, CANCELLED):
        if state in states:
            return state
    if states <= {SUCCESS}:
        return SUCCESS
    return RUNNING if states & {SUCCESS, RUNNING} else WAITING
