"""Messages about processes and their attributes."""

from functools import partial

import pytest

from support.colonyos.sites import COLONY, spec, status_of
from support.colonyos.work import assign, process, running, submit
from velocity.colonyos import CANCELLED, FAILED, NOTSET, OUT, RUNNING, SUCCESS, WAITING, Function
from velocity.py.colonyos.server.messages import processes

FULL = spec(
    conditions={
        "executornames": ["*"],
        "locationname": "Luleå",
        "dependencies": ["a"],
        "cpu": "0500m",
        "mem": "1GB",
        "storage": "2Gi",
        "gpu": {"name": "g", "mem": "3G", "count": 1},
        "walltime": 4,
    },
    args=[1, 2.5, "x", None, {"a": [2**70]}],
    kwargs={"k": {"$x": "\x00"}},
    priority=-50_000,
    maxwaittime=3600,
    maxexectime=3600,
    env={"B": "1", "A": "2"},
    channels=["chat"],
    fs={"mount": "/cfs", "dirs": [{"label": "/l"}]},
)
NULLS = spec(conditions={"executornames": None, "gpu": None}, args=None, env=None, channels=None)


def listed(site, state, **fields):
    fields = {"colonyname": COLONY, "state": state, "count": 100, **fields}
    return [each["processid"] for each in site.call(site.user, "getprocesses", **fields)]


def one_in_each_state(site):
    ids = {state: running(site) for state in (RUNNING, SUCCESS, FAILED, CANCELLED)}
    site.call(site.executor, "closesuccessful", processid=ids[SUCCESS])
    site.call(site.executor, "closefailed", processid=ids[FAILED], errors=["why"])
    site.call(site.user, "cancelprocess", processid=ids[CANCELLED])
    return {**ids, WAITING: submit(site)}


def test_the_reply_to_a_submission_is_the_stored_process(site):
    for given in (spec(), FULL, NULLS):
        reply = site.call(site.user, "submitfuncspec", spec=given)
        assert reply == process(site, reply["processid"])
        assert (reply["initiatorid"], reply["initiatorname"]) == (site.user.id, "user")
        assert reply["state"] == WAITING


def test_an_invalid_spec_is_rejected(site):
    for given in (
        None,
        spec(priority=50_001),
        spec(priority=-50_001),
        spec(channels=[str(n) for n in range(101)]),
        spec(conditions={"mem": "much"}),
        spec(maxexectime=2**63),
        spec(args="x"),
    ):
        assert status_of(site, site.user, "submitfuncspec", spec=given) == 400
    assert listed(site, WAITING) == []


def test_processes_are_listed_by_state_and_filter(site):
    ids = one_in_each_state(site)
    assert {state: listed(site, state) for state in ids} == {s: [id] for s, id in ids.items()}
    assert process(site, ids[FAILED])["errors"] == ["why"]
    labelled, typed = submit(site, label="l"), submit(site, executortype="other")
    site.call(site.executor, "submitfuncspec", spec=spec())
    assert listed(site, WAITING, label="l") == [labelled]
    assert listed(site, WAITING, executortype="other") == [typed]
    assert listed(site, WAITING, initiator="user") == [ids[WAITING], labelled, typed]
    assert listed(site, WAITING, count=1) == [ids[WAITING]]
    for wrong in ({"count": 101}, {"count": -1}, {"state": 5}, {"initiator": "nobody"}):
        assert status_of(site, site.user, "getprocesses", colonyname=COLONY, **wrong) == 400


def test_the_history_is_filtered_and_bounded(site, monkeypatch):
    mine, theirs = running(site), submit(site)
    assign(site, site.add_executor("other"))
    fields = {"colonyname": COLONY, "state": RUNNING, "seconds": 2**63 - 1}

    def history(**more):
        found = site.call(site.user, "getprocesshist", **{**fields, **more})
        return [each["processid"] for each in found]

    assert history() == [mine, theirs]
    assert history(state=WAITING) == history(seconds=-3600) == []
    monkeypatch.setattr(processes, "HISTORY_MAX", 1)
    assert history(executorid=site.executor.id) == [mine]
    assert status_of(site, site.user, "getprocesshist", **fields) == 400


def test_closing_keeps_the_output_that_was_set_and_counts_the_call(site):
    site.adapter.add_function(Function("id", "executor", colonyname=COLONY, funcname="f"))
    id = running(site)
    site.call(site.executor, "setoutput", processid=id, out=[1])
    site.call(site.executor, "setoutput", processid=id, out=[])
    site.call(site.executor, "closesuccessful", processid=id, out=[])
    assert (process(site, id)["state"], process(site, id)["out"]) == (SUCCESS, [1])
    assert site.adapter.get_function_by_id("id").counter == 1


def test_a_repeated_close_changes_nothing(site):
    id = running(site)
    site.call(site.executor, "closesuccessful", processid=id, out=[1])
    closed = process(site, id)
    for out in ([1], None):
        assert site.call(site.executor, "closesuccessful", processid=id, out=out) == {}
    failing = partial(status_of, site, site.executor, processid=id)
    assert failing("closesuccessful", out=[2]) == failing("closefailed") == 400
    assert failing("setoutput", out=[2]) == 403
    assert process(site, id) == closed


def test_an_executor_cannot_write_to_a_process_that_it_has_lost(site):
    id = running(site)

    def statuses():
        fields = {"processid": id, "out": [1], "attribute": {"targetid": id, "key": "k"}}
        types = ("setoutput", "closesuccessful", "closefailed", "addattribute")
        return {status_of(site, site.executor, type, **fields) for type in types}

    site.adapter.unassign(site.adapter.get_process_by_id(id))
    assert statuses() == {403}
    assigned = assign(site, site.add_executor("other"))
    assert statuses() == {403}
    assert process(site, id) == assigned


def test_only_an_unfinished_process_is_cancelled_and_no_running_one_removed(site):
    ids = one_in_each_state(site)
    assert status_of(site, site.user, "removeprocess", processid=ids[RUNNING]) == 400
    assert status_of(site, site.user, "cancelprocess", processid=ids[SUCCESS]) == 400
    assert status_of(site, site.executor, "closesuccessful", processid=ids[CANCELLED]) == 400
    site.call(site.user, "removeprocess", processid=ids[WAITING])
    for type in ("getprocess", "removeprocess", "cancelprocess", "closesuccessful"):
        assert status_of(site, site.user, type, processid=ids[WAITING]) == 404


def test_processes_are_removed_by_state(site):
    ids = one_in_each_state(site)
    for state in (RUNNING, 5):
        fields = {"colonyname": COLONY, "state": state}
        assert status_of(site, site.owner, "removeallprocesses", **fields) == 400
    left = set(ids)
    for state in (WAITING, SUCCESS, FAILED, CANCELLED, NOTSET):
        site.call(site.owner, "removeallprocesses", colonyname=COLONY, state=state)
        left -= left if state == NOTSET else {state}
        assert {each for each in ids if listed(site, each)} == left


@pytest.mark.parametrize(("type", "is_paused"), [("pause", True), ("resume", False)])
def test_the_pause_status_follows_the_last_message(site, type, is_paused):
    site.call(site.owner, "pauseassignments", colonyname=COLONY)
    site.call(site.owner, f"{type}assignments", colonyname=COLONY)
    status = site.call(site.user, "getpausestatus", colonyname=COLONY)
    assert status == {"msgtype": "pausestatusreplymsg", "colonyname": COLONY, "ispaused": is_paused}


def test_an_attribute_gets_its_id_and_colony_from_its_process(site):
    id = running(site)
    given = {"targetid": id, "attributetype": OUT, "key": "k", "value": "v"}
    claims = {"attributeid": "x", "targetcolonyname": "x", "targetprocessgraphid": "x", "state": 2}
    added = site.call(site.executor, "addattribute", attribute={**given, **claims})
    derived = {"targetcolonyname": COLONY, "targetprocessgraphid": "", "state": 0}
    assert added == {**given, **derived, "attributeid": added["attributeid"]}
    assert site.call(site.user, "getattribute", attributeid=added["attributeid"]) == added
    assert process(site, id)["attributes"] == [added]
    assert status_of(site, site.executor, "addattribute", attribute=given) == 400
    assert status_of(site, site.user, "getattribute", attributeid="x") == 404
