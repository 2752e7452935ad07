"""The ColonyOS server keeps the processes that it stored before it rejected their workflow."""

from dataclasses import replace

import pytest

from support.colonyos.site_objects import COLONY, at, process
from velocity import colonyos as c

WORKER = "worker-id"
REASON = "process graph 'partial' has no process 'rejected'"


@pytest.fixture
def load(adapter):
    """A function that loads a workflow whose root has the given fields and lacks a child."""

    def load(**root):
        member = {"processgraphid": "partial"}
        adapter.load(
            [
                c.Executor(WORKER, "cli", "worker", COLONY, state=c.APPROVED),
                c.ProcessGraph("partial", colonyname=COLONY, rootprocessids=["root"]),
                replace(process("root", 0), children=["child", "rejected"], **member, **root),
                replace(process("child", 1), parents=["root"], waitforparents=True, **member),
                process("behind", 2),
            ]
        )

    return load


def outcome(adapter, id):
    found = adapter.get_process_by_id(id)
    return found.state, found.errors


def test_a_partial_workflow_fails_and_does_not_block_the_queue(adapter, load):
    load()
    assert adapter.assign_process(COLONY, WORKER).processid == "behind"
    assert outcome(adapter, "root") == outcome(adapter, "child") == (c.FAILED, [REASON])
    assert adapter.get_process_graph_by_id("partial").state == c.FAILED


def test_a_running_process_of_a_partial_workflow_can_be_closed(adapter, load):
    load(state=c.RUNNING, isassigned=True, assignedexecutorid=WORKER, starttime=at(3))
    adapter.close_successful("root", ["result"])
    assert outcome(adapter, "root") == (c.SUCCESS, [])
    assert outcome(adapter, "child") == (c.FAILED, [REASON])
    assert adapter.get_process_graph_by_id("partial").state == c.FAILED
