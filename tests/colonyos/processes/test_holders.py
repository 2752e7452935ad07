"""Only the executor that is running a process may write to it, and only approved ones claim."""

from contextlib import suppress
from datetime import timedelta

import pytest

from support.colonyos.processes import COLONY, TYPE, add, spec, stored
from support.threads import run_threads
from velocity import NotFoundError, PermissionDeniedError, SchemaError
from velocity.py.colonyos import (
    CANCELLED,
    OUT,
    RUNNING,
    SUCCESS,
    WAITING,
    Attribute,
    Executor,
    Process,
    ProcessStateError,
    WorkflowSpec,
)
from velocity.py.colonyos.storage.store import now

WRITES = {
    "close_successful": lambda a, p, by: a.close_successful(p.processid, [by], executor_id=by),
    "close_failed": lambda a, p, by: a.close_failed(p.processid, [by], executor_id=by),
    "set_output": lambda a, p, by: a.set_output(p.processid, [by], executor_id=by),
    "add_log": lambda a, p, by: a.add_log(p.processid, COLONY, by, 0, "m", executor_id=by),
    "add_attribute": lambda a, p, by: a.add_attribute(
        Attribute.create(p.processid, COLONY, "", OUT, "key", by), executor_id=by
    ),
    "add_child": lambda a, p, by: a.add_child(
        p.processgraphid, p.processid, "", Process.create(spec()), by
    ),
}


def register(adapter, *ids):
    for id in ids:
        adapter.add_executor(
            Executor(executorid=id, executorname=f"{id} name", executortype=TYPE, colonyname=COLONY)
        )
        adapter.approve_executor_by_name(COLONY, f"{id} name")


def submit(adapter, in_graph, **fields):
    if in_graph:
        adapter.add_workflow(COLONY, WorkflowSpec(functionspecs=[spec(nodename="a", **fields)]))
    else:
        add(adapter, **fields)


def everything(adapter):
    return [each.to_json() for each in adapter.get_processes()], adapter.count_logs(COLONY)


@pytest.mark.parametrize(
    ("name", "in_graph"),
    [
        (name, inside)
        for name in WRITES
        for inside in (True, False)
        if inside or name != "add_child"
    ],
)
def test_executor_that_lost_a_process_cannot_write_to_it(adapter, name, in_graph):
    def rejected(error, by, match):
        before = everything(adapter)
        with pytest.raises(error, match=match):
            WRITES[name](adapter, process, by)
        assert everything(adapter) == before

    register(adapter, "slow", "second")
    submit(adapter, in_graph, maxexectime=1000, maxretries=3)
    process = adapter.assign_process(COLONY, "slow")
    assert adapter.handle_timeouts(now() + timedelta(days=1)) == 1
    rejected(ProcessStateError, "slow", "must be RUNNING, got WAITING")
    assert adapter.assign_process(COLONY, "second").processid == process.processid
    rejected(PermissionDeniedError, "slow", "^Access denied")
    rejected(PermissionDeniedError, "", "^Access denied")

    before = everything(adapter)
    WRITES[name](adapter, process, "second")
    assert everything(adapter) != before
    if not name.startswith("close"):
        adapter.close_successful(process.processid, executor_id="second")
    rejected(ProcessStateError, "second", "must be RUNNING")
    rejected(PermissionDeniedError, "slow", "^Access denied")
    with pytest.raises(NotFoundError):
        WRITES[name](adapter, Process("absent"), "second")


@pytest.mark.parametrize("in_graph", [False, True])
def test_one_of_concurrent_closes_succeeds(adapter, scaled, in_graph):
    def close(number):
        try:
            adapter.close_successful(process.processid, [number], executor_id="e")
        except ProcessStateError:
            return []
        return [number]

    register(adapter, "e")
    for _ in range(scaled(10)):
        submit(adapter, in_graph)
        process = adapter.assign_process(COLONY, "e")
        winners = sum(run_threads(close, 3), [])
        assert len(winners) == 1 and stored(adapter, process).output == winners


def test_added_attribute_follows_the_state_of_its_process(adapter):
    register(adapter, "e")
    add(adapter)
    process = adapter.assign_process(COLONY, "e")
    WRITES["add_attribute"](adapter, process, "e")
    adapter.close_successful(process.processid)
    assert adapter.get_attribute(process.processid, "key", OUT).state == SUCCESS


@pytest.mark.parametrize("in_graph", [False, True])
def test_approved_assignment_requires_the_id_of_an_approved_executor(adapter, in_graph):
    def denied(id, **how):
        with pytest.raises(PermissionDeniedError, match="^Access denied"):
            adapter.assign_process(COLONY, id, **how)

    register(adapter, "e", "removed")
    adapter.remove_executor_by_name(COLONY, "removed name")
    for id, colony in (("pending", COLONY), ("foreign", "other")):
        adapter.add_executor(Executor(id, TYPE, id, colony))
    adapter.approve_executor_by_name("other", "foreign")
    for _ in range(4):
        submit(adapter, in_graph)
    assert adapter.assign_process(COLONY, "pending") and adapter.assign_process(COLONY, "e name")
    for id in ("pending", "e name", "removed", "foreign", "absent"):
        denied(id, approved=True)
    assert adapter.assign_process(COLONY, "e", approved=True).assignedexecutorid == "e"
    adapter.reject_executor_by_name(COLONY, "e name")
    denied("e", approved=True)
    denied("e name")
    assert adapter.count_waiting_processes() == 1


def test_no_process_stays_with_an_executor_that_was_removed_during_its_claim(adapter, scaled):
    def work(number):
        if number == 0:
            adapter.remove_executor_by_name(COLONY, "e name")
            return
        with suppress(PermissionDeniedError):
            for _ in range(scaled(100)):
                adapter.assign_process(COLONY, "e", approved=True)

    for _ in range(scaled(100)):
        add(adapter)
    for _ in range(scaled(20)):
        register(adapter, "e")
        run_threads(work, 3)
        assert adapter.count_running_processes() == 0


def test_claims_work_after_initialize_has_replaced_the_queue(adapter):
    register(adapter, "e")
    for _ in range(2):
        add(adapter), add(adapter)
        assert adapter.assign_process(COLONY, "e") is not None
        assert adapter.select_and_assign(COLONY, "e", "e", TYPE, "") is not None
        adapter.db.drop_collection("processes")
        adapter.initialize()


def test_strict_calls_leave_running_processes_and_workflows_alone(adapter):
    register(adapter, "e")
    running, waiting, cancelled = add(adapter), add(adapter), add(adapter)
    adapter.assign_process(COLONY, "e")
    graph = adapter.add_workflow(COLONY, WorkflowSpec(functionspecs=[spec(nodename="a")]))
    (member,) = graph.processids
    for call in (adapter.remove_process_by_id, adapter.mark_cancelled):
        with pytest.raises(ProcessStateError, match="part of a workflow"):
            call(member, strict=True)
    with pytest.raises(ProcessStateError, match="running"):
        adapter.remove_process_by_id(running.processid, strict=True)
    adapter.remove_process_by_id(waiting.processid, strict=True)
    adapter.mark_cancelled(cancelled.processid, strict=True)
    assert {each.processid: each.state for each in adapter.get_processes()} == {
        running.processid: RUNNING,
        cancelled.processid: CANCELLED,
        member: WAITING,
    }

    adapter.assign_process(COLONY, "e")
    with pytest.raises(ProcessStateError, match="running"):
        adapter.remove_process_graph_by_id(graph.processgraphid, strict=True)
    adapter.close_successful(member)
    adapter.remove_process_graph_by_id(graph.processgraphid, strict=True)
    for call in (adapter.remove_process_by_id, adapter.remove_process_graph_by_id):
        with pytest.raises(NotFoundError):
            call(member, strict=True)


def test_check_workflow_rejects_what_add_workflow_does_and_writes_nothing(adapter):
    adapter.check_workflow(COLONY, WorkflowSpec(functionspecs=[spec(nodename="a")]))
    for conditions in ({"mem": "x"}, {"dependencies": ["a"]}, {"locationname": "x" * 2000}):
        bad = WorkflowSpec(functionspecs=[spec(nodename="a", conditions=conditions)])
        with pytest.raises(SchemaError):
            adapter.check_workflow(COLONY, bad)
    assert adapter.get_processes() == adapter.get_process_graphs(COLONY) == []


def test_history_is_limited_to_its_oldest_processes(adapter):
    added = [add(adapter) for _ in range(3)]
    for process in added:
        adapter.assign("e", process)
    for count in (0, 2, None):
        for found in (
            adapter.find_processes_by_colony_name(COLONY, 10**6, RUNNING, count=count),
            adapter.find_processes_by_executor_id(COLONY, "e", 10**6, RUNNING, count=count),
        ):
            assert [each.processid for each in found] == [each.processid for each in added[:count]]
