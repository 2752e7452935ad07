"""The work of a step depends neither on the size of its workflow nor on the number of executors."""

import sys
import threading
import tracemalloc
from contextlib import ExitStack

import pytest

from support.cluster.clusters import Cluster
from support.colonyos.processes import add, spec
from support.colonyos.shapes import SHAPES, SHARED_PARENTS, have_succeeded, run_task, workflow
from support.threads import run_threads
from support.waiting import repeat_until, wait_until_set
from velocity import Config
from velocity._core import engine
from velocity.colonyos import ColonyOSAdapter, Executor, Function
from velocity.py.colonyos.storage import turns

pytestmark = pytest.mark.slow

SAMPLES = 8  # tasks whose memory is measured; the first ones also fill caches
READ_BY_ID_MAX = 64 << 10  # bytes of Python's memory that a read by id takes at any size


def memory_of_task(adapter):
    """Run a task and return its peak allocation, which shows a query's copy of a large document."""
    tracemalloc.start()
    try:
        assert run_task(adapter)
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


def work_per_task(directory, shape, size):
    """Return the documents examined, the Python calls, and the bytes written and allocated."""
    calls = 0

    def count(*_):
        nonlocal calls
        calls += 1

    with ColonyOSAdapter(Config(directory), defer_heartbeats=True) as adapter:

        def totals():
            stats = adapter.db.stats()
            return engine.work_examined(), calls, stats.live_bytes + stats.garbage_bytes

        adapter.add_executor(Executor("e", "t", "e", "c"))
        adapter.add_workflow("c", workflow(shape, size))
        engine.work_count_start()
        before = totals()
        sys.setprofile(count)
        try:
            memory = min(memory_of_task(adapter) for _ in range(SAMPLES))
            assert all(run_task(adapter) for _ in range(size - SAMPLES))
        finally:
            sys.setprofile(None)
        assert have_succeeded(adapter)
        return [(end - start) / size for start, end in zip(before, totals())] + [memory]


@pytest.mark.parametrize("shape", SHAPES | SHARED_PARENTS)
def test_the_total_work_is_linear(tmp_path, shape):
    small, large = (work_per_task(tmp_path / str(size), shape, size) for size in (160, 2400))
    assert large.pop() <= small.pop() + READ_BY_ID_MAX
    assert all(0 < more <= 1.3 * less for less, more in zip(small, large)), (small, large)


class Observed(ColonyOSAdapter):
    """Counts the steps that have conflicted, and their retries."""

    conflicts = retries = 0

    def _repeat(self, step, failed):
        def retry(run):
            self.retries += 1
            return step(run)

        self.conflicts += 1
        return super()._repeat(retry, failed)


def run_together(adapters, shape, size, executors):
    """Run a workflow with this many executors, and return the number of tasks of each adapter."""
    for n in range(executors):
        adapters[0].add_executor(Executor(f"e{n}", "t", f"e{n}", "c"))
    graph = adapters[0].add_workflow("c", workflow(shape, size))
    done = [[] for _ in adapters]

    def work(n):
        at = n % len(adapters)
        for _ in repeat_until(lambda: sum(map(len, done)) >= size):
            if id := run_task(adapters[at], f"e{n}"):
                done[at].append(id)

    run_threads(work, executors)
    assert sorted(id for ids in done for id in ids) == sorted(graph.processids)
    assert have_succeeded(adapters[0])
    return [len(ids) for ids in done]


def test_the_executors_of_one_program_do_not_conflict(monkeypatch):
    monkeypatch.setattr(turns, "WAIT_MAX", 600)
    with Observed(Config(storage_mode="memory-only")) as adapter:
        run_together([adapter], "fan-in", 1000, 32)
        assert adapter.conflicts == 0


@pytest.mark.parametrize(("shape", "size", "conflicts"), [("fan-in", 600, 0.2), ("layers", 80, 1)])
def test_three_nodes_share_a_workflow(tmp_path, shape, size, conflicts):
    with Cluster(tmp_path) as cluster, ExitStack() as stack:
        adapters = [stack.enter_context(Observed(db)) for db in cluster.nodes.values()]
        shares = run_together(adapters, shape, size, 6)
        assert min(shares) >= size // 40
        assert sum(each.conflicts for each in adapters) <= conflicts * 2 * size


@pytest.mark.parametrize("shared", ["function", "queue"])
def test_steps_that_compete_outside_a_workflow_retry_in_turn(tmp_path, monkeypatch, shared):
    monkeypatch.setattr(turns, "WAIT_MAX", 600)
    threads, count = 32, 128
    with Cluster(tmp_path) as cluster:
        adapter = Observed(next(iter(cluster.nodes.values())), defer_heartbeats=True)
        adapter.add_executor(Executor("e", "t", "e", "c"))
        names = {"executorname": "e", "colonyname": "c", "funcname": spec().funcname}
        adapter.add_function(Function("f", **names))
        running = []
        for _ in range(count):
            if shared == "queue":
                adapter.add_workflow("c", workflow("sweep", 1))
            else:
                add(adapter)
                running.append(adapter.assign_process("c", "e").processid)

        def work(n):
            for id in running[n::threads]:
                adapter.close_successful(id, statistics=True)
            for _ in range(count):
                if not run_task(adapter):
                    break

        run_threads(work, threads)
        assert adapter.count_successful_processes() == count
        assert adapter.db["functions"]["f"]["counter"] == len(running)
        assert adapter.retries <= 2 * count


@pytest.mark.parametrize("is_same", [False, True], ids=["another workflow", "after the wait"])
def test_a_stalled_step_does_not_stop_others(adapter, monkeypatch, is_same):
    monkeypatch.setattr(turns, "WAIT_MAX", 0.01 if is_same else 600)
    adapter.add_executor(Executor("e", "t", "e", "c"))
    graphs = [adapter.add_workflow("c", workflow("sweep", 1)).processgraphid for _ in range(2)]
    stalled, finished = threading.Event(), threading.Event()

    def stall(step):
        step.take_turn(graphs[0 if is_same else 1])
        stalled.set()
        wait_until_set(finished)

    def work():
        wait_until_set(stalled)
        assert run_task(adapter)
        finished.set()

    run_threads(lambda n: work() if n else adapter._atomically(stall), 2)
