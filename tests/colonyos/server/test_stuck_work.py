"""Situations that must not leave a queue, a cron, a generator or an executor stuck."""

import json
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

from bench.colonyos.client import Identity
from support.colonyos.programs import Server, add_colony, node_flags
from support.colonyos.sites import COLONY, memory_site, spec, status_of
from velocity.colonyos import Cron, Generator
from velocity.py.colonyos.constants import FAILED, SUCCESS, WAITING

HALF = "x" * (8 << 20)  # two of these exceed the size of a document
PARENTS = [spec(nodename="a"), spec(nodename="b")]


@pytest.fixture
def site():
    with memory_site() as site:
        yield site


def submit(site, **fields) -> str:
    return site.call(site.user, "submitfuncspec", spec=spec(**fields))["processid"]


def assign(site) -> str:
    return site.call(site.executor, "assignprocess", colonyname=COLONY, timeout=-1)["processid"]


def finish_parents(site) -> None:
    for _ in PARENTS:
        site.adapter.close_successful(assign(site), [HALF])


def test_a_process_whose_input_is_too_large_fails_and_does_not_block_the_queue(site):
    join = spec(nodename="join", conditions={"dependencies": ["a", "b"]})
    workflow = {"colonyname": COLONY, "functionspecs": [*PARENTS, join]}
    graph = site.call(site.user, "submitworkflowspec", spec=workflow)["processgraphid"]
    finish_parents(site)
    behind = submit(site)
    assert assign(site) == behind
    (failed,) = site.call(site.user, "getprocesses", colonyname=COLONY, state=FAILED, count=9)
    assert failed["spec"]["nodename"] == "join" and "too large" in failed["errors"][0]
    assert site.adapter.get_process_graph_by_id(graph).state == FAILED


@pytest.mark.slow
@pytest.mark.parametrize("parents", [["a", "b"], ["a"]], ids=["input", "closefailed"])
def test_a_workflow_whose_outputs_exceed_a_raft_log_entry_can_fail(tmp_path, parents):
    root = Identity()
    with Server(tmp_path, *node_flags(1)["n1"], COLONIES_SERVER_ID=root.id) as server:
        client = server.connect()
        call = partial(client.call, add_colony(client, root)[1])
        claim = partial(call, "assignprocess", colonyname=COLONY, timeout=-1)
        join = spec(nodename="join", conditions={"dependencies": parents})
        last = spec(nodename="last", conditions={"dependencies": ["join"]})
        workflow = {"colonyname": COLONY, "functionspecs": [*PARENTS, join, last]}
        call("submitworkflowspec", spec=workflow)
        for _ in PARENTS:
            call("closesuccessful", processid=claim()["processid"], out=[HALF])
        if parents == ["a"]:
            call("closefailed", processid=claim()["processid"], errors=["e"])
        behind = call("submitfuncspec", spec=spec())["processid"]
        assert claim()["processid"] == behind
        counts = call("getcolonystats", colonyname=COLONY)
        assert (counts["failedworkflows"], counts["waitingprocesses"]) == (1, 0)


@pytest.mark.slow
def test_a_cron_whose_output_is_too_large_fails_one_run_and_continues(site):
    workflow = json.dumps({"functionspecs": PARENTS})
    cron = Cron(colonyname=COLONY, interval=9, workflowspec=workflow, waitforprevprocessgraph=True)
    site.adapter.add_cron(cron)
    site.adapter.run_cron(cron.cronid)
    finish_parents(site)
    failed = site.adapter.run_cron(cron.cronid)
    assert failed.state == FAILED
    assert "too large" in site.adapter.get_process_by_id(failed.processids[0]).errors[0]
    assert site.adapter.run_cron(cron.cronid).state == WAITING


@pytest.mark.slow
def test_a_generator_splits_a_batch_that_is_too_large(site):
    adapter, workflow = site.adapter, json.dumps({"functionspecs": [spec()]})
    generator = Generator(colonyname=COLONY, trigger=2, workflowspec=workflow)
    adapter.add_generator(generator)
    id = generator.generatorid
    escaped = "\x01" * (3 << 20)  # six bytes each in JSON
    with pytest.raises(ValueError, match="at most 15,728,640 bytes as JSON"):
        adapter.pack_generator(id, escaped)
    for arg in (HALF, HALF + "y", "z"):
        adapter.pack_generator(id, arg)
    graphs = adapter.run_generators() + adapter.run_generators()
    batches = [adapter.get_process_by_id(each.processids[0]).spec.args for each in graphs]
    assert [[arg[-1] for arg in batch] for batch in batches] == [["x"], ["y", "z"]]


def test_an_executor_keeps_its_running_processes_when_it_changes_its_id(site):
    for _ in range(3):
        submit(site)
    before, closed, abandoned = (assign(site) for _ in range(3))
    site.call(site.executor, "closesuccessful", processid=before)
    new = Identity()
    site.call(site.executor, "changeexecutorid", colonyname=COLONY, executorid=new.id)
    assert status_of(site, site.executor, "closesuccessful", processid=closed) == 403
    site.call(new, "closesuccessful", processid=closed)
    site.call(site.owner, "removeexecutor", colonyname=COLONY, executorname="executor")
    found = map(site.adapter.get_process_by_id, (before, closed, abandoned))
    assert [(each.state, each.assignedexecutorid) for each in found] == [
        (SUCCESS, site.executor.id),
        (SUCCESS, new.id),
        (WAITING, ""),
    ]


def test_an_executor_is_not_stale_right_after_a_long_process(site):
    adapter, hour = site.adapter, timedelta(hours=1)
    submit(site, maxexectime=10**6)
    id = assign(site)
    site.call(site.executor, "closesuccessful", processid=id)
    end = datetime.now(UTC) + 5 * hour
    adapter.db["processes"].update(id, {"endtime": end})
    assert adapter.remove_stale_executors(3600, end + hour / 2, keep_busy=True) == []
    assert len(adapter.remove_stale_executors(3600, end + 2 * hour, keep_busy=True)) == 1


def test_a_cron_is_rejected_if_its_processes_could_not_store_the_initiator(site):
    colony, workflow = "c" * 300, json.dumps({"functionspecs": [spec("")]})
    site.add_colony(colony)
    cron = {"colonyname": colony, "interval": 9, "workflowspec": workflow}
    assert status_of(site, site.add_user("u" * 710, colony), "addcron", cron=cron) == 400
    assert status_of(site, site.add_user("u" * 600, colony), "addcron", cron=cron) == 200


def test_a_process_begins_a_new_wait_when_its_executor_is_removed(site):
    id = site.call(site.user, "submitfuncspec", spec=spec(maxwaittime=600))["processid"]
    site.call(site.executor, "assignprocess", colonyname=COLONY, timeout=-1)
    moment, hour = datetime.now(UTC), timedelta(hours=1)
    site.adapter.db["processes"].update(id, {"waitdeadline": moment - hour})  # it has run for long
    site.call(site.owner, "removeexecutor", colonyname=COLONY, executorname="executor")
    assert site.adapter.handle_timeouts(moment) == 0
    assert site.adapter.handle_timeouts(moment + hour) == 1
