"""Function statistics, updated in the transaction that closes a process."""

import pytest

from support.colonyos.one_step import changes_of_one_step
from support.colonyos.processes import add
from support.threads import run_threads
from velocity.py.colonyos import Executor, Function


@pytest.fixture
def adapter(adapter):
    for name in "ef":
        adapter.add_executor(
            Executor(executorid=f"id {name}", executorname=name, executortype="t", colonyname="c")
        )
        for funcname in ("f", "g"):
            adapter.add_function(Function(f"{name}{funcname}", name, "t", "c", funcname))
    return adapter


def run(adapter, executor="e", **fields):
    process = add(adapter, **{"funcname": "f"} | fields)
    assert adapter.assign_process("c", executor).processid == process.processid
    return process.processid


def counters(adapter):
    return {each.functionid: each.counter for each in adapter.get_functions("c")}


def test_close_updates_statistics_in_the_same_transaction(adapter):
    waits, runs = [], []
    for calls in range(1, 5):
        id = run(adapter)
        ended = []
        changed = changes_of_one_step(
            adapter,
            lambda id=id, ended=ended: ended.append(adapter.close_successful(id, statistics=True)),
        )
        assert changed == {"processes": {id}, "functions": {"ef"}}
        waits.append(ended[0][0])
        runs.append(ended[0][1])
        stats = adapter.get_function_by_id("ef")
        assert stats.counter == calls
        assert (stats.minwaittime, stats.maxwaittime, stats.avgwaittime) == (
            min(waits),
            max(waits),
            pytest.approx(sum(waits) / calls),
        )
        assert (stats.minexectime, stats.maxexectime, stats.avgexectime) == (
            min(runs),
            max(runs),
            pytest.approx(sum(runs) / calls),
        )
    adapter.close_successful(id, statistics=True)  # already closed: not counted again
    assert counters(adapter) == {"ef": 4, "eg": 0, "ff": 0, "fg": 0}


def test_statistics_are_not_updated_by_default(adapter):
    adapter.close_successful(run(adapter))
    assert set(counters(adapter).values()) == {0}


def test_unregistered_functions_and_executors_are_not_counted(adapter):
    adapter.close_successful(run(adapter, funcname="other"), statistics=True)
    process = add(adapter, funcname="f")
    adapter.assign("unknown", process)
    adapter.close_successful(process.processid, statistics=True)
    assert set(counters(adapter).values()) == {0}


def test_concurrent_closes_are_all_counted(adapter):
    made = [run(adapter) for _ in range(40)]
    run_threads(lambda n: [adapter.close_successful(id, statistics=True) for id in made[n::4]], 4)
    assert counters(adapter)["ef"] == 40
