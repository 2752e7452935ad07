"""The VelocityDB side: the adapter's methods, which correspond to ColonyOS's SQL statements.

A Process computes its fields lazily, whereas PostgreSQL returns complete rows. For a fair
comparison, the fields that a program needs are read from every process.
"""

from typing import Any

from bench.colonyos.interface import CLIENT, COLONY, TYPES, WORKERS, process, process_id, worker
from velocity.colonyos import ColonyOSAdapter, Executor, Process


def read(process: Process) -> tuple[Any, ...]:
    """Return the process's id, function name and arguments."""
    spec = process.spec
    return process.processid, spec.funcname, spec.args, spec.kwargs


class Velocity:
    """One adapter, shared by all workers."""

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
        """Add the processes, and one executor for each worker and executor type."""
        for executor in (CLIENT, *map(worker, range(WORKERS))):
            for executortype in TYPES:
                name = f"{executor}-{executortype}"
                self.adapter.add_executor(Executor(name, executortype, name, COLONY))
        for number in numbers:
            self.add(process(number))

    def close(self) -> None:
        self.adapter.close()
