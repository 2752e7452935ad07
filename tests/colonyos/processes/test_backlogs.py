"""Queues that begin with many processes that an executor cannot run."""

import random
import subprocess
import sys
from operator import le
from pathlib import Path

import pytest

from support.cluster.clusters import Cluster
from support.colonyos.processes import COLONY, TYPE, add, claim, spec
from support.threads import run_threads
from support.waiting import eventually
from velocity import Config
from velocity._core.engine import WouldBlock, without_sync_wait
from velocity.colonyos import ColonyOSAdapter, Executor, WorkflowSpec
from velocity.py.colonyos.processes import backlog, demands, search
from velocity.py.colonyos.storage.collections import CLAIMABLE
from velocity.py.colonyos.storage.holds import Hold, add_hold
from velocity.py.colonyos.storage.store import now

EXECUTORS = {"a": "", "b": "Home"}  # with their locations
LARGE = {"cpu": "9000m"}


@pytest.fixture(autouse=True)
def small_limits(monkeypatch):
    for module, limits in {
        demands: {"RUN_MAX": 16, "RECENT_MAX": 3},
        backlog: {"PAGE": 8, "LENGTH_MIN": 2},
        search: {"PASSED_MAX": 4},
    }.items():
        for name, value in limits.items():
            monkeypatch.setattr(module, name, value)


@pytest.fixture
def blocked():
    with ColonyOSAdapter(Config(storage_mode="memory-only")) as adapter:
        for _ in range(20):
            add(adapter, conditions=LARGE)
        assert claim(adapter, cpu=1) is None
        assert adapter._data.backlogs
        yield adapter


def random_fields(rng):
    conditions = {
        "cpu": f"{rng.randrange(20)}m",
        "mem": f"{rng.randrange(20)}Ki",
        "storage": f"{rng.randrange(20)}Ki",
        "executornames": rng.choice([[], [], ["a"], ["b", "c"]]),
        "locationname": rng.choice(["", "", "HOME", "away"]),
    }
    return {"priority": rng.randrange(3), "conditions": conditions}


def first_by_scan(adapter, name, sizes):
    fitting = [
        (each["prioritytime"], each["sequence"], each.id)
        for each in adapter.db["processes"].find(CLAIMABLE)
        if name in (each["executornames"] or [name])
        and each["locationname"] in ("", EXECUTORS[name].lower())
        and all(map(le, (each["cpu"], each["mem"], each["storage"]), sizes))
    ]
    return min(fitting)[2] if fitting else None


def compare_with_a_scan(adapters, seed, steps):
    rng, running, submitted = random.Random(seed), [], []
    for name, location in EXECUTORS.items():
        adapters[0].add_executor(Executor(name, TYPE, name, COLONY, locationname=location))
    for _ in range(steps):
        adapter, action = rng.choice(adapters), rng.random()
        if action < 0.35:
            submitted.append(add(adapter, **random_fields(rng)).processid)
        elif action < 0.4:
            specs = [spec(nodename=str(n), **random_fields(rng)) for n in range(10)]
            specs[1].conditions.dependencies = ["0"]
            adapter.add_workflow(COLONY, WorkflowSpec(COLONY, specs))
        elif action < 0.45 and submitted:
            adapter.remove_process_by_id(submitted.pop(rng.randrange(len(submitted))))
        elif action < 0.55 and running:
            if process := adapter.get_process_by_id(running.pop()):
                adapter.unassign(process)
        else:
            name = rng.choice(list(EXECUTORS))
            sizes = rng.randrange(20), rng.randrange(20) << 10, rng.randrange(20) << 10
            expected = first_by_scan(adapters[0], name, sizes)
            process = adapter.assign_process(COLONY, name, *sizes)
            assert (process and process.processid) == expected
            running += [expected] if expected else []


@pytest.mark.parametrize("seed", range(4))
def test_assignments_equal_those_of_a_scan(adapter, scaled, seed):
    compare_with_a_scan([adapter, ColonyOSAdapter(adapter.db)], seed, scaled(500))


@pytest.mark.slow
def test_each_node_sees_the_writes_of_the_others(tmp_path):
    with Cluster(tmp_path) as cluster:
        adapters = [ColonyOSAdapter(each) for each in cluster.nodes.values()]
        compare_with_a_scan(adapters, 0, 300)
        assert all(each._data.backlogs for each in adapters)


def test_concurrent_claims_miss_nothing(blocked):
    def work(_):
        return [(add(blocked).processid, claim(blocked, cpu=1).processid) for _ in range(200)]

    added, claimed = zip(*sum(run_threads(work, 6), []))
    assert sorted(added) == sorted(claimed)


@pytest.mark.parametrize(("writes", "size"), [(500, 1), (20, 1 << 20)], ids=["long", "lost"])
def test_a_backlog_that_is_far_behind_is_replaced(blocked, writes, size):
    old, process = dict(blocked._data.backlogs), add(blocked)
    for number in range(writes):
        blocked.set_output(process.processid, [number, "x" * size])
    assert claim(blocked, cpu=1).processid == process.processid
    assert claim(blocked, cpu=1) is None
    assert blocked._data.backlogs not in ({}, old)


@pytest.mark.parametrize("collection", ["processes", "processgraphs"])
@pytest.mark.parametrize("held", [3, 300])
def test_a_search_passes_held_processes(blocked, collection, held):
    def submit(count):
        specs = [spec(nodename=str(n)) for n in range(count)]
        return blocked.add_workflow(COLONY, WorkflowSpec(COLONY, specs)).processids

    blocked.add_executor(Executor("a", TYPE, "a", COLONY))
    submit(held)
    hold = Hold(COLONY, until=now(), collection=collection)
    blocked._atomically(lambda step: add_hold(step, "id", hold))
    for id in [*submit(2), add(blocked).processid]:
        assert blocked.assign_process(COLONY, "a", 1).processid == id
    assert blocked.assign_process(COLONY, "a", 1) is None


@pytest.mark.parametrize(("lag_max", "added"), [(0, 0), (3600, 10)], ids=["lag", "merge"])
def test_long_updates_leave_the_event_loop(blocked, monkeypatch, lag_max, added):
    monkeypatch.setattr(backlog, "QUICK_LAG_MAX", lag_max)
    for _ in range(added):
        add(blocked, conditions=LARGE)
    with pytest.raises(WouldBlock):
        without_sync_wait(lambda: claim(blocked, cpu=1), True)
    assert add(blocked).processid == claim(blocked, cpu=1).processid


@pytest.mark.slow
def test_a_follower_frees_its_backlogs(tmp_path, monkeypatch):
    pytest.importorskip("httptools")  # installed with the other packages of the server
    from support.colonyos.sites import open_site

    monkeypatch.setattr(search, "UNUSED_MAX", 0)
    with Cluster(tmp_path) as cluster:
        adapters = {name: ColonyOSAdapter(db) for name, db in cluster.nodes.items()}
        adapter = next(it for name, it in adapters.items() if it.db.cluster.leader() != name)
        for _ in range(5):
            add(adapter, conditions=LARGE)
        assert claim(adapter, cpu=1) is None
        assert adapter._data.backlogs
        with open_site(adapter, cleanup_period=0.05):
            eventually(lambda: not adapter._data.backlogs)


def test_an_unused_backlog_is_freed(blocked, monkeypatch):
    blocked.time_out_processes()
    assert blocked._data.backlogs
    monkeypatch.setattr(search, "UNUSED_MAX", 0)
    blocked.time_out_processes()
    assert not blocked._data.backlogs


@pytest.mark.slow
@pytest.mark.parametrize(("where", "length"), [("directory", 50_000), ("cluster", 5000)])
def test_polls_do_not_reread_the_queue(tmp_path, where, length):
    command = [sys.executable, "-m", "support.colonyos.blocked_queue", where, str(length), tmp_path]
    printed = subprocess.check_output(command, cwd=Path(__file__).parents[2], timeout=300)
    assert 0 < int(printed) <= 50
