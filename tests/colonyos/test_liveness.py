"""Deferred heartbeats, and the removal of stale executors."""

from datetime import timedelta

import pytest

from support.colonyos.one_step import changes_of_one_step
from support.colonyos.processes import COLONY, TYPE, add, stored
from support.threads import run_threads
from velocity import QueryError, SchemaError
from velocity.py.colonyos import (
    RUNNING,
    UNREGISTERED,
    WAITING,
    ZERO_TIME,
    ColonyOSAdapter,
    Executor,
)
from velocity.py.colonyos.storage.store import now

HOUR = 3600


def register(adapter, name, hours_ago=None, colony=COLONY):
    heard = ZERO_TIME if hours_ago is None else now() - timedelta(hours=hours_ago)
    adapter.add_executor(Executor(name, TYPE, name, colony, lastheardfromtime=heard))


def names(executors):
    return [each.executorname for each in executors]


def heard_of(adapter):
    return {
        (each["colonyname"], each["executorid"])
        for each in adapter.db["executors"].scan()
        if each["lastheardfromtime"] != ZERO_TIME
    }


def test_only_stale_executors_are_removed(adapter):
    for name, hours in (("never", None), ("stale", 3), ("recent", 1)):
        register(adapter, name, hours)
    process = add(adapter)
    adapter.assign("stale", process)
    (removed,) = adapter.remove_stale_executors(2 * HOUR)
    assert removed == adapter.get_executor_by_name(COLONY, "stale")
    assert (removed.state, stored(adapter, process).state) == (UNREGISTERED, WAITING)
    assert adapter.remove_stale_executors(2 * HOUR) == adapter.remove_stale_executors(10**20) == []
    assert names(adapter.remove_stale_executors(2 * HOUR, now() + timedelta(hours=2))) == ["recent"]
    assert names(adapter.get_executors()) == ["never"]


def test_busy_executor_is_kept_while_its_process_can_time_out(adapter):
    processes = {"limited": add(adapter, maxexectime=HOUR), "unlimited": add(adapter)}
    for name, process in processes.items():
        register(adapter, name, 3)
        adapter.assign(name, process)
    assert names(adapter.remove_stale_executors(HOUR, keep_busy=True)) == ["unlimited"]
    assert [stored(adapter, each).state for each in processes.values()] == [RUNNING, WAITING]
    assert names(adapter.remove_stale_executors(HOUR)) == ["limited"]


def test_concurrent_callers_remove_each_executor_once(adapter, scaled):
    every = [str(number) for number in range(scaled(30))]
    for name in every:
        register(adapter, name, 3)
    removed = run_threads(lambda _: names(adapter.remove_stale_executors(HOUR)), 3)
    assert sorted(sum(removed, [])) == sorted(every)


def test_deferred_heartbeats_are_written_together(adapter):
    deferring = ColonyOSAdapter(adapter.db, defer_heartbeats=True)
    for colony in (COLONY, "other"):
        for name in ("polled", "waiting", "silent"):
            register(adapter, name, colony=colony)
    before = now()
    deferring.assign_process(COLONY, "polled")
    assert heard_of(adapter) == set()
    assert deferring.get_executor_by_name(COLONY, "polled").lastheardfromtime >= before
    changes_of_one_step(
        adapter, lambda: deferring.write_heartbeats([("other", "waiting"), (COLONY, "absent")])
    )
    assert heard_of(adapter) == {(COLONY, "polled"), ("other", "waiting")}
    versions = [each.version for each in adapter.db["executors"].scan()]
    deferring.write_heartbeats()
    assert [each.version for each in adapter.db["executors"].scan()] == versions


def test_unwritten_heartbeat_keeps_an_executor(adapter):
    deferring = ColonyOSAdapter(adapter.db, defer_heartbeats=True)
    register(adapter, "e", 3)
    deferring.assign_process(COLONY, "e")
    assert deferring.remove_stale_executors(HOUR) == []
    deferring.write_heartbeats()
    assert adapter.remove_stale_executors(HOUR) == []


@pytest.mark.parametrize("seconds", [-1, None, "1", float("nan"), True])
def test_invalid_age_is_rejected(adapter, seconds):
    with pytest.raises((QueryError, SchemaError), match="seconds"):
        adapter.remove_stale_executors(seconds)
