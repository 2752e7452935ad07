"""handle_timeouts: which processes are past their deadlines, and how they are handled."""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from support.colonyos.one_step import changes_of_one_step
from support.colonyos.processes import add, spec, stored
from support.threads import run_threads
from velocity import Config, SchemaError
from velocity.py.colonyos import (
    FAILED,
    RUNNING,
    WAITING,
    ZERO_TIME,
    ColonyOSAdapter,
    Executor,
    WorkflowSpec,
)
from velocity.py.colonyos.scheduling import timeouts
from velocity.py.colonyos.storage.collections import LAYOUTS
from velocity.py.colonyos.storage.store import now

EXECUTION, WAITED = "Maximum execution time limit exceeded", "Maximum waiting time limit exceeded"
SECOND = timedelta(seconds=1)


def running(adapter, **fields):
    process = add(adapter, **fields)
    adapter.assign("e", process)
    return process


@pytest.mark.parametrize("maxretries", [-1, -7, 0, 1, 2])
def test_exec_timeout_retries_up_to_maxretries(adapter, maxretries):
    process = running(adapter, maxexectime=10, maxretries=maxretries)
    for tried in range(4):
        assert adapter.handle_timeouts(process.execdeadline) == 0  # at the deadline, not past it
        moment = process.execdeadline + SECOND
        assert adapter.handle_timeouts(moment) == 1
        found = stored(adapter, process)
        assert found.endtime == moment and adapter.handle_timeouts(moment) == 0
        if 0 <= maxretries <= tried:
            assert (found.state, found.errors, found.retries) == (FAILED, [EXECUTION], tried)
            return
        assert (found.state, found.isassigned, found.errors, found.retries) == (
            WAITING,
            False,
            [],
            tried + 1,
        )
        adapter.assign("e", process)
    assert maxretries < 0


def test_timeouts_with_a_different_limit_per_process(adapter):
    processes = [running(adapter, maxexectime=100 + n) for n in range(30)]
    assert adapter.handle_timeouts(processes[19].execdeadline) == 19
    assert adapter.handle_timeouts(processes[-1].execdeadline + SECOND) == 11


@pytest.mark.parametrize("maxexectime", [-1, 0])
def test_process_without_maxexectime_never_times_out(adapter, maxexectime):
    process = running(adapter, maxexectime=maxexectime)
    assert adapter.handle_timeouts(now() + 10**6 * SECOND) == 0
    assert stored(adapter, process).state == RUNNING


def test_explicit_exec_deadline_is_enforced(adapter):
    limited, never = (
        running(adapter, maxexectime=10, maxretries=-1),
        running(adapter, maxexectime=-1),
    )
    moment = now()
    for process in (limited, never):
        adapter.set_exec_deadline(process, moment - SECOND)
    assert adapter.handle_timeouts(moment) == 1
    assert (stored(adapter, limited).state, stored(adapter, never).state) == (WAITING, RUNNING)
    adapter.assign("e", limited)
    adapter.set_exec_deadline(limited, ZERO_TIME)  # unset
    assert adapter.handle_timeouts(moment + 10**6 * SECOND) == 0


@pytest.mark.parametrize("maxwaittime", [-1, 0, 10])
def test_wait_timeout_fails_process(adapter, maxwaittime):
    process = add(adapter, maxwaittime=maxwaittime, maxretries=5)
    assert adapter.handle_timeouts(process.submissiontime + 10 * SECOND) == 0
    moment = process.submissiontime + 11 * SECOND
    assert adapter.handle_timeouts(moment) == (maxwaittime == 10)
    found = stored(adapter, process)
    if maxwaittime == 10:
        assert (found.state, found.errors, found.endtime) == (FAILED, [WAITED], moment)
    else:
        assert (found.state, found.errors) == (WAITING, [])


def test_retry_restarts_wait_deadline(adapter):
    process = running(adapter, maxwaittime=10, maxexectime=100)
    assert adapter.handle_timeouts(process.starttime + 50 * SECOND) == 0  # running, not waiting
    adapter.unassign(process)
    assert adapter.handle_timeouts(process.endtime + 9 * SECOND) == 0
    assert adapter.handle_timeouts(process.endtime + 11 * SECOND) == 1


def test_finished_process_does_not_time_out(adapter):
    process = running(adapter, maxwaittime=10, maxexectime=10)
    adapter.mark_successful(process.processid)
    assert adapter.handle_timeouts(now() + 99 * SECOND) == 0


def test_timeout_failure_fails_the_graph(adapter):
    def node(name, *dependencies, **fields):
        return spec("", nodename=name, conditions={"dependencies": list(dependencies)}, **fields)

    graph = adapter.add_workflow(
        "c", WorkflowSpec("c", [node("a", maxexectime=10), node("b", "a")])
    )
    root = adapter.get_process_by_id(graph.processids[0])
    adapter.assign("e", root)
    changed = changes_of_one_step(
        adapter, lambda: adapter.handle_timeouts(root.execdeadline + SECOND)
    )
    assert changed == {"processes": set(graph.processids), "processgraphs": {graph.processgraphid}}
    assert adapter.get_process_graph_by_id(graph.processgraphid).state == FAILED
    retried = adapter.add_workflow(
        "c", WorkflowSpec("c", [node("a", maxexectime=10, maxretries=3)])
    )
    adapter.add_executor(
        Executor(executorid="e", executorname="e", executortype="t", colonyname="c")
    )
    root = adapter.assign_process("c", "e")
    assert adapter.handle_timeouts(root.execdeadline + SECOND) == 1
    assert stored(adapter, root).state == WAITING
    # Requeueing a process does not resolve its graph.
    assert adapter.get_process_graph_by_id(retried.processgraphid).state == RUNNING


def test_concurrent_callers_handle_each_timeout_once(adapter):
    made = [running(adapter, maxexectime=10, maxretries=0) for _ in range(40)]
    made += [add(adapter, maxwaittime=10) for _ in range(40)]
    moment = now() + 99 * SECOND
    assert sum(run_threads(lambda _: adapter.handle_timeouts(moment), 4)) == 80
    assert {stored(adapter, each).state for each in made} == {FAILED}


def test_now_must_be_an_aware_datetime(adapter):
    assert adapter.handle_timeouts() == 0
    for bad in ("now", now().replace(tzinfo=None), 5):
        with pytest.raises(SchemaError):
            adapter.handle_timeouts(bad)


def test_time_out_processes_returns_handled_processes(adapter):
    retried = running(adapter, maxexectime=10, maxretries=1, env={"A": "1"})
    ended = running(adapter, maxexectime=10, maxretries=0)
    waited = add(adapter, maxwaittime=5)
    running(adapter, maxexectime=1000)
    moment = now() + 60 * SECOND
    handled = adapter.time_out_processes(moment)
    assert handled == [stored(adapter, each) for each in (retried, ended, waited)]
    assert [(each.state, each.errors) for each in handled] == [
        (WAITING, []),
        (FAILED, [EXECUTION]),
        (FAILED, [WAITED]),
    ]
    assert adapter.time_out_processes(moment) == []


class QueryRecorder:
    """A collection wrapper that records its queries."""

    def __init__(self, collection):
        self.collection, self.queries = collection, []

    def find(self, filter):
        self.queries.append((filter, None, None))
        return self.collection.find(filter)

    def find_one(self, filter, sort):
        self.queries.append((filter, sort, 1))
        return self.collection.find_one(filter, sort=sort)


def test_timeout_check_reads_only_overdue_processes(adapter, scaled):
    """Most processes are not overdue, including running ones whose wait deadline has passed."""
    for number in range(scaled(600)):
        running(adapter, maxexectime=1000 + number % 3, maxwaittime=5)
        add(adapter, maxwaittime=2000)
    moment = now() + 100 * SECOND
    for due in range(2):
        processes = QueryRecorder(adapter._data.processes)
        data = SimpleNamespace(processes=processes)
        found = [len(processes.find(each).documents) for each in timeouts._overdue(data, moment)]
        assert sum(found[:-1]) == found[-1] == due  # running, and waiting
        for filter, sort, limit in processes.queries:
            if "maxwaittime" not in filter:  # the wait deadline index has running processes too
                plan = processes.collection.explain(filter, sort=sort, limit=limit)
                assert (
                    plan["plan"] == "index" and plan["documents_examined"] == plan["returned"] <= 1
                )
        running(adapter, maxexectime=50)
        add(adapter, maxwaittime=50)


def test_opening_older_database_builds_deadline_indexes(tmp_path, monkeypatch):
    """An older database has no deadline indexes. Opening it builds them from the stored
    processes."""
    config = Config(data_dir=str(tmp_path / "db"), storage_mode="persistent")
    layout = LAYOUTS["processes"]
    known = tuple(index for index in layout.indexes if not index.name.startswith("exec"))
    with monkeypatch.context() as earlier:
        earlier.setitem(LAYOUTS, "processes", replace(layout, indexes=known))
        with ColonyOSAdapter(config) as adapter:
            process = running(adapter, maxexectime=10)
            given = running(adapter)
            adapter.set_exec_deadline(given, process.execdeadline)
            assert len(adapter.db["processes"].indexes) == len(known)
    with ColonyOSAdapter(config) as adapter:
        assert len(adapter.db["processes"].indexes) == len(layout.indexes)
        assert adapter.handle_timeouts(process.execdeadline) == 0
        assert adapter.handle_timeouts(process.execdeadline + SECOND) == 2
