"""Bulk removals in a full database, and while the clock is wrong."""

import itertools

import pytest

from support.colonyos.processes import COLONY, TYPE, add, claim, spec
from support.colonyos.records import STAYS, belongings, fill_colony
from support.colonyos.removals import MANY, interrupt, load_processes
from velocity import Config, MemoryLimitError
from velocity._core import engine
from velocity.colonyos import RUNNING, SUCCESS, Colony, ColonyOSAdapter, Executor, WorkflowSpec
from velocity.py.colonyos.storage import operations
from velocity.py.colonyos.storage.batches import BATCH
from velocity.py.colonyos.storage.store import ago

HOUR = 3600


@pytest.fixture
def site():
    with ColonyOSAdapter(Config(storage_mode="memory-only", max_memory="12MB")) as adapter:
        yield adapter
    engine.clock_shift(0)


def fill_memory(site):
    with pytest.raises(MemoryLimitError):
        while True:
            add(site, "other", args=["x" * 5000])
    with pytest.raises(MemoryLimitError):
        for n in itertools.count():
            site.db["security"].put(f"{n}", {"value": ""})


@pytest.mark.parametrize(
    "remove",
    [
        lambda site, _: site.remove_colony_by_name(COLONY),
        lambda site, _: site.remove_all_process_graphs_by_colony_name(COLONY),
        lambda site, id: site.remove_process_graph_by_id(id),
        lambda site, _: site.apply_retention_policy(0, batch_size=100, unsuccessful=True),
        lambda site, _: site.drop(),
    ],
)
def test_removal_frees_a_full_database(site, remove):
    site.add_colony(Colony(name=COLONY))
    specs = [spec(nodename=f"{n}", env={"key": "value"}) for n in range(MANY)]
    id = site.add_workflow(COLONY, WorkflowSpec(COLONY, specs)).processgraphid
    site.cancel_process_graph(id)
    fill_memory(site)
    remove(site, id)
    assert not site.db["processes"].count({"colonyname": COLONY})


def test_interrupted_removal_continues_in_a_full_database(site, monkeypatch):
    monkeypatch.setattr(operations, "RENEWAL_PERIOD", 0)
    load_processes(site)
    interrupt(site.remove_all_processes_by_colony_name, COLONY)
    fill_memory(site)
    assert site.resume_operations(0) == 1
    assert not site.db["processes"].count({"colonyname": COLONY})


@pytest.mark.parametrize("seconds", [20, HOUR])
def test_colony_leaves_nothing_after_the_clock_was_set_back(site, seconds):
    engine.clock_shift(seconds)
    fill_colony(site, COLONY)
    load_processes(site)
    engine.clock_shift(0)
    site.remove_colony_by_name(COLONY)
    assert {name for name, ids in belongings(site, COLONY).items() if ids} == STAYS


def test_work_from_the_future_is_requeued_and_removed(site):
    site.add_executor(Executor("e", TYPE, "e", COLONY))
    engine.clock_shift(HOUR)
    load_processes(site, state=RUNNING, assignedexecutorid="e", starttime=ago(seconds=-HOUR))
    load_processes(site, BATCH)
    engine.clock_shift(0)
    site.remove_executor_by_name(COLONY, "e")
    site.remove_all_waiting_processes_by_colony_name(COLONY)
    assert not site.count_processes()


def test_later_submission_stays_although_the_clock_is_set_back(site):
    engine.clock_shift(HOUR)
    load_processes(site)
    interrupt(site.remove_all_waiting_processes_by_colony_name, COLONY)
    engine.clock_shift(0)
    later = add(site).processid
    site.resume_operations(0)
    assert list(site.db["processes"]) == [later]


def test_end_times_of_a_server_whose_clock_is_ahead_do_not_matter(site):
    load_processes(site, state=SUCCESS, endtime=ago(seconds=-30))
    site.remove_all_successful_processes_by_colony_name(COLONY)
    assert not site.count_processes()


def test_process_that_is_requeued_while_the_queue_is_cleared_stays(site):
    site.add_executor(Executor("e", TYPE, "e", COLONY))
    load_processes(site)
    running = claim(site).processid
    interrupt(site.remove_all_waiting_processes_by_colony_name, COLONY)
    site.remove_executor_by_name(COLONY, "e")
    site.resume_operations(0)
    assert list(site.db["processes"]) == [running]
