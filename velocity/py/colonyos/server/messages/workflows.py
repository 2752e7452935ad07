"""Messages about workflows and their process graphs."""

from velocity._core.document import Document
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.constants import CANCELLED, FAILED, NOTSET, RUNNING, SUCCESS, WAITING
from velocity.py.colonyos.server.access import (
    COLONY,
    MessageTable,
    Request,
    Role,
    Target,
    existing,
)
from velocity.py.colonyos.server.messages.listings import count_of, for_state
from velocity.py.colonyos.server.messages.specs import (
    WORKFLOW_MAX,
    check_function_spec,
    check_same_colony,
    read_workflow,
)
from velocity.py.colonyos.server.messages.targets import (
    colony_of_process,
    load_process,
    require_holder,
)
from velocity.py.colonyos.server.protocol.errors import bad_request
from velocity.py.colonyos.types.graph import ProcessGraph
from velocity.py.colonyos.types.process import Process
from velocity.py.colonyos.types.spec import FunctionSpec, WorkflowSpec

messages = MessageTable()


def _load_graph(request: Request) -> ProcessGraph:
    id = request.text("processgraphid")
    return existing(request.adapter.get_process_graph_by_id(id), "process graph", id)


def _load_workflow(request: Request) -> WorkflowSpec:
    if request.values.get("spec") is None:
        raise bad_request("the message has no spec")
    return read_workflow(request.mapping("spec"))


_GRAPH = Target(_load_graph, lambda graph: graph.colonyname)
_SPEC = Target(_load_workflow, lambda workflow: workflow.colonyname)
_PARENT = Target(
    lambda request: load_process(request, request.text("parentprocessid")), colony_of_process
)
_FINDERS = {
    WAITING: ColonyOSAdapter.find_waiting_process_graphs,
    RUNNING: ColonyOSAdapter.find_running_process_graphs,
    SUCCESS: ColonyOSAdapter.find_successful_process_graphs,
    FAILED: ColonyOSAdapter.find_failed_process_graphs,
    CANCELLED: ColonyOSAdapter.find_cancelled_process_graphs,
}
_REMOVERS = {
    NOTSET: ColonyOSAdapter.remove_all_process_graphs_by_colony_name,
    WAITING: ColonyOSAdapter.remove_all_waiting_process_graphs_by_colony_name,
    SUCCESS: ColonyOSAdapter.remove_all_successful_process_graphs_by_colony_name,
    FAILED: ColonyOSAdapter.remove_all_failed_process_graphs_by_colony_name,
    CANCELLED: ColonyOSAdapter.remove_all_cancelled_process_graphs_by_colony_name,
}


@messages.add("submitworkflowspecmsg", Role.MEMBER, _SPEC)
def submit_workflow(request: Request, spec: WorkflowSpec) -> ProcessGraph:
    adapter = request.adapter
    graph = adapter.add_workflow(spec.colonyname, spec, request.caller, request.caller_name)
    return adapter.draw_process_graph(graph.processgraphid) or graph


@messages.add("getprocessgraphmsg", Role.MEMBER, _GRAPH)
def get_graph(request: Request, graph: ProcessGraph) -> ProcessGraph:
    id = graph.processgraphid
    return existing(request.adapter.draw_process_graph(id), "process graph", id)


@messages.add("getprocessgraphsmsg", Role.MEMBER, COLONY)
def get_graphs(request: Request, colony: str) -> list[ProcessGraph]:
    """Once the reply has as many nodes as the largest workflow, the rest are not drawn."""
    adapter, graphs, nodes = request.adapter, [], 0
    for found in for_state(request, _FINDERS)(adapter, colony, count_of(request)):
        graph = adapter.draw_process_graph(found.processgraphid) if nodes < WORKFLOW_MAX else found
        if graph is not None:
            graphs.append(graph)
            nodes += len(graph.nodes)
    return graphs


@messages.add("cancelprocessgraphmsg", Role.MEMBER, _GRAPH)
def cancel_graph(request: Request, graph: ProcessGraph) -> None:
    request.adapter.cancel_process_graph(graph.processgraphid)


@messages.add("removeprocessgraphmsg", Role.MEMBER, _GRAPH)
def remove_graph(request: Request, graph: ProcessGraph) -> None:
    request.adapter.remove_process_graph_by_id(graph.processgraphid, strict=True)


@messages.add("removeallprocessgraphsmsg", Role.COLONY_OWNER, COLONY)
def remove_graphs(request: Request, colony: str) -> None:
    for_state(request, _REMOVERS)(request.adapter, colony)


@messages.add("addchildmsg", Role.MEMBER, _PARENT)
def add_child(request: Request, parent: Document) -> Process:
    """The adapter checks that the graph contains the parent and the child."""
    require_holder(request, parent)
    spec = request.object("spec", FunctionSpec)
    check_same_colony(spec.conditions.colonyname, colony_of_process(parent), "the child")
    check_function_spec(spec)
    return request.adapter.add_child(
        request.text("processgraphid"),
        parent.id,
        request.text("childprocessid"),
        Process.create(spec),
        request.caller,
        request.flag("insert"),
    )
