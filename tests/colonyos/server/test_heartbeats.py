"""Every signed request of an executor is a heartbeat."""

from datetime import UTC, datetime

import pytest

from support.colonyos.clustered_site import ClusteredSite, start_site
from support.colonyos.sites import COLONY, TYPE, spec
from support.colonyos.waits import error_of, waiting_site
from support.waiting import eventually
from velocity.colonyos import RUNNING, ZERO_TIME, Executor
from velocity.py.colonyos.server import timers

PAST = datetime(2001, 1, 1, tzinfo=UTC)


@pytest.fixture
def site(adapter, monkeypatch):
    monkeypatch.setattr(timers, "HEARTBEAT_PERIOD_MAX", 0.01)
    with waiting_site(adapter) as site:
        backdate(adapter)
        yield site


def backdate(adapter):
    adapter.db["executors"].update_where({}, {"lastheardfromtime": PAST})


def last_heard(adapter, name="executor"):
    return adapter.db["executors"].find_one({"executorname": name})["lastheardfromtime"]


@pytest.mark.parametrize(
    ("type", "fields"),
    [("getprocess", {"processid": "absent"}), ("getcolonies", {}), ("addlog", {"processid": 1})],
)
def test_a_request_that_fails_counts(site, type, fields):
    error_of(site.call, site.executor, type, **fields)
    eventually(lambda: last_heard(site.adapter) > PAST)


def test_a_subscription_that_fails_counts(site):
    error_of(site.socket().subscribe(site.executor, "subscribeprocess", processid="absent").receive)
    eventually(lambda: last_heard(site.adapter) > PAST)


def test_a_subscription_counts_while_it_is_open(site):
    site.subscribe(site.executor, "subscribeprocesses", colonyname=COLONY, executortype=TYPE)
    for _ in range(3):
        backdate(site.adapter)
        eventually(lambda: last_heard(site.adapter) > PAST)


def test_an_executor_that_only_submits_is_heard_but_cannot_become_stale(site):
    def submitter():
        return site.adapter.get_executor_by_name(COLONY, "submitter")

    site.call(site.add_executor("submitter"), "submitfuncspec", spec=spec())
    eventually(lambda: submitter().lastheardfromtime > PAST)
    assert [each.executorname for each in site.adapter.remove_stale_executors(0)] == ["executor"]
    site.adapter.add_executor(Executor("new", TYPE, "submitter", COLONY), replace=True)
    assert submitter().lastheardfromtime == ZERO_TIME


def test_many_requests_share_one_write_which_a_shutdown_does_not_lose(adapter, monkeypatch):
    monkeypatch.setattr(timers, "HEARTBEAT_PERIOD_MAX", 3600)
    with waiting_site(adapter) as site:
        backdate(adapter)
        version = adapter.db["executors"].find_one().version
        for _ in range(20):
            site.call(site.executor, "getexecutors", colonyname=COLONY)
    assert adapter.db["executors"].find_one().version == version + 1
    assert last_heard(adapter) > PAST


@pytest.mark.slow
def test_requests_to_any_server_keep_an_executor_and_its_process(tmp_path):
    variables = {"COLONIES_STALE_EXECUTOR_DURATION": "4", "COLONIES_CLEANUP_INTERVAL": "1"}
    with ClusteredSite(tmp_path, **variables) as site:
        start_site(site)
        executors = {name: site.add_executor(name) for name in (*site.ports, "silent")}
        ids = {}
        for name, executor in executors.items():
            ids[name] = site.call(site.user, "submitfuncspec", spec=spec())["processid"]
            site.call(executor, "assignprocess", colonyname=COLONY, timeout=-1)

        def is_running(name):
            return site.call(site.user, "getprocess", processid=ids[name])["state"] == RUNNING

        def only_the_silent_one_is_removed():
            is_removed = not is_running("silent")
            for name in site.ports:
                site.call_at(name, executors[name], "addlog", processid=ids[name], message="m")
            return is_removed

        eventually(only_the_silent_one_is_removed, every=0.3)
        assert all(map(is_running, site.ports))
