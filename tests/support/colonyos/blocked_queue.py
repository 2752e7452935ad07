"""Prints the most documents and index keys that a poll examines behind a long blocked queue.

It is a program because counting must begin before the first engine opens.
"""

import sys
from pathlib import Path

from support.cluster.clusters import Cluster
from support.colonyos.processes import COLONY, TYPE, add, spec
from velocity import Config
from velocity._core import engine
from velocity.colonyos import ColonyOSAdapter, Executor, Process, WorkflowSpec
from velocity.py.colonyos.processes.documents import new_process
from velocity.py.colonyos.storage.holds import Hold, add_hold, release_hold
from velocity.py.colonyos.storage.store import now

LARGE = 10**6
OTHERS = [{"executornames": ["other"]}, {"locationname": "away"}, {"executortype": "other"}]


def fill(adapter, length):
    """Each process has its own demands, and one reason why the executor cannot run it."""
    adapter.add_executor(Executor("e", TYPE, "e", COLONY, locationname="home"))
    fields = new_process(adapter._data, Process.create(spec()), now()).fields

    def blocked(n):
        reasons = [{name: LARGE + n} for name in ("cpu", "mem", "storage")] * 3 + OTHERS
        own = {"prioritytime": n, "order": n, "cpu": n, "mem": length - n}
        return str(n), fields | own | reasons[n % len(reasons)]

    for start in range(0, length, 1000):
        adapter.db["processes"].insert_many(map(blocked, range(start, start + 1000)))


def examined_by_polls(polling, submitting):
    def poll(size, expected):
        before = engine.work_examined()
        process = polling.assign_process(COLONY, "e", size, size, size)
        assert (process and process.processid) == expected
        return engine.work_examined() - before

    poll(1, None)
    for n in range(1, 20):
        add(submitting, conditions={"cpu": f"{LARGE}m"})
        yield poll(LARGE - n, None)
        yield poll(LARGE // n - 1, add(submitting).processid)
        graph = submitting.add_workflow(COLONY, WorkflowSpec(COLONY, [spec(nodename="only")]))
        yield poll(n, graph.rootprocessids[0])
        assert submitting.assign_process(COLONY, "e")
    submitting._atomically(lambda step: add_hold(step, "id", Hold(COLONY, "another graph")))
    yield poll(1, None)
    yield poll(1, add(submitting).processid)
    submitting._atomically(lambda step: release_hold(step, "id"))


def main(where, length, directory):
    engine.work_count_start()
    if where == "cluster":
        with Cluster(directory) as cluster:
            first, second, _ = map(ColonyOSAdapter, cluster.nodes.values())
            fill(first, length)
            return max(*examined_by_polls(first, second), *examined_by_polls(second, first))
    with ColonyOSAdapter(Config(directory)) as adapter:
        fill(adapter, length)
    # The default mode would load the documents in the background, which counts too.
    with ColonyOSAdapter(Config(directory, storage_mode="persistent")) as adapter:
        return max(examined_by_polls(adapter, adapter))


if __name__ == "__main__":
    print(main(sys.argv[1], int(sys.argv[2]), Path(sys.argv[3])))
