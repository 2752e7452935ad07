"""Data that is too large for one transaction, and a way to act between two batches.

As a program, it prints what removals examine. Counting must begin before the first engine opens.
"""

import itertools
import json
import os
import signal
import sys
from contextlib import contextmanager, suppress

from support.colonyos.processes import COLONY, TYPE, spec
from support.colonyos.records import record
from velocity import Config
from velocity._core import engine
from velocity.colonyos import (
    FAILED,
    RUNNING,
    SUCCESS,
    WAITING,
    ColonyOSAdapter,
    Executor,
    Process,
    WorkflowSpec,
)
from velocity.py.colonyos.storage.deletion import DELETIONS_MAX
from velocity.py.colonyos.storage.operations import Operation
from velocity.py.colonyos.storage.store import ago, now
from velocity.py.colonyos.storage.timers import handle_each

MANY = DELETIONS_MAX // 2 + 50  # processes, with an attribute each


def load_processes(adapter, count=MANY, **fields):
    def process():
        made = Process.create(spec(env={"key": "value"}))
        for name, value in {"submissiontime": now(), **fields}.items():
            setattr(made, name, value)
        return made

    adapter.load(process() for _ in range(count))


def put_records(adapter, name, count=DELETIONS_MAX + 1, **fields):
    order = "sequencenr" if name == "files" else "sequence"
    numbers = [adapter._data.sequence.next() for _ in range(count)]
    adapter.db[name].put_many((f"{n}", record(name, **fields, **{order: n})) for n in numbers)


@contextmanager
def before_batch(number, action):
    """Call `action` when this thread is about to run that batch of an operation."""
    numbers, previous = itertools.count(1), sys.getprofile()

    def profile(frame, event, _):
        if event == "call" and frame.f_code is Operation.check.__code__ and next(numbers) == number:
            action()

    sys.setprofile(profile)
    try:
        yield
    finally:
        sys.setprofile(previous)
    assert next(numbers) > number, "the call had fewer batches"


def interrupt(call, *arguments, batch=2):
    """Leave an operation unfinished."""
    with suppress(SystemExit), before_batch(batch, sys.exit):
        call(*arguments)


def sweep(adapter, period):
    """Apply retention as a server's timer does."""
    handle_each(*adapter._due_retention(period, 100, False))


def examined(count):
    """Each removal has to skip as many documents as it removes."""
    engine.work_count_start()
    adapter, counts = ColonyOSAdapter(Config(storage_mode="memory-only")), {}

    def measure(name, call, *arguments, **options):
        before = engine.work_examined()
        call(*arguments, **options)
        counts[name] = engine.work_examined() - before

    adapter.add_executor(Executor("e", TYPE, "e", COLONY))
    for state in (WAITING, FAILED):
        load_processes(adapter, count, state=state, processgraphid="g", endtime=now())
        load_processes(adapter, count, state=state, endtime=now())
    for id in ("other", "e"):
        load_processes(adapter, count, state=RUNNING, assignedexecutorid=id)
    load_processes(adapter, count, state=SUCCESS, endtime=now())
    put_records(adapter, "logs", 2 * count, colonyname=COLONY, added=now())
    measure("idle", adapter.apply_retention_policy, 3600, batch_size=100, unsuccessful=True)
    measure("retention", adapter.apply_retention_policy, 0, batch_size=100)
    measure("waiting", adapter.remove_all_waiting_processes_by_colony_name, COLONY)
    measure("failed", adapter.remove_all_failed_processes_by_colony_name, COLONY)
    measure("executor", adapter.remove_executor_by_name, COLONY, "e")
    measure("attributes", adapter.remove_all_attributes_by_colony_name_with_state, COLONY, RUNNING)
    measure("graph", adapter.remove_all_processes_by_process_graph_id, "g")
    measure("drop", adapter.drop)

    adapter.add_executor(Executor("e", TYPE, "e", COLONY))
    graph = adapter.add_workflow(COLONY, WorkflowSpec(COLONY, [spec(nodename="a")]))
    id, [root] = graph.processgraphid, graph.rootprocessids
    times = dict.fromkeys(("submissiontime", "endtime"), ago(days=1))
    load_processes(adapter, count, state=SUCCESS, processgraphid=id, **times)
    put_records(adapter, "logs", count, colonyname=COLONY, processid=root, added=ago(days=1))
    for _ in range(2):
        measure("repeated sweep", sweep, adapter, 3600)
    load_processes(adapter, count, processgraphid=id)
    load_processes(adapter, count)
    interrupt(adapter.remove_all_waiting_processes_by_colony_name, COLONY, batch=1)
    interrupt(adapter.remove_all_waiting_process_graphs_by_colony_name, COLONY, batch=1)
    for _ in range(2):
        measure("repeated poll", adapter.assign_process, COLONY, "e")
    return counts


if __name__ == "__main__":
    if sys.argv[1] == "examined":
        print(json.dumps(examined(int(sys.argv[2]))))
    else:
        with before_batch(3, lambda: os.kill(os.getpid(), signal.SIGKILL)):
            ColonyOSAdapter(Config(sys.argv[2])).remove_colony_by_name(COLONY)
