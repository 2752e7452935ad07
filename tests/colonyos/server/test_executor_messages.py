"""Messages about executors and their functions."""

from bench.colonyos.client import Identity
from support.colonyos.sites import COLONY, TYPE, open_site, spec, status_of
from velocity.py.colonyos.constants import (
    APPROVED,
    PENDING,
    REJECTED,
    RUNNING,
    UNREGISTERED,
    WAITING,
)

NAMED = {"colonyname": COLONY, "executorname": "executor"}


def executor(id, name, colony=COLONY, **fields):
    return {
        "executorid": id,
        "executorname": name,
        "colonyname": colony,
        "executortype": TYPE,
        **fields,
    }


def start_process(site):
    """Return a function that returns the state of a process that the site's executor takes."""
    id = site.call(site.user, "submitfuncspec", spec=spec())["processid"]
    site.call(site.executor, "assignprocess", colonyname=COLONY, timeout=-1)
    return lambda: site.call(site.user, "getprocess", processid=id)["state"]


def test_only_the_owner_s_messages_set_the_state(site):
    key, named = Identity(), {"colonyname": COLONY, "executorname": "new"}
    added = site.call(site.owner, "addexecutor", executor=executor(key.id, "new", state=APPROVED))
    assert added["state"] == PENDING
    assert site.call(site.user, "getexecutorbyid", colonyname=COLONY, executorid=key.id) == added
    assert site.call(key, "getexecutors", colonyname=COLONY)[1:] == [added]
    for verb, state in (("approve", APPROVED), ("reject", REJECTED), ("remove", UNREGISTERED)):
        assert site.call(site.owner, f"{verb}executor", **named) == {}
        assert site.call(site.user, "getexecutor", **named)["state"] == state
    assert status_of(site, site.owner, "approveexecutor", **named) == 404


def test_a_taken_name_or_id_is_rejected(site):
    for taken in (executor(Identity().id, "executor"), executor(site.executor.id, "new")):
        assert status_of(site, site.owner, "addexecutor", executor=taken) == 400


def test_reregistration_replaces_an_executor(adapter):
    with open_site(adapter, allow_reregistration=True) as site:
        state, key = start_process(site), Identity()
        site.call(site.executor, "addfunction", fun={**NAMED, "funcname": "f"})
        added = site.call(site.owner, "addexecutor", executor=executor(key.id, "executor"))
        assert (added["executorid"], added["state"], state()) == (key.id, PENDING, WAITING)
        assert site.call(site.user, "getfunctions", **NAMED) == []
        assert status_of(site, site.executor, "getexecutors", colonyname=COLONY) == 403


def test_the_same_id_in_another_colony_has_no_effect_on_an_executor(site):
    state, owner = start_process(site), site.add_colony("other")
    site.call(owner, "addexecutor", executor=executor(site.executor.id, "executor", "other"))
    for verb in ("reject", "remove"):
        site.call(owner, f"{verb}executor", colonyname="other", executorname="executor")
        assert site.call(site.user, "getexecutor", **NAMED)["state"] == APPROVED
        assert state() == RUNNING


def test_an_id_is_found_only_in_the_caller_s_colony(site):
    site.add_colony("other")
    executor, user = site.add_executor("e", "other"), site.add_user("u", "other")
    for type, fields in (("executor", {"executorid": executor.id}), ("user", {"userid": user.id})):
        assert status_of(site, site.user, f"get{type}byid", colonyname=COLONY, **fields) == 404


def test_an_id_that_is_reused_belongs_to_the_registered_executor(site):
    site.call(site.owner, "removeexecutor", **NAMED)
    site.call(site.owner, "addexecutor", executor=executor(site.executor.id, "new"))
    found = site.call(site.user, "getexecutorbyid", colonyname=COLONY, executorid=site.executor.id)
    assert found["executorname"] == "new"
    assert status_of(site, site.executor, "updateexecutor", **NAMED) == 403


def test_an_executor_reports_its_allocations_and_capabilities(site):
    site.call(
        site.executor, "reportallocation", **NAMED, allocations={"projects": {"p": {"usedcpu": 3}}}
    )
    site.call(site.executor, "updateexecutor", **NAMED, capabilities={"hardware": [{"cores": 8}]})
    found = site.call(site.user, "getexecutor", **NAMED)
    assert found["allocations"]["projects"]["p"]["usedcpu"] == 3
    assert found["capabilities"]["hardware"][0]["cores"] == 8


def test_a_function_has_the_location_of_its_executor(site):
    key, named = site.add_executor("e", locationname="here"), {**NAMED, "executorname": "e"}
    first = site.call(site.executor, "addfunction", fun={**NAMED, "funcname": "f"})
    second = site.call(key, "addfunction", fun={**named, "funcname": "g", "locationname": "there"})
    assert second["locationname"] == "here"
    assert site.call(site.user, "getfunctions", colonyname=COLONY) == [first, second]
    assert site.call(site.user, "getfunctions", **named) == [second]
    assert site.call(key, "removefunction", functionid=second["functionid"]) == {}
    assert status_of(site, key, "removefunction", functionid=second["functionid"]) == 404


def test_a_function_cannot_replace_one_of_another_colony(site):
    function = site.call(site.executor, "addfunction", fun={**NAMED, "funcname": "f"})
    site.add_colony("other")
    key = site.add_executor("executor", "other")
    assert status_of(site, key, "addfunction", fun={**function, "colonyname": "other"}) == 400
    assert site.call(site.user, "getfunctions", **NAMED) == [function]
