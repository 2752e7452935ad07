"""JSON compatibility with the requests and response models of the Python SDK (pycolonies
1.0.25)."""

import copy
import json
import pickle

import pytest

from support.colonyos.makers import a_process
from velocity.py.colonyos import (
    ZERO_TIME,
    Allocations,
    Attribute,
    Conditions,
    Cron,
    Edge,
    Executor,
    File,
    Filesystem,
    FunctionSpec,
    GraphNode,
    Process,
    ProcessGraph,
    Project,
    WorkflowSpec,
)

GPU = '{"name": "", "mem": "", "count": 0, "nodecount": 0}'
NAMED = (  # func_spec("echo", ["hi", 2], "dev", "python", executorname="e1")
    '{"nodename": "echo", "funcname": "echo", "args": ["hi", 2], "kwargs": null, "priority": 1, "maxwaittime": -1, '
    '"maxexectime": -1, "maxretries": -1, "conditions": {"colonyname": "dev", "executornames": ["e1"], '
    '"executortype": "python", "dependencies": [], "nodes": 0, "cpu": "", "processes": 0, "processespernode": 0, '
    f'"mem": "", "storage": "", "gpu": {GPU}, "walltime": 0}}, "label": "", "fs": null, "env": {{}}, "channels": []}}'
)
FREE = (  # FuncSpec(funcname="sum", conditions=Conditions(...)), executornames and gpu not given
    '{"nodename": "", "funcname": "sum", "args": [], "kwargs": {"l": ["x"]}, "priority": 0, "maxwaittime": 0, '
    '"maxexectime": 0, "maxretries": 0, "conditions": {"colonyname": "dev", "executornames": null, '
    '"executortype": "cli", "dependencies": ["echo"], "nodes": 0, "cpu": "1000m", "processes": 0, '
    '"processespernode": 0, "mem": "10Gi", "storage": "", "gpu": null, "walltime": 0}, "label": "", '
    '"fs": {"mount": "", "snapshots": null, "dirs": null}, "env": {"code": "cHJpbnQoMSk="}, "channels": ["c"]}'
)
NAMED_SPEC = FunctionSpec(
    "echo", "echo", ["hi", 2], {}, 1, -1, -1, -1, Conditions("dev", ["e1"], "python")
)
FREE_SPEC = FunctionSpec(
    funcname="sum",
    kwargs={"l": ["x"]},
    env={"code": "cHJpbnQoMSk="},
    channels=["c"],
    conditions=Conditions("dev", [], "cli", dependencies=["echo"], cpu="1000m", mem="10Gi"),
)


@pytest.mark.parametrize("text, spec", [(NAMED, NAMED_SPEC), (FREE, FREE_SPEC)])
def test_parses_sdk_function_specs(text, spec):
    read = FunctionSpec.from_json(text)
    assert read == FunctionSpec.from_dict(json.loads(text)) == spec
    assert read.fs == Filesystem() and FunctionSpec.from_json(read.to_json()) == read


def test_parses_sdk_workflows_and_crons():
    text = f'{{"colonyname": "dev", "functionspecs": [{NAMED}, {FREE}]}}'
    workflow = WorkflowSpec("dev", [NAMED_SPEC, FREE_SPEC])
    assert WorkflowSpec.from_json(text) == workflow
    sent = {
        "name": "c",
        "colonyname": "dev",
        "interval": -1,
        "waitforprevprocessgrap": True,  # the SDK's spelling
        "cronexpression": "0/1 * * * * *",
        "workflowspec": text,
    }
    cron = Cron.from_dict(sent)
    assert cron == Cron(
        name="c", colonyname="dev", interval=-1, cronexpression="0/1 * * * * *", workflowspec=text
    )
    assert WorkflowSpec.from_json(cron.workflowspec) == workflow


def test_parses_sdk_files():
    sent = (
        '{"fileid": "", "colonyname": "dev", "label": "/data", "name": "a.txt", "size": 3, "sequencenr": 1, '
        '"checksum": "ab", "checksumalg": "SHA256", "ref": {"protocol": "s3", "s3object": {"server": "s", '
        '"port": 9000, "tls": true, "accesskey": "", "secretkey": "", "region": "eu", "encryptionkey": "", '
        '"encryptionalg": "", "object": "o", "bucket": "b"}}, "added": null}'
    )
    file = File.from_json(sent)
    assert (file.ref.s3object.object, file.ref.s3object.tls, file.added) == ("o", True, ZERO_TIME)
    assert file.to_dict() == json.loads(sent) | {"added": "0001-01-01T00:00:00Z"}


def test_parses_sdk_attributes():
    sent = {"key": "k", "value": "v", "targetid": "p", "attributetype": 1}
    assert Attribute.from_dict(sent) == Attribute(targetid="p", attributetype=1, key="k", value="v")


def test_process_json_matches_sdk_model():
    """The SDK's models require these keys and do not accept null for them."""
    process = a_process(args=["a"], env={"A": "1"})
    written = process.to_dict()
    texts = ("processid", "initiatorid", "initiatorname", "assignedexecutorid", "processgraphid",
             "submissiontime", "starttime", "endtime", "waitdeadline", "execdeadline")  # fmt: skip
    assert all(type(written[key]) is str for key in texts)
    assert all(type(written[key]) is int for key in ("state", "prioritytime", "retries"))
    assert all(
        type(written[key]) is list
        for key in ("attributes", "parents", "children", "in", "out", "errors")
    )
    assert written["isassigned"] is False and written["waitforparents"] is False
    assert written["spec"]["conditions"]["executortype"] == "python"
    assert Process.from_json(json.dumps(written)) == process


def test_graph_json_matches_sdk_model():
    graph = ProcessGraph.create("dev")
    graph.add_root("p")
    graph.nodes, graph.edges = [GraphNode("p")], [Edge("e", "p", "q", True)]
    written = graph.to_dict()
    assert written["nodes"] == [
        {
            "id": "p",
            "data": {"label": ""},
            "position": {"x": 0, "y": 0},
            "type": "",
            "style": {"color": "", "background": ""},
        }
    ]
    assert written["edges"] == [{"id": "e", "source": "p", "target": "q", "animated": True}]
    assert written["rootprocessids"] == ["p"] and written["processids"] == []


def test_allocations_without_projects_stay_null(adapter):
    """A Go client that sets no projects sends null, and gets null back."""
    sent = {
        "executorid": "e",
        "executorname": "e",
        "executortype": "t",
        "colonyname": "c",
        "allocations": {"projects": None},
    }
    executor = Executor.from_dict(sent)
    assert executor.allocations.projects == {}
    adapter.add_executor(executor)
    for each in (
        executor,
        adapter.get_executor_by_id("e"),
        copy.deepcopy(executor),
        pickle.loads(pickle.dumps(executor)),
    ):
        assert (
            each.to_dict()["allocations"]
            == json.loads(each.to_json())["allocations"]
            == {"projects": None}
        )
    executor.allocations.projects["p"] = Project(1)
    assert executor.to_dict()["allocations"]["projects"]["p"]["allocatedcpu"] == 1
    for given in ({}, {"projects": {}}):
        assert Allocations.from_dict(given).to_dict() == {"projects": {}}
