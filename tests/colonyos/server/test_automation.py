"""Messages about crons and generators."""

import json
from datetime import UTC, timedelta, timezone

import pytest

from support.colonyos.sites import COLONY, open_site, spec, status_of
from support.colonyos.work import assign, chain
from velocity.colonyos import Cron

KINDS = ["cron", "generator"]


def given(workflow=None, **fields):
    """A cron or generator as JSON. Each ignores the fields of the other."""
    text = json.dumps(workflow or chain("a"))
    schedule = {"interval": 86_400, "trigger": 2}
    return {"colonyname": COLONY, "name": "n", "workflowspec": text, **schedule, **fields}


@pytest.mark.parametrize("kind", KINDS)
def test_the_server_sets_the_id_initiator_and_history(site, kind):
    claims = dict.fromkeys([f"{kind}id", "initiatorid", "initiatorname", "prevprocessgraphid"], "x")
    times = dict.fromkeys(["nextrun", "lastrun", "firstpack"], "2020-01-01T00:00:00Z")
    added = site.call(site.user, f"add{kind}", **{kind: given(**claims, **times)})
    id = {f"{kind}id": added[f"{kind}id"]}
    found = site.call(site.user, f"get{kind}", **id)
    for each in (added, found):
        assert (each["initiatorid"], each["initiatorname"]) == (site.user.id, "user")
        assert not {"x", *times.values()} & set(each.values())
    assert found["checkerperiod"] == 10**9  # milliseconds; the fixture's timers are idle
    (only,) = site.call(site.user, f"get{kind}s", colonyname=COLONY, count=1000)
    assert only[f"{kind}id"] == added[f"{kind}id"]
    assert status_of(site, site.user, f"add{kind}", **{kind: given()}) == 400
    site.call(site.user, f"remove{kind}", **id)
    assert status_of(site, site.user, f"get{kind}", **id) == 404


@pytest.mark.parametrize("kind", KINDS)
def test_a_workflow_that_could_not_run_is_rejected(site, kind):
    def status(*workflow, **fields):
        return status_of(site, site.user, f"add{kind}", **{kind: given(*workflow, **fields)})

    site.add_colony("other")
    assert status(chain("a", colony="other")) == 403
    assert status(workflowspec="") == status(workflowspec="[" * 100_000) == 400
    assert status(chain()) == status(chain("a", priority=50_001)) == 400
    assert status(chain("a", args=[10**400])) == status(chain("a", label="å" * 513)) == 400
    for conditions in ({"dependencies": ["absent"]}, {"mem": "much"}):
        assert status({"functionspecs": [spec(conditions=conditions)]}) == 400
    assert site.call(site.user, f"get{kind}s", colonyname=COLONY, count=1) == []


@pytest.mark.parametrize("kind", KINDS)
def test_a_lone_surrogate_in_a_workflow_is_replaced(site, kind):
    added = site.call(site.user, f"add{kind}", **{kind: given(chain("a", args=["\ud800"]))})
    assert json.loads(added["workflowspec"]) == chain("a", args=["\ufffd"])


def test_a_cron_with_long_texts_runs(site):
    text = "x" * 300  # three of them share an index key
    where = {"locationname": text, "executornames": [text]}
    longest = spec(executortype=text, conditions=where, label=text, env={text: ""})
    id = site.call(site.user, "addcron", cron=given({"functionspecs": [longest]}))["cronid"]
    site.call(site.user, "runcron", cronid=id)
    assert site.adapter.count_processes() == 1


def test_an_invalid_schedule_is_rejected(site):
    for schedule in (
        {"interval": 0},
        {"interval": -2, "cronexpression": "@daily"},
        {"interval": -1, "cronexpression": "soon"},
        {"interval": -1, "cronexpression": "@daily", "random": True},
        {"interval": 2**62, "random": True},
    ):
        assert status_of(site, site.user, "addcron", cron=given(**schedule)) == 400


def test_a_stranger_cannot_run_a_cron(site):
    id = site.call(site.user, "addcron", cron=given())["cronid"]
    site.add_colony("other")
    assert status_of(site, site.add_user("stranger", "other"), "runcron", cronid=id) == 403
    assert site.adapter.count_processes() == 0
    cron = site.call(site.executor, "runcron", cronid=id)
    started = assign(site)
    assert started["processgraphid"] == cron["prevprocessgraphid"]
    assert started["initiatorname"] == "user"


def test_a_cron_is_scheduled_in_the_servers_zone(adapter):
    with open_site(adapter, zone=timezone(timedelta(hours=5))) as site:
        cron = given(interval=-1, cronexpression="0 0 12 * * *")
        id = site.call(site.user, "addcron", cron=cron)["cronid"]
        reply = site.call(site.user, "runcron", cronid=id)
    assert Cron.from_json(json.dumps(reply)).nextrun.astimezone(UTC).hour == 7


def test_a_generator_passes_its_packed_arguments_to_a_workflow(site):
    added = site.call(site.user, "addgenerator", generator=given())
    id = added["generatorid"]
    assert site.call(site.user, "resolvegenerator", colonyname=COLONY, generatorname="n") == added
    for arg in "abc":
        site.call(site.user, "packgenerator", generatorid=id, arg=arg)
    site.adapter.run_generators()
    assert assign(site)["spec"]["args"] == ["a", "b"]
    assert site.call(site.user, "getgenerator", generatorid=id)["queuesize"] == 1
