"""Messages about workflows."""

from functools import partial

from support.colonyos.sites import COLONY, spec, status_of
from support.colonyos.work import assign, chain, process, running
from velocity.colonyos import CANCELLED, FAILED, NOTSET, RUNNING, SUCCESS, WAITING, FunctionSpec
from velocity.py.colonyos.server.messages.specs import ITEMS_MAX, WORKFLOW_MAX
from velocity.py.colonyos.server.settings import ServerSettings


def start(site, *names):
    graph = site.call(site.user, "submitworkflowspec", spec=chain(*names))
    return graph["processgraphid"], graph["processids"]


def listed(site, state):
    found = site.call(site.user, "getprocessgraphs", colonyname=COLONY, state=state, count=100)
    return [each["processgraphid"] for each in found]


def test_a_workflow_passes_output_from_parent_to_child(site):
    graph = site.call(site.user, "submitworkflowspec", spec=chain("a", "b"))
    id, (a, b) = graph["processgraphid"], graph["processids"]
    assert (graph["initiatorname"], graph["rootprocessids"]) == ("user", [a])
    assert [(edge["source"], edge["target"]) for edge in graph["edges"]] == [(a, b)]
    assert site.call(site.user, "getprocessgraph", processgraphid=id) == graph
    assert site.call(site.user, "getprocessgraphs", colonyname=COLONY, count=1) == [graph]
    site.call(site.executor, "closesuccessful", processid=assign(site)["processid"], out=[7])
    assert assign(site)["in"] == [7]
    site.call(site.executor, "closesuccessful", processid=b)
    assert listed(site, SUCCESS) == [id]


def test_every_process_of_a_workflow_is_in_its_colony(site):
    site.add_colony("other")
    given = {**chain("a", colony="other"), "colonyname": COLONY}
    (id,) = site.call(site.user, "submitworkflowspec", spec=given)["processids"]
    assert process(site, id)["spec"]["conditions"]["colonyname"] == COLONY


def test_an_invalid_workflow_is_rejected(site):
    many = [{"nodename": str(n)} for n in range(WORKFLOW_MAX + 1)]
    dependent = spec(conditions={"dependencies": ["a"] * (ITEMS_MAX + 1)})
    for given in (
        chain(),
        chain("a", "a"),
        chain("a", priority=50_001),
        {"colonyname": COLONY, "functionspecs": many},
        {"colonyname": COLONY, "functionspecs": [spec(nodename="a"), dependent]},
    ):
        assert status_of(site, site.user, "submitworkflowspec", spec=given) == 400
    assert site.adapter.count_processes() == 0


def test_the_largest_workflow_fits_a_request_with_all_fields():
    one = FunctionSpec.from_dict(spec(args=["x" * 400], conditions={"dependencies": ["parent"]}))
    assert len(one.to_json()) * WORKFLOW_MAX * 4 / 3 < ServerSettings.request_max


def test_a_list_draws_a_limited_number_of_nodes(site, monkeypatch):
    monkeypatch.setattr("velocity.py.colonyos.server.messages.workflows.WORKFLOW_MAX", 3)
    for _ in range(3):
        start(site, "a", "b")
    found = site.call(site.user, "getprocessgraphs", colonyname=COLONY, count=9)
    assert [len(each["nodes"]) for each in found] == [2, 2, 0]


def test_a_workflow_is_cancelled_and_removed_as_a_whole(site):
    id, (_, b) = start(site, "a", "b")
    assign(site)
    failing = partial(status_of, site, site.user, processgraphid=id, processid=b)
    assert failing("cancelprocess") == failing("removeprocess") == 400
    assert failing("removeprocessgraph") == 400
    site.call(site.user, "cancelprocessgraph", processgraphid=id)
    assert process(site, b)["state"] == CANCELLED
    site.call(site.user, "removeprocessgraph", processgraphid=id)
    assert failing("getprocessgraph") == failing("getprocess") == 404


def test_graphs_are_listed_and_removed_by_state(site):
    ids = {}
    for state, type in {
        RUNNING: "setoutput",
        SUCCESS: "closesuccessful",
        FAILED: "closefailed",
        CANCELLED: "cancelprocessgraph",
    }.items():
        ids[state] = start(site, "a")[0]
        fields = {"processid": assign(site)["processid"], "processgraphid": ids[state]}
        site.call(site.executor, type, **fields)
    ids[WAITING] = start(site, "a")[0]
    assert {state: listed(site, state) for state in ids} == {s: [id] for s, id in ids.items()}
    failing = partial(status_of, site, colonyname=COLONY)
    assert failing(site.user, "getprocessgraphs", count=101) == 400
    assert failing(site.owner, "removeallprocessgraphs", state=RUNNING) == 400
    left = set(ids)
    for state in (WAITING, SUCCESS, FAILED, CANCELLED, NOTSET):
        site.call(site.owner, "removeallprocessgraphs", colonyname=COLONY, state=state)
        left -= left if state == NOTSET else {state}
        assert {each for each in ids if listed(site, each)} == left


def test_children_are_added_beside_before_or_between(site):
    id, (a, b) = start(site, "a", "b")
    assign(site)
    fields = {"processgraphid": id, "parentprocessid": a, "spec": spec()}
    add = partial(site.call, site.executor, "addchild", **fields)
    between = add(insert=True)
    assert (between["parents"], between["children"]) == ([a], [b])
    before = add(childprocessid=b)["processid"]
    assert process(site, b)["parents"] == [between["processid"], before]
    assert add()["children"] == []


def test_a_child_cannot_reach_another_graph_or_colony(site):
    alone = running(site)
    id, (a,) = start(site, "a")
    assign(site)
    site.add_colony("other")
    stranger = site.add_user("stranger", "other")
    foreign = site.call(stranger, "submitworkflowspec", spec=chain("x", colony="other"))
    fields = {"processgraphid": id, "parentprocessid": a, "spec": spec()}
    failing = partial(status_of, site, site.executor, "addchild", **fields)
    assert failing(processgraphid=foreign["processgraphid"]) == 404
    assert failing(childprocessid=foreign["processids"][0]) == 404
    assert (
        failing(parentprocessid=alone) == failing(parentprocessid=alone, processgraphid="") == 404
    )
    assert failing(spec=spec("other")) == 403
    assert failing(spec=spec(priority=50_001)) == 400
    assert status_of(site, site.add_executor("idle"), "addchild", **fields) == 403
    assert site.adapter.count_processes() == 3
