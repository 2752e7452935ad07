"""A change of a role applies to the next request, wherever it was made."""

from unittest.mock import patch

import pytest

from bench.colonyos.client import ErrorReply, Identity
from support.colonyos.clustered_site import ClusteredSite, start_site
from support.colonyos.sites import COLONY, TYPE, status_of
from support.colonyos.waits import error_of, waiting_site
from velocity.colonyos import ColonyOSAdapter, Executor
from velocity.py.colonyos.server import roles

NEW_ID = "f" * 64
REVOCATIONS = {
    "executor-rejected": lambda a, id: a.reject_executor(a.get_executor_by_id(id)),
    "executor-removed": lambda a, _: a.remove_executor_by_name(COLONY, "executor"),
    "executor-id": lambda a, id: a.change_executor_id(COLONY, id, NEW_ID),
    "executor-stale": lambda a, id: (
        a.write_heartbeats([(COLONY, id)]),
        a.remove_stale_executors(0),
    ),
    "user-removed": lambda a, _: a.remove_user_by_name(COLONY, "user"),
    "user-id": lambda a, id: a.change_user_id(COLONY, id, NEW_ID),
    "user-moved": lambda a, id: a.db["users"].update_where({"userid": id}, {"colonyname": "x"}),
}


@pytest.fixture
def site(adapter):
    with waiting_site(adapter) as site:
        yield site


def status(site, caller):
    return status_of(site, caller, "getcolonystats", colonyname=COLONY)


@pytest.mark.parametrize("how", REVOCATIONS)
def test_a_revocation_beside_the_server_applies_to_requests_polls_and_subscriptions(site, how):
    caller, other = getattr(site, how.split("-")[0]), site.add_user("other")
    waiting = [site.subscribe(caller, "subscribeprocesses", colonyname=COLONY, executortype=TYPE)]
    if caller is site.executor:
        waiting.append(site.poll(caller))
    assert status(site, caller) == 200
    REVOCATIONS[how](ColonyOSAdapter(site.adapter.db), caller.id)
    assert status(site, caller) == 403
    site.user = other
    site.submit()
    assert {error_of(each.receive).status for each in waiting} == {403}


def test_members_do_not_return_with_a_colony_of_the_same_name(site):
    assert {status(site, each) for each in (site.user, site.executor)} == {200}
    site.adapter.remove_colony_by_name(COLONY)
    site.add_colony(COLONY)
    site.add_user("user")
    site.add_executor("executor")
    assert {status(site, each) for each in (site.user, site.executor)} == {403}


def test_a_user_that_becomes_an_executor_can_poll_at_once(site):
    id = site.submit()
    fields = {"executorname": "both", "colonyname": COLONY, "executortype": TYPE}
    site.adapter.add_executor(executor := Executor(executorid=site.user.id, **fields))
    assert error_of(site.assign, site.user).status == 403
    site.adapter.approve_executor(executor)
    assert site.assign(site.user)["processid"] == id


def test_heartbeats_and_strangers_do_not_empty_the_cache(site, monkeypatch):
    monkeypatch.setattr(roles, "CALLERS_MAX", 3)
    assert status(site, site.executor) == 200
    site.adapter.write_heartbeats([(COLONY, site.executor.id)])
    assert {status(site, Identity()) for _ in range(5)} == {403}
    with patch.object(roles, "find_member", wraps=roles.find_member) as search:
        assert status(site, site.executor) == 200
    assert not search.called
    assert {status(site, site.add_user(f"u{n}")) for n in range(5)} == {200}
    assert len(site.context.roles._members) <= 3


@pytest.mark.slow
def test_a_revocation_on_one_node_applies_to_the_next_request_on_every_node(tmp_path):
    with ClusteredSite(tmp_path) as site:
        start_site(site)
        executor, names = site.add_executor("e"), {"colonyname": COLONY, "executorname": "e"}
        for revoker in site.addresses:
            site.ensure_at(revoker, site.owner, "approveexecutor", **names)
            for node in site.addresses:
                site.ensure_at(node, executor, "getcolonystats", colonyname=COLONY)
            site.ensure_at(revoker, site.owner, "rejectexecutor", **names)
            for node in site.addresses:
                with pytest.raises(ErrorReply, match="Access denied"):
                    site.ensure_at(node, executor, "getcolonystats", colonyname=COLONY)
