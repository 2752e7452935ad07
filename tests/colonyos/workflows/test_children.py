"""Child processes that an executor adds to the workflow it is running."""

import pytest

from support.colonyos.one_step import changes_of_one_step
from support.colonyos.processes import spec, stored
from support.threads import run_threads
from velocity import DuplicateKeyError, NotFoundError, SchemaError
from velocity.py.colonyos import (
    SUCCESS,
    WAITING,
    Executor,
    Process,
    ProcessStateError,
    WorkflowSpec,
)


def node(name, *dependencies, **fields):
    return spec(nodename=name, conditions={"dependencies": list(dependencies)}, **fields)


@pytest.fixture
def adapter(adapter):
    adapter.add_executor(
        Executor(executorid="e", executorname="e", executortype="t", colonyname="c")
    )
    return adapter


def workflow(adapter, *nodes):
    """Add a workflow and assign its first node. Return the graph id and the process ids by
    nodename."""
    graph = adapter.add_workflow("c", WorkflowSpec("c", list(nodes)), "i", "n")
    assert adapter.assign_process("c", "e").spec.nodename == nodes[0].nodename
    return graph.processgraphid, {
        adapter.get_process_by_id(id).spec.nodename: id for id in graph.processids
    }


def run_all(adapter):
    """Run all processes and return their (nodename, input) in execution order."""
    ran = []
    while (process := adapter.assign_process("c", "e")) is not None:
        ran.append((process.spec.nodename, process.input))
        adapter.close_successful(process.processid, [process.spec.nodename])
    return ran


def test_add_child_as_sibling_of_existing_children(adapter):
    graph, ids = workflow(adapter, node("a"), node("b", "a"))
    process = Process.create(spec("other", nodename="new", env={"A": "1"}))
    made = []
    changed = changes_of_one_step(
        adapter, lambda: made.append(adapter.add_child(graph, ids["a"], "", process, "e"))
    )
    assert changed == {
        "processes": {ids["a"], process.processid},
        "attributes": changed["attributes"],
    }
    (child,) = made
    assert child == stored(adapter, process) and process.submissiontime == child.submissiontime
    assert (child.state, child.waitforparents, child.parents, child.processgraphid) == (
        WAITING,
        True,
        [ids["a"]],
        graph,
    )
    assert (child.initiatorid, child.initiatorname, child.spec.maxexectime, child.spec.env) == (
        "i",
        "n",
        -1,
        {"A": "1"},
    )
    assert child.spec.conditions.colonyname == "c" and process.spec.conditions.colonyname == "other"
    assert adapter.assign_process("c", "e") is None  # the child waits for its parent
    adapter.close_successful(ids["a"], ["a"])
    assert run_all(adapter) == [("b", ["a"]), ("new", ["a"])]
    assert adapter.get_process_graph_by_id(graph).state == SUCCESS


def test_add_child_as_parent_of_existing_process(adapter):
    graph, ids = workflow(adapter, node("a"), node("b", "a"), node("root", priority=-1))
    for child in ("b", "root"):
        adapter.add_child(graph, ids["a"], ids[child], Process.create(node(f"new {child}")), "e")
    assert adapter.get_process_graph_by_id(graph).rootprocessids == [ids["a"]]
    adapter.close_successful(ids["a"], ["a"])
    ran = run_all(adapter)
    assert dict(ran) == {
        "new b": ["a"],
        "new root": ["a"],
        "b": ["a", "new b"],
        "root": ["new root"],
    }
    assert adapter.get_process_graph_by_id(graph).state == SUCCESS


def test_insert_child_between_parent_and_its_children(adapter):
    graph, ids = workflow(adapter, node("a"), node("b", "a"), node("c", "a"), node("d", "b", "c"))
    for name in ("first", "second"):
        adapter.add_child(graph, ids["a"], "", Process.create(node(name)), "e", True)
    adapter.close_successful(ids["a"], ["a"])
    assert run_all(adapter) == [
        ("second", ["a"]),
        ("first", ["second"]),
        ("b", ["first"]),
        ("c", ["first"]),
        ("d", ["b", "c"]),
    ]


def test_rejected_add_child_changes_nothing(adapter):
    graph, ids = workflow(adapter, node("a"), node("b", "a"))
    other, its = workflow(adapter, node("x"))
    new = Process.create(node("new"))
    rejected = [
        (NotFoundError, ("absent", ids["a"], "", new, "e")),
        (NotFoundError, (graph, "absent", "", new, "e")),
        (NotFoundError, (other, ids["a"], "", new, "e")),
        (NotFoundError, (graph, ids["a"], its["x"], new, "e")),
        (ProcessStateError, (graph, ids["a"], "", new, "another")),
        (ProcessStateError, (graph, ids["b"], "", new, "e")),  # the parent is waiting
        (ProcessStateError, (graph, ids["a"], ids["a"], new, "e")),  # the child is running
        (DuplicateKeyError, (graph, ids["a"], "", Process(ids["b"], spec=node("new")), "e")),
        (SchemaError, (graph, ids["a"], "", None, "e")),
        (SchemaError, (graph, ids["a"], "", Process.create(node("new", args=[{1}])), "e")),
        (SchemaError, (graph, ids["a"], None, new, "e")),
    ]
    for error, arguments in rejected:
        with pytest.raises(error):
            adapter.add_child(*arguments)
    assert adapter.count_processes() == 3
    assert adapter.get_process_by_id(ids["a"]).children == [ids["b"]]
    adapter.close_successful(ids["a"])
    with pytest.raises(ProcessStateError):
        adapter.add_child(graph, ids["a"], "", new, "e")


def test_add_child_concurrent_with_closing_its_parent(adapter, scaled):
    """The child is either added in time and runs, or is rejected."""
    for _ in range(scaled(15)):
        graph, ids = workflow(adapter, node("a"))
        new = Process.create(node("new"))

        def work(number, graph=graph, ids=ids, new=new):
            if number:
                adapter.close_successful(ids["a"])
                return True
            try:
                return adapter.add_child(graph, ids["a"], "", new, "e").state == WAITING
            except ProcessStateError:
                return False

        added = run_threads(work, 2)[0]
        assert run_all(adapter) == ([("new", [])] if added else [])
        assert adapter.get_process_graph_by_id(graph).state == SUCCESS
        assert adapter.count_running_processes() == 0
