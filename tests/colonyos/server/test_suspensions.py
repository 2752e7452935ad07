"""Crons and generators whose initiator or previous run has gone, or that are invalid."""

import json
from datetime import timedelta
from itertools import count

import pytest

from bench.colonyos.client import ErrorReply, Identity
from support.colonyos.scene import NEW_ID, open_scene
from support.colonyos.sites import COLONY, open_site
from support.colonyos.work import chain
from support.python_calls import python_calls
from support.waiting import eventually
from velocity.colonyos import Cron, Executor, Generator, User
from velocity.py.colonyos.server.automation import cron_work, generator_work, retry_suspended
from velocity.py.colonyos.server.metrics import ServerMetrics
from velocity.py.colonyos.storage.store import now
from velocity.py.colonyos.storage.timers import handle_each

WORKFLOW = json.dumps(chain("a", maxwaittime=5))
FIELDS = {"colonyname": COLONY, "name": "n", "workflowspec": WORKFLOW}
HOURS = count(1)


def later():
    return now() + timedelta(hours=next(HOURS))


def add_both(site, caller):
    """Add a cron and a generator that are due, and return the cron's id."""
    id = site.call(caller, "addcron", cron=FIELDS | {"interval": 1})["cronid"]
    handle_each(*cron_work(site.adapter, now()))
    generator = site.call(caller, "addgenerator", generator=FIELDS | {"trigger": 1})
    site.call(caller, "packgenerator", generatorid=generator["generatorid"], arg="a")
    return id


def tick(adapter):
    """Run the timers once, and return the initiators of all workflows."""
    handle_each(*cron_work(adapter, later()))
    handle_each(*generator_work(adapter))
    return [each.initiatorid for each in adapter.get_process_graphs(COLONY)]


def suspended(adapter):
    (family,) = [each for each in ServerMetrics(adapter).collect() if "suspended" in each.name]
    return {each.labels["kind"]: each.value for each in family.samples}


def test_those_of_a_removed_user_are_suspended_until_the_id_returns(site, adapter, caplog):
    id = add_both(site, site.user)
    site.call(site.owner, "removeuser", colonyname=COLONY, name="user")
    namesake = site.add_user("user")
    for _ in range(3):
        assert tick(adapter) == []
        retry_suspended(adapter, later())
    assert sum("its initiator 'user'" in each for each in caplog.messages) == 2
    assert suspended(adapter) == {"cron": 1, "generator": 1}
    with pytest.raises(ErrorReply, match="409.*is not in the colony"):
        site.call(namesake, "runcron", cronid=id)

    adapter.add_user(User(COLONY, site.user.id, "back"))
    retry_suspended(adapter, later())
    assert suspended(adapter) == {"cron": 0, "generator": 0}
    assert tick(adapter) == [site.user.id] * 3


def test_a_retry_starts_no_others(site, adapter):
    add_both(site, site.user)
    retry_suspended(adapter, later())
    assert adapter.count_processes() == 0
    assert len(tick(adapter)) == 2


def test_the_timers_suspend_and_resume(adapter):
    with open_site(adapter, cron_period=0.01, cleanup_period=0.05):
        adapter.add_cron(Cron(**FIELDS, initiatorid=NEW_ID, interval=3600, nextrun=now()))
        eventually(lambda: suspended(adapter)["cron"], every=0.02)
        adapter.add_user(User(COLONY, NEW_ID, "new"))
        eventually(adapter.count_processes)


@pytest.mark.parametrize("kind", ["user", "executor"])
def test_they_follow_a_changed_id(site, kind):
    add_both(site, getattr(site, kind))
    site.call(getattr(site, kind), f"change{kind}id", colonyname=COLONY, **{f"{kind}id": NEW_ID})
    assert tick(site.adapter) == [NEW_ID] * 2


def test_those_of_an_executor_survive_its_removal_and_a_new_key(site):
    add_both(site, site.executor)
    site.call(site.owner, "removeexecutor", colonyname=COLONY, executorname="executor")
    assert tick(site.adapter) == [site.executor.id] * 2
    again = Executor(NEW_ID, "worker", "executor", COLONY)
    site.call(site.owner, "addexecutor", executor=again.to_dict())
    assert tick(site.adapter)[2:] == [NEW_ID]


@pytest.mark.parametrize("caller", ["user", "owner"])
def test_reconciliation_passes_to_the_owner(caller):
    with open_scene() as scene:
        scene.call(caller, "addblueprint", **scene.messages["addblueprint"])
        imitation = FIELDS | {"name": "reconcile-Used", "interval": 60}
        scene.call("user", "addcron", cron=imitation | {"waitforprevprocessgraph": True})
        scene.call("owner", "removeuser", **scene.messages["removeuser"])
        scene.call("owner", "changecolonyid", **scene.messages["changecolonyid"])
        tick(scene.adapter)
        assert tick(scene.adapter).count(NEW_ID) == 1
        assert scene.adapter.db["crons"].find_one({"name": "reconcile-Used"})["suspended"]


def test_a_program_need_not_register_its_initiators(adapter):
    ids = ["", "program", Identity().id]
    for id in ids:
        adapter.add_cron(Cron(**FIELDS | {"name": id}, initiatorid=id, interval=1, nextrun=now()))
    assert tick(adapter) == ids[:2]
    assert [each.initiatorid for each in adapter.run_crons(later())] == ids


@pytest.mark.parametrize("end", ["cancelprocessgraph", "removeprocessgraph", "timeout"])
def test_a_cron_continues_however_its_run_ends(site, adapter, end):
    cron = FIELDS | {"interval": 1, "waitforprevprocessgraph": True}
    id = site.call(site.user, "addcron", cron=cron)["cronid"]
    first = site.call(site.user, "runcron", cronid=id)["prevprocessgraphid"]
    assert site.call(site.user, "runcron", cronid=id)["prevprocessgraphid"] == first
    assert "_atomically" not in python_calls(lambda: tick(adapter))
    if end == "timeout":
        adapter.time_out_processes(later())
    else:
        site.call(site.user, end, processgraphid=first)
    tick(adapter)
    assert adapter.get_cron_by_id(id).prevprocessgraphid != first


def test_suspended_ones_cost_nothing(adapter):
    def cost():
        tick(adapter), tick(adapter)
        return len(python_calls(lambda: tick(adapter)))

    idle = cost()
    for n in range(10):
        fields = (
            FIELDS
            | {"name": f"{n}"}
            | ({"workflowspec": "{"} if n % 2 else {"initiatorid": NEW_ID})
        )
        adapter.add_cron(Cron(**fields, interval=1, nextrun=now()))
        adapter.add_generator(generator := Generator(**fields, trigger=1))
        adapter.pack_generator(generator.generatorid, "kept")
    adapter.add_cron(Cron(**FIELDS, cronexpression="0 0 0 30 2 *"))
    assert cost() < idle + 10
    assert suspended(adapter) == {"cron": 11, "generator": 10}
    assert len(adapter.db["generatorargs"]) == 10
