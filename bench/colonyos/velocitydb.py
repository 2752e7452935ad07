"""The VelocityDB side: the adapter, whose methods do what ColonyOS's statements do.

A process makes its values when they are looked at, and PostgreSQL's rows have them at once: so what
a program wants of a process is read of each.
"""

from typing import Any

from bench.colonyos.interface import CLIENT, COLONY, TYPES, WORKERS, process, process_id, worker
from velocity.colonyos import ColonyOSAdapter, Executor, Process


def read(process: Process) -> tuple[Any, ...]:
    """Which process it is, and what is to be called with which arguments."""
    spec = process.spec
    return process.processid, spec.funcname, spec.args, spec.kwargs


class Ours:
    """One adapter; all workers share it."""

    def __init__(self, adapter: ColonyOSAdapter) -> None:
        self.adapter = adapter

    def add(self, process: Process) -> None:
        self.adapter.add_process(process)

    def get(self, number: int) -> Any:
        process = self.adapter.get_process_by_id(process_id(number))
        return None if process is None else read(process)

    def find_waiting(self, executortype: str) -> int:
        found = self.adapter.find_waiting_processes(COLONY, executortype, "", "", 10)
        return len([read(each) for each in found])

    def assign(self, executor: str, executortype: str) -> str | None:
        process = self.adapter.assign_process(COLONY, f"{executor}-{executortype}")
        return None if process is None else read(process)[0]

    def mark_successful(self, processid: str) -> None:
        self.adapter.mark_successful(processid)

    def load(self, numbers: range) -> None:
        """Processes, and the executors that will ask for them: each is of one type."""
        for executor in (CLIENT, *map(worker, range(WORKERS))):
            for executortype in TYPES:
                name = f"{executor}-{executortype}"
                self.adapter.add_executor(Executor(name, executortype, name, COLONY))
        for number in numbers:
            self.add(process(number))

    def close(self) -> None:
        self.adapter.close()
