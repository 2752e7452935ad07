"""Retention removes old logs and old successful records, and keeps everything else."""

import dataclasses
from datetime import datetime, timedelta

import pytest

from support.colonyos.one_step import changes_of_one_step
from support.colonyos.removals import sweep
from velocity import QueryError, SchemaError
from velocity.py.colonyos import (
    CANCELLED,
    FAILED,
    RUNNING,
    SUCCESS,
    WAITING,
    Attribute,
    Conditions,
    Executor,
    File,
    FunctionSpec,
    Process,
    ProcessGraph,
    WorkflowSpec,
)
from velocity.py.colonyos.storage.store import now

HOUR = 3600


def add_process(adapter, state=WAITING, colonyname="c", **fields):
    spec = FunctionSpec(
        funcname="f",
        conditions=Conditions(colonyname=colonyname, executortype="t"),
        env={"key": "value"},
    )
    process = Process.create(spec)
    for name, value in fields.items():
        setattr(process, name, value)
    adapter.add_process(process)
    if state != WAITING:
        adapter.set_process_state(process.processid, state)
    return process.processid


def add_graph(adapter, state):
    graph = ProcessGraph.create("c")
    adapter.add_process_graph(graph)
    adapter.set_process_graph_state(graph.processgraphid, state)
    return graph.processgraphid


def add_attribute(adapter, target, state=WAITING, key="extra"):
    attribute = Attribute.create(target, "c", "", 0, key, "value")
    attribute.state = state
    adapter.add_attribute(attribute)
    return attribute.attributeid


def age(adapter, hours, *collections):
    """Backdate all documents in the collections by the given number of hours."""
    for name in collections:
        collection = adapter._db[name]
        for document in list(collection.values()):
            times = {
                field: value - timedelta(hours=hours)
                for field, value in document.items()
                if isinstance(value, datetime) and value.year > 1
            }
            collection.update(document.id, times)


def test_successful_processes_are_removed_with_their_attributes(adapter):
    ids = {
        state: add_process(adapter, state)
        for state in (WAITING, RUNNING, SUCCESS, FAILED, CANCELLED)
    }
    adapter.apply_retention_policy(0)
    left = {each.processid for each in adapter.get_processes()}
    assert left == set(ids.values()) - {ids[SUCCESS]}
    assert adapter.get_attributes(ids[SUCCESS]) == []
    for state in (WAITING, RUNNING, FAILED, CANCELLED):
        assert len(adapter.get_attributes(ids[state])) == 1


def test_retention_is_one_transaction(adapter):
    process, graph = add_process(adapter, SUCCESS), add_graph(adapter, SUCCESS)
    attribute = add_attribute(adapter, process)
    for number in range(5):
        adapter.add_log(process, f"{number % 2}", "e", 0, "m")
    changed = changes_of_one_step(adapter, lambda: adapter.apply_retention_policy(0))
    assert changed["processes"] == {process} and changed["processgraphs"] == {graph}
    assert len(changed["logs"]) == 5
    assert len(changed["attributes"]) == 2 and attribute in changed["attributes"]


def test_only_records_older_than_period_are_removed(adapter):
    old = add_process(adapter, SUCCESS)
    age(adapter, 2, "processes", "attributes")
    new = add_process(adapter, SUCCESS)
    adapter.apply_retention_policy(3 * HOUR)
    assert len(adapter.get_processes()) == 2
    adapter.apply_retention_policy(HOUR)
    assert [each.processid for each in adapter.get_processes()] == [new]
    assert adapter.get_attributes(old) == [] and len(adapter.get_attributes(new)) == 1


def test_old_process_is_removed_with_its_recent_attributes(adapter):
    id = add_process(adapter, SUCCESS)
    age(adapter, 2, "processes")
    adapter.apply_retention_policy(HOUR)
    assert adapter.get_process_by_id(id) is None and adapter.get_attributes(id) == []


def test_old_attributes_of_recent_successful_process_are_kept(adapter):
    id = add_process(adapter, SUCCESS)
    age(adapter, 2, "attributes")
    add_attribute(adapter, id)
    adapter.apply_retention_policy(HOUR)
    assert adapter.get_process_by_id(id) is not None
    assert [each.key for each in adapter.get_attributes(id)] == ["key", "extra"]


def test_attribute_without_process_is_retained_by_its_own_state(adapter):
    waiting = add_attribute(adapter, "nobody", WAITING, "waiting")
    success = add_attribute(adapter, "nobody", SUCCESS, "success")
    failed = add_attribute(adapter, "nobody", FAILED, "failed")
    age(adapter, 2, "attributes")
    adapter.apply_retention_policy(HOUR)
    left = {each.attributeid for each in adapter.get_attributes_by_colony_name("c")}
    assert left == {waiting, failed} and success not in left


def test_only_old_successful_graphs_are_removed(adapter):
    ids = {
        state: add_graph(adapter, state) for state in (WAITING, RUNNING, SUCCESS, FAILED, CANCELLED)
    }
    age(adapter, 2, "processgraphs")
    young = add_graph(adapter, SUCCESS)
    adapter.apply_retention_policy(HOUR)
    left = {state for state, id in ids.items() if adapter.get_process_graph_by_id(id) is not None}
    assert left == {WAITING, RUNNING, FAILED, CANCELLED}
    assert adapter.get_process_graph_by_id(young) is not None


def test_old_logs_of_a_failed_process_are_removed(adapter):
    failed = add_process(adapter, FAILED)
    for colony in ("", "a", "b", "z"):
        for hours in (3, 2, 0):
            adapter.add_log(
                failed, colony, "e", hours, "m", added=now() - timedelta(hours=hours, minutes=1)
            )
    adapter.add_log(failed, "young", "e", 0, "m")
    adapter.apply_retention_policy(2 * HOUR)
    assert [adapter.count_logs(colony) for colony in ("", "a", "b", "z", "young")] == [
        1,
        1,
        1,
        1,
        1,
    ]
    adapter.apply_retention_policy(0)
    assert adapter.get_logs_by_process_id(failed, 10) == []
    assert adapter.get_process_by_id(failed) is not None


def test_old_logs_are_found_by_index(adapter):
    for number in range(1000):
        adapter.add_log(
            "p", f"{number % 10}", "e", 0, "m", added=now() - timedelta(hours=number // 100)
        )
    logs = adapter._data.logs
    plan = logs.explain({"colonyname": "3", "added": {"$lte": now() - timedelta(hours=8.5)}})
    assert (plan["index"], plan["documents_examined"]) == (["colony"], 10)
    plan = logs.explain(
        {"colonyname": {"$gt": "3"}}, sort=["colonyname", "added", "sequence"], limit=1
    )
    assert (plan["index"], plan["order"]) == (["colony"], "index")
    assert plan["documents_examined"] <= 2


def test_files_are_kept(adapter):
    adapter.add_file(File(fileid="id", colonyname="c", label="/a", name="f"))
    age(adapter, 1000, "files")
    adapter.apply_retention_policy(0)
    assert adapter.get_file_by_id("c", "id") is not None


def test_huge_period_removes_nothing(adapter):
    add_process(adapter, SUCCESS)
    adapter.add_log("p", "c", "e", 0, "m")
    adapter.apply_retention_policy(10**20)
    assert len(adapter.get_processes()) == 1 and adapter.count_logs("c") == 1


@pytest.mark.parametrize("period", [-1, None, "1", 1.5, True])
def test_invalid_periods_are_rejected(adapter, period):
    adapter.add_log("p", "c", "e", 0, "m")
    with pytest.raises((QueryError, SchemaError)):
        adapter.apply_retention_policy(period)
    assert adapter.count_logs("c") == 1


@pytest.mark.parametrize("batch_size", [None, 2])
def test_other_branch_of_failed_workflow_can_finish_after_retention(adapter, batch_size):
    conditions = Conditions(colonyname="c", executortype="t")
    adapter.add_executor(
        Executor(executorid="e", executorname="e", executortype="t", colonyname="c")
    )
    specs = [FunctionSpec(nodename=name, conditions=conditions) for name in "abc"]
    adapter.add_workflow("c", WorkflowSpec(functionspecs=specs))
    adapter.close_successful(adapter.assign_process("c", "e").processid)
    adapter.close_failed(adapter.assign_process("c", "e").processid, [])
    adapter.apply_retention_policy(0, batch_size=batch_size)
    adapter.close_successful(adapter.assign_process("c", "e").processid)
    adapter.apply_retention_policy(0, batch_size=batch_size)
    assert [each.state for each in adapter.get_processes()] == [FAILED]


@pytest.mark.parametrize("batch_size", [1, 2, 100])
def test_removal_in_batches_skips_what_is_kept(adapter, batch_size):
    running = add_graph(adapter, RUNNING)
    kept = {add_process(adapter, FAILED)}
    for _ in range(3):
        kept.add(add_process(adapter, SUCCESS, processgraphid=running))
        add_process(adapter, SUCCESS, processgraphid=add_graph(adapter, SUCCESS))
        adapter.add_log("p", "c", "e", 0, "old")
    age(adapter, 2, "processes", "processgraphs", "attributes", "logs")
    kept.add(add_process(adapter, SUCCESS))
    adapter.add_log("p", "c", "e", 0, "new")
    adapter.apply_retention_policy(HOUR, batch_size=batch_size)
    assert {each.processid for each in adapter.get_processes()} == kept
    assert {each.targetid for each in adapter.get_attributes_by_colony_name("c")} == kept
    assert [each.processgraphid for each in adapter.get_process_graphs("c")] == [running]
    assert [each.message for each in adapter.get_logs_by_process_id("p", 9)] == ["new"]


@pytest.mark.parametrize("batch_size", [0, -1, "1", True])
def test_invalid_batch_sizes_are_rejected(adapter, batch_size):
    with pytest.raises((QueryError, SchemaError), match="batch_size"):
        adapter.apply_retention_policy(0, batch_size=batch_size)


def test_running_workflow_can_finish_after_retention(adapter):
    conditions = Conditions(colonyname="c", executortype="t")
    adapter.add_executor(
        Executor(executorid="e", executorname="e", executortype="t", colonyname="c")
    )
    first = FunctionSpec(nodename="a", funcname="a", conditions=conditions)
    second = FunctionSpec(
        nodename="b", funcname="b", conditions=dataclasses.replace(conditions, dependencies=["a"])
    )
    adapter.add_workflow("c", WorkflowSpec(colonyname="c", functionspecs=[first, second]))
    adapter.close_successful(adapter.assign_process("c", "e").processid)
    adapter.apply_retention_policy(0)
    adapter.close_successful(adapter.assign_process("c", "e").processid)
    adapter.apply_retention_policy(0)
    assert adapter.count_processes() == 0


WORK = ("processes", "processgraphs", "attributes", "logs")


def sizes(adapter):
    return [len(adapter.db[name]) for name in WORK]


@pytest.mark.parametrize("batch_size", [None, 2])
def test_long_job_keeps_its_result_attributes_and_logs_from_its_end(adapter, batch_size):
    id = add_process(adapter, RUNNING)
    for process in [id, "removed", ""] * 3:
        adapter.add_log(process, "c", "e", 0, "m")
    age(adapter, 2, *WORK)
    adapter.apply_retention_policy(HOUR, batch_size=batch_size)
    adapter.close_successful(id)
    adapter.apply_retention_policy(HOUR, batch_size=batch_size)
    assert sizes(adapter) == [1, 0, 1, 3]
    age(adapter, 2, *WORK)
    adapter.apply_retention_policy(HOUR, batch_size=batch_size)
    assert sizes(adapter) == [0, 0, 0, 0]


@pytest.mark.parametrize("first_fails", [False, True])
def test_workflow_stays_complete_until_its_last_process_is_old(adapter, first_fails):
    adapter.add_executor(Executor("e", "t", "e", "c"))
    conditions = Conditions(colonyname="c", executortype="t")
    specs = [FunctionSpec(nodename=name, conditions=conditions) for name in "ab"]
    adapter.add_workflow("c", WorkflowSpec(functionspecs=specs))
    first, last = (adapter.assign_process("c", "e").processid for _ in specs)
    adapter.add_log(first, "c", "e", 0, "m")
    (adapter.close_failed if first_fails else adapter.close_successful)(first, [])
    age(adapter, 2, *WORK)
    adapter.apply_retention_policy(HOUR, unsuccessful=True)
    adapter.close_successful(last)
    adapter.apply_retention_policy(HOUR, unsuccessful=True)
    assert sizes(adapter) == [2, 1, 0, 1]
    adapter.apply_retention_policy(0, unsuccessful=True)
    assert sizes(adapter) == [0, 0, 0, 0]


def test_server_removes_what_it_has_kept_once_the_workflow_is_over(adapter):
    graph = add_graph(adapter, RUNNING)
    for id in (add_process(adapter, SUCCESS, processgraphid=graph), add_process(adapter, RUNNING)):
        adapter.add_log(id, "c", "e", 0, "m")
    age(adapter, 2, *WORK)
    for _ in range(2):
        adapter.add_log(add_process(adapter, RUNNING, processid="short"), "c", "e", 0, "m")
        adapter.close_successful("short")
        sweep(adapter, 0)
        assert sizes(adapter) == [2, 1, 2, 2]
    adapter.set_process_graph_state(graph, FAILED)
    sweep(adapter, 0)
    assert sizes(adapter) == [1, 1, 1, 1]


def test_failed_and_cancelled_work_is_removed_on_request(adapter):
    for state in (WAITING, RUNNING, SUCCESS, FAILED, CANCELLED):
        add_process(adapter, state)
        add_graph(adapter, state)
    adapter.apply_retention_policy(HOUR, unsuccessful=True)
    assert sizes(adapter) == [5, 5, 5, 0]
    adapter.apply_retention_policy(0, unsuccessful=True)
    for left in (adapter.get_processes(), adapter.get_process_graphs("c")):
        assert {each.state for each in left} == {WAITING, RUNNING}


def test_index_of_the_previous_version_is_dropped(adapter):
    processes = adapter.db["processes"]
    processes.create_index("submissiontime", where={"state": SUCCESS}, name="retention")
    adapter.apply_retention_policy(HOUR)
    assert "retention" not in [each.name for each in processes.indexes]
