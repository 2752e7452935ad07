"""Workflows of common shapes, and an executor that runs them."""

from support.colonyos.processes import spec
from velocity.colonyos import WorkflowSpec

WIDTH = 8  # of a layer

# The parents of task n, in a workflow of that size.
SHAPES = {
    "sweep": lambda n, size: [],
    "chain": lambda n, size: range(n)[-1:],
    "fan-out": lambda n, size: range(n)[:1],
    "fan-in": lambda n, size: range(n) if n == size - 1 else [],
    "layers": lambda n, size: range(n - n % WIDTH)[-WIDTH:],
}


def _after_shared(n: int, shared: int) -> list[int]:
    return [n % shared, shared] if n > shared else []


# Many tasks share their one or five children with a parent that is listed after them.
SHARED_PARENTS = {
    "shared-1": lambda n, size: _after_shared(n, size // 2),
    "shared-5": lambda n, size: _after_shared(n, size // 6),
}


def workflow(shape: str, size: int) -> WorkflowSpec:
    parents_of = (SHAPES | SHARED_PARENTS)[shape]
    parents = ([f"t{each}" for each in parents_of(n, size)] for n in range(size))
    specs = [
        spec(nodename=f"t{n}", conditions={"dependencies": its}) for n, its in enumerate(parents)
    ]
    return WorkflowSpec("c", specs)


def run_task(adapter, executor: str = "e") -> str | None:
    """Run the next task and return its id. Its input shows that all of its parents have run."""
    process = adapter.assign_process("c", executor)
    if process is None:
        return None
    assert process.input == process.parents
    adapter.close_successful(process.processid, [process.processid], executor_id=executor)
    return process.processid


def have_succeeded(adapter) -> bool:
    return adapter.count_successful_process_graphs() == adapter.count_process_graphs()
