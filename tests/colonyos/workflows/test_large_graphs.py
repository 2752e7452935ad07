"""Workflows whose releases, failures and cancellations take several transactions."""

import itertools
from contextlib import contextmanager

import pytest

from support.colonyos.fans import WIDTH, fan, start_fan, states
from support.colonyos.processes import COLONY, add, spec
from velocity import SchemaError
from velocity.colonyos import (
    CANCELLED,
    FAILED,
    RUNNING,
    SUCCESS,
    Cron,
    Generator,
    Process,
    ProcessStateError,
    WorkflowSpec,
)
from velocity.py.colonyos.storage.batches import BATCH_BYTES
from velocity.py.colonyos.storage.operations import Operation
from velocity.py.colonyos.workflows import submission
from velocity.py.colonyos.workflows.submission import INPUTS_MAX


@pytest.fixture(autouse=True)
def one_case_without_an_engine(request, backend):
    runs_everywhere = request.function is test_running_processes_do_not_disturb_a_cancellation
    if not backend.has_engine and not runs_everywhere:
        pytest.skip(f"{backend.name} lacks an engine, so thousands of calls would take minutes")


@contextmanager
def crash_after(batches):
    """Abandon the block's operation after so many of its transactions."""
    original, calls = Operation.atomically, itertools.count()

    def atomically(operation, batch):
        if next(calls) == batches:
            raise SystemExit
        return original(operation, batch)

    with pytest.MonkeyPatch.context() as patch, pytest.raises(SystemExit):
        patch.setattr(Operation, "atomically", atomically)
        yield


def assign(adapter):
    process = adapter.assign_process(COLONY, "e")
    return process and process.processid


@pytest.mark.parametrize("batches", [0, 1, 4])
def test_an_interrupted_release_is_resumed(adapter, batches):
    graph = start_fan(adapter)
    with crash_after(batches):
        adapter.close_successful(graph.processids[0])
    assert adapter.resume_operations(0) == 1
    assert [each.id for each in adapter.db["processes"].find({"waitforparents": True})] == [
        graph.processids[-1]
    ]
    assert adapter.resume_operations(0) == 0


def test_an_executor_that_runs_out_of_work_resumes_the_release(adapter):
    graph = start_fan(adapter)
    with crash_after(1):
        adapter.close_successful(graph.processids[0])
    for id in graph.processids[1:]:
        assert assign(adapter) == id
        adapter.close_successful(id)
    finished = adapter.get_process_graph_by_id(graph.processgraphid)
    adapter.resume_operations(0)
    assert adapter.get_process_graph_by_id(graph.processgraphid) == finished
    assert states(adapter, graph) == (SUCCESS, {SUCCESS: WIDTH + 2})


@pytest.mark.parametrize("batches", [0, 1, 3])
@pytest.mark.parametrize("state", [FAILED, CANCELLED], ids=["failed", "cancelled"])
def test_an_interrupted_ending_assigns_nothing_and_is_resumed(adapter, state, batches):
    graph = start_fan(adapter)
    adapter.close_successful(graph.processids[0])
    running, other = assign(adapter), add(adapter)
    with crash_after(batches):
        if state == FAILED:
            adapter.close_failed(running, ["error"])
        else:
            adapter.cancel_process_graph(graph.processgraphid)
    assert states(adapter, graph)[0] == state
    assert [assign(adapter), assign(adapter)] == [other.processid, None]
    assert adapter.resume_operations(0) == 1
    expected = {FAILED: WIDTH + 2} if state == FAILED else {SUCCESS: 1, CANCELLED: WIDTH + 1}
    assert states(adapter, graph) == (state, expected)


def test_running_processes_do_not_disturb_a_cancellation(adapter):
    graph = start_fan(adapter)
    id = graph.processgraphid
    adapter.close_successful(graph.processids[0])
    succeeding, failing, growing = (assign(adapter) for _ in range(3))
    with crash_after(0):
        adapter.cancel_process_graph(id)
    adapter.close_successful(succeeding)
    adapter.close_failed(failing, ["error"])
    adapter.add_child(id, growing, "", Process.create(spec()), "e")
    assert states(adapter, graph)[1][RUNNING] == 1
    adapter.resume_operations(0)
    assert states(adapter, graph) == (CANCELLED, {SUCCESS: 2, FAILED: 1, CANCELLED: WIDTH})


def test_a_cancellation_overtakes_a_release(adapter):
    graph = start_fan(adapter)
    with crash_after(1):
        adapter.close_successful(graph.processids[0])
    adapter.cancel_process_graph(graph.processgraphid)
    adapter.resume_operations(0)
    assert states(adapter, graph) == (CANCELLED, {SUCCESS: 1, CANCELLED: WIDTH + 1})


def test_a_repeated_close_of_a_large_parent_leaves_its_graph_finished(adapter):
    graph = start_fan(adapter)
    adapter.close_successful(graph.processids[0])
    while id := assign(adapter):
        adapter.close_successful(id)
    adapter.close_successful(graph.processids[0])
    assert states(adapter, graph) == (SUCCESS, {SUCCESS: WIDTH + 2})


def test_a_graph_that_is_revived_before_its_first_batch_still_ends(adapter):
    graph = start_fan(adapter)
    with crash_after(0):
        adapter.cancel_process_graph(graph.processgraphid)
    graph.set_storage(adapter)
    graph.resolve()
    adapter.resume_operations(0)
    assert states(adapter, graph) == (CANCELLED, {CANCELLED: WIDTH + 2})


def test_a_graph_that_is_being_failed_cannot_be_cancelled(adapter):
    graph = start_fan(adapter)
    with crash_after(1):
        adapter.close_failed(graph.processids[0], ["error"])
    with pytest.raises(ProcessStateError, match="is FAILED"):
        adapter.cancel_process_graph(graph.processgraphid)
    adapter.resume_operations(0)
    assert states(adapter, graph) == (FAILED, {FAILED: WIDTH + 2})


def test_a_missing_child_fails_the_graph(adapter):
    graph = start_fan(adapter)
    adapter.db["processes"].delete(graph.processids[-2])
    adapter.close_successful(graph.processids[0])
    assert states(adapter, graph) == (FAILED, {SUCCESS: 1, FAILED: WIDTH})


def test_a_few_large_processes_take_several_batches(adapter):
    graph = start_fan(adapter, 3, args=["x" * BATCH_BYTES])
    with crash_after(2):
        adapter.cancel_process_graph(graph.processgraphid)
    adapter.resume_operations(0)
    assert states(adapter, graph) == (CANCELLED, {CANCELLED: 5})


def test_an_invalid_last_process_rejects_the_whole_workflow(adapter):
    workflow = fan()
    workflow.functionspecs[-1].maxretries = "many"
    for call in (adapter.check_workflow, adapter.add_workflow):
        with pytest.raises(SchemaError, match="maxretries"):
            call(COLONY, workflow)
    assert adapter.count_processes() == adapter.count_process_graphs() == 0


def test_a_cron_run_fails_if_its_roots_would_multiply_a_large_input(adapter):
    roots = WorkflowSpec(functionspecs=[spec(nodename=str(n)) for n in range(WIDTH)])
    adapter.add_cron(Cron("cron", colonyname=COLONY, interval=9, workflowspec=roots.to_json()))
    adapter.set_output(adapter.run_cron("cron").processids[0], ["x" * (INPUTS_MAX // WIDTH)])
    failed = adapter.run_cron("cron")
    assert states(adapter, failed) == (FAILED, {FAILED: WIDTH})
    assert "inputs of all roots" in adapter.get_process_by_id(failed.processids[-1]).errors[0]


def test_the_roots_of_a_generator_share_the_limit_of_its_arguments(adapter, monkeypatch):
    for name in ("INPUTS_MAX", "NODE_INPUTS_MAX"):
        monkeypatch.setattr(submission, name, 10_000)
    roots = WorkflowSpec(functionspecs=[spec(nodename=str(n)) for n in range(10)]).to_json()
    adapter.add_generator(Generator("g", colonyname=COLONY, trigger=3, workflowspec=roots))
    with pytest.raises(SchemaError, match="at most 1,000 bytes"):
        adapter.pack_generator("g", "x" * 1000)
    for letter in "abcde":
        adapter.pack_generator("g", letter * 400)
    graphs = adapter.run_generators() + adapter.run_generators()
    batches = [adapter.get_process_by_id(each.processids[-1]).spec.args for each in graphs]
    assert [[arg[0] for arg in batch] for batch in batches] == [["a", "b"], ["c", "d"]]


def test_a_chain_beyond_the_recursion_limit_is_drawn(adapter):
    specs = [spec(nodename=str(n), conditions={"dependencies": [str(n - 1)]}) for n in range(1500)]
    graph = adapter.add_workflow(COLONY, WorkflowSpec(functionspecs=[spec(nodename="-1"), *specs]))
    rows = [each.position.y for each in adapter.draw_process_graph(graph.processgraphid).nodes]
    assert len(rows) == 1501 and rows == sorted(set(rows))
