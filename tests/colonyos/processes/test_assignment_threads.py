"""64 threads assign 100,000 processes: each exactly once, and in queue order.

The processes resemble the jobs in a grid trace (LCG in the Parallel Workloads Archive): users
belong to a few virtual organisations, a few users submit most jobs, and short jobs have priority.
All processes are queued before the first claim. A claim that starts after another has finished must
therefore get a later process from its executor type's queue, whichever threads make them.
"""

import random
import time

import pytest

from support.colonyos.processes import add, claim
from support.threads import run_threads
from support.waiting import repeat_until
from velocity.py.colonyos import RUNNING

PROCESSES, THREADS = 100_000, 64
TYPES = ["alice", "atlas", "cms", "lhcb", "dteam"]
WEIGHTS = [1, 5, 4, 2, 1]


def submit(adapter, count, seed):
    """Add processes and return their ids in queue order, by executor type."""
    rng = random.Random(seed)
    queues: dict[str, list[tuple[int, int, str]]] = {type: [] for type in TYPES}
    for number in range(count):
        type = rng.choices(TYPES, WEIGHTS)[0]
        runs = int(rng.lognormvariate(7, 2))
        names = [[], [], [], ["*"], [f"{type}-site"], [f"{type}-site", "elsewhere"]][number % 6]
        process = add(
            adapter,
            type=type,
            priority=2 if runs < 300 else 1 if runs < 5000 else 0,
            initiatorname=f"user{int(rng.paretovariate(0.8)) % 200}",
            funcname="job",
            maxexectime=runs,
            conditions={
                "executornames": names,
                "locationname": ["", "Site"][number % 2],
                "nodes": 1,
                "mem": f"{rng.randrange(1, 9)}Gi",
            },
        )
        queues[type].append((process.prioritytime, number, process.processid))
    return {type: [id for _, _, id in sorted(queue)] for type, queue in queues.items()}


def assert_in_order(claims):
    """Each claim is (start time, end time, queue position of the claimed process)."""
    finished = sorted((ended, position) for _, ended, position in claims)
    last, passed = -1, 0  # highest position claimed before this claim started
    for began, _, position in sorted(claims):
        while finished[passed][0] < began:
            last = max(last, finished[passed][1])
            passed += 1
        assert last < position


@pytest.mark.slow
def test_each_process_is_claimed_once_in_queue_order(adapter, scaled):
    count = scaled(scaled(PROCESSES))
    queues = submit(adapter, count, 1)
    positions = {id: position for queue in queues.values() for position, id in enumerate(queue)}

    def work(thread):
        type, taken = TYPES[thread % len(TYPES)], []
        while True:
            began = time.perf_counter_ns()
            process = claim(adapter, f"{type}-site", type, "site")
            ended = time.perf_counter_ns()
            if process is None:
                return type, taken
            assert process.state == RUNNING and process.isassigned
            taken.append((began, ended, positions[process.processid]))

    results = run_threads(work, scaled(THREADS))
    for type, queue in queues.items():
        claims = [each for claimed_type, taken in results if claimed_type == type for each in taken]
        assert sorted(position for _, _, position in claims) == list(range(len(queue)))
        assert_in_order(claims)
    assert adapter.count_running_processes() == count and adapter.count_waiting_processes() == 0


def test_claims_with_concurrent_writers_finish_each_process_once(adapter, scaled):
    """Each process finishes exactly once while threads add, unassign and finish processes."""
    done: list[list[str]] = [[] for _ in range(8)]
    added: list[list[str]] = [[] for _ in range(4)]

    def work(thread):
        if thread < 4:
            for number in range(scaled(300)):
                added[thread].append(add(adapter, priority=number % 5).processid)
            return
        rng = random.Random(thread)
        for _ in repeat_until(lambda: sum(map(len, done)) >= scaled(1200)):
            process = claim(adapter, f"e{thread}")
            if process is None:
                continue
            if rng.random() < 0.2:
                adapter.unassign(process)
                continue
            adapter.mark_successful(process.processid)
            done[thread - 4].append(process.processid)

    run_threads(work, 12)
    assert sorted(id for each in done for id in each) == sorted(id for each in added for id in each)
    assert adapter.count_successful_processes() == scaled(1200)
