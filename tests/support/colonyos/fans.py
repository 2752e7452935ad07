"""Workflows that are too large for one batch."""

from collections import Counter

from support.colonyos.processes import COLONY, TYPE, spec
from velocity.colonyos import Executor, WorkflowSpec
from velocity.py.colonyos.storage.batches import BATCH

WIDTH = 2 * BATCH + 8


def fan(width=WIDTH, **fields) -> WorkflowSpec:
    """A root, `width` children with these fields, and a process that waits for all of them."""
    names = [str(n) for n in range(width)]
    middle = [spec(nodename=it, conditions={"dependencies": ["root"]}, **fields) for it in names]
    join = spec(nodename="join", conditions={"dependencies": names})
    return WorkflowSpec(functionspecs=[spec(nodename="root"), *middle, join])


def start_fan(adapter, width=WIDTH, **fields):
    """Add the executor "e", submit a fan and assign its root. Return the graph."""
    adapter.add_executor(Executor("e", TYPE, "e", COLONY))
    graph = adapter.add_workflow(COLONY, fan(width, **fields))
    assert adapter.assign_process(COLONY, "e").processid == graph.processids[0]
    return graph


def states(adapter, graph) -> tuple[int, Counter]:
    """Return a graph's state, and the number of its processes in each state."""
    id = graph.processgraphid
    members = adapter.db["processes"].find({"processgraphid": id}, fields=["state"])
    return adapter.get_process_graph_by_id(id).state, Counter(each["state"] for each in members)
