"""draw_process_graph: the nodes and edges for displaying a process graph."""

import pytest

from support.colonyos.processes import spec
from velocity import SchemaError
from velocity.py.colonyos import Executor, ProcessGraph, WorkflowSpec


def node(name, *dependencies):
    return spec(nodename=name, conditions={"dependencies": list(dependencies)})


def drawn(adapter, *nodes):
    graph = adapter.add_workflow("c", WorkflowSpec("c", list(nodes)))
    drawing = adapter.draw_process_graph(graph.processgraphid)
    assert drawing.processids == graph.processids
    return drawing, {each.data.label: each for each in drawing.nodes}


def test_layout_of_diamond_with_shortcut_edge(adapter):
    graph, nodes = drawn(
        adapter, node("a"), node("b", "a"), node("c", "a"), node("d", "b", "c", "a"), node("alone")
    )
    assert [each.id for each in graph.nodes] == graph.processids
    assert {name: each.type for name, each in nodes.items()} == {
        "a": "input",
        "b": "",
        "c": "",
        "d": "output",
        "alone": "input",
    }
    rows = {name: each.position.y for name, each in nodes.items()}
    assert (
        rows["a"] == rows["alone"] < rows["b"] == rows["c"] < rows["d"]
    )  # below all of its parents
    assert len({(each.position.x, each.position.y) for each in graph.nodes}) == 5
    names = {each.id: name for name, each in nodes.items()}
    assert sorted(names[each.source] + names[each.target] for each in graph.edges) == [
        "ab",
        "ac",
        "ad",
        "bd",
        "cd",
    ]
    assert all(
        each.id == f"{each.source}-{each.target}" and not each.animated for each in graph.edges
    )
    assert ProcessGraph.from_json(graph.to_json()) == graph


def test_running_process_changes_node_color_and_animates_edges(adapter):
    adapter.add_executor(
        Executor(executorid="e", executorname="e", executortype="t", colonyname="c")
    )
    graph, before = drawn(adapter, node("a"), node("b", "a"))
    adapter.assign_process("c", "e")
    after = adapter.draw_process_graph(graph.processgraphid)
    assert [each.animated for each in after.edges] == [True]
    assert (
        after.nodes[0].style.background
        != before["a"].style.background
        == after.nodes[1].style.background
    )


def test_missing_and_empty_graphs(adapter):
    assert adapter.draw_process_graph("absent") is None
    empty = ProcessGraph.create("c")
    adapter.add_process_graph(empty)
    found = adapter.draw_process_graph(empty.processgraphid)
    assert (found.processids, found.nodes, found.edges) == ([], [], [])
    with pytest.raises(SchemaError):
        adapter.draw_process_graph(None)


def test_removed_processes_are_omitted(adapter):
    graph, nodes = drawn(adapter, node("a"), node("b", "a"))
    adapter.remove_process_by_id(nodes["a"].id)
    left = adapter.draw_process_graph(graph.processgraphid)
    assert [each.data.label for each in left.nodes] == ["b"] and left.edges == []
