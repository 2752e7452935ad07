"""Removals that take several batches: what is assigned meanwhile, and what an interruption leaves."""

import json
import random
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from support.colonyos.processes import COLONY, TYPE, add, spec
from support.colonyos.records import STAYS, belongings, fill_colony, put_record
from support.colonyos.removals import MANY, before_batch, interrupt, load_processes, put_records
from velocity import Config, DuplicateKeyError, VelocityDB
from velocity.colonyos import RUNNING, SUCCESS, Colony, ColonyOSAdapter, Executor, WorkflowSpec
from velocity.py.colonyos.storage.batches import BATCH, BATCH_BYTES, pages
from velocity.py.colonyos.storage.deletion import Target
from velocity.py.colonyos.storage.removals import PARTS, Sweep
from velocity.py.colonyos.storage.store import ago


@pytest.fixture
def assign(adapter):
    """A function that returns the id of the next process, or None."""
    adapter.add_executor(Executor("e", TYPE, "e", COLONY))
    return lambda: getattr(adapter.assign_process(COLONY, "e"), "processid", None)


def add_workflow(adapter, size):
    specs = [spec(nodename=f"{n}", env={"key": "value"}) for n in range(size)]
    return adapter.add_workflow(COLONY, WorkflowSpec(COLONY, specs))


def resume(adapter):
    """Finish what was interrupted, and return the ids of the remaining processes."""
    assert adapter.resume_operations(0)
    assert not adapter.resume_operations(0) and "paused" not in adapter.db["security"]
    ids = set(adapter.db["processes"])
    assert {each["targetid"] for each in adapter.db["attributes"].values()} <= ids
    return ids


def run_program(*arguments):
    command = [sys.executable, "-m", "support.colonyos.removals", *map(str, arguments)]
    return subprocess.run(
        command, cwd=Path(__file__).parents[1], stdout=subprocess.PIPE, timeout=300
    )


def test_only_unaffected_processes_are_assigned_while_the_queue_is_cleared(adapter, assign):
    load_processes(adapter)
    [member] = add_workflow(adapter, 1).rootprocessids
    foreign = add(adapter, "other").processid
    adapter.add_executor(Executor("o", TYPE, "o", "other"))
    interrupt(adapter.remove_all_waiting_processes_by_colony_name, COLONY)
    adapter.pause_assignments(COLONY)
    adapter.resume_assignments(COLONY)
    later = add(adapter).processid
    assert [assign(), assign(), assign()] == [member, later, None]
    assert adapter.assign_process("other", "o").processid == foreign
    waiting = add(adapter).processid
    assert not adapter.resume_operations(3600)
    assert resume(adapter) == {member, foreign, later, waiting}


def test_later_processes_keep_their_priorities_around_the_held_ones(adapter, assign):
    load_processes(adapter, prioritytime=10**18)
    interrupt(adapter.remove_all_waiting_processes_by_colony_name, COLONY)
    assert assign() is None
    ids = [add(adapter, priority=each).processid for each in (-1, 0, 40_000)]
    assert list(iter(assign, None)) == ids[::-1]


def test_polls_finish_an_operation_that_nothing_else_resumes(adapter):
    put_records(adapter, "functions", colonyname=COLONY)
    interrupt(adapter.remove_executors_by_colony_name, COLONY)
    adapter.db["security"].update_where({"value": "remove executors"}, {"renewed": ago(days=1)})
    adapter.add_executor(Executor("new", TYPE, "new", COLONY))
    add(adapter)
    with ColonyOSAdapter(adapter.db) as restarted:
        assert restarted.assign_process(COLONY, "new") is None
        assert restarted.assign_process(COLONY, "new")


def test_result_of_a_process_that_ends_during_the_removal_stays(adapter, assign):
    load_processes(adapter, state=SUCCESS)
    id = add(adapter).processid
    interrupt(adapter.remove_all_successful_processes_by_colony_name, COLONY)
    adapter.close_successful(assign())
    assert resume(adapter) == {id}


def test_process_that_is_claimed_after_its_page_was_read_stays(adapter):
    load_processes(adapter)
    taken = []
    with before_batch(
        2, lambda: taken.append(adapter.select_and_assign(COLONY, "e", "e", TYPE, ""))
    ):
        adapter.remove_all_waiting_processes_by_colony_name(COLONY)
    [left] = adapter.get_processes()
    assert (left.processid, left.spec.env) == (taken[0].processid, {"key": "value"})


@pytest.mark.parametrize("rival", ["removes", "changes"])
def test_outdated_page_takes_few_transactions(adapter, rival):
    load_processes(adapter)
    target, steps = Target("processes", {"colonyname": COLONY}), []

    def check(step):
        if not steps and rival == "removes":
            adapter.remove_all_processes_by_colony_name(COLONY)
        elif not steps:
            adapter.db["processes"].update_where(target.filter, {"retries": 1})
        steps.append(step)

    Sweep(adapter, check).remove(target)
    assert len(adapter.db["processes"]) == len(adapter.db["attributes"]) == 0
    assert len(steps) <= MANY // BATCH + 1 + PARTS


def test_large_workflow_disappears_at_once(adapter, assign):
    large, small = add_workflow(adapter, MANY), add_workflow(adapter, 1)
    interrupt(adapter.remove_process_graph_by_id, large.processgraphid)
    assert adapter.get_process_graph_by_id(large.processgraphid) is None
    assert [assign(), assign()] == [*small.rootprocessids, None]
    assert resume(adapter) == set(small.rootprocessids)


@pytest.mark.parametrize("batch", [1, 5])
def test_running_workflow_continues_while_the_waiting_ones_are_removed(adapter, assign, batch):
    running = add_workflow(adapter, 2)
    first = assign()
    for size in (MANY, 3, 3):
        add_workflow(adapter, size)
    single = add(adapter).processid
    interrupt(adapter.remove_all_waiting_process_graphs_by_colony_name, COLONY, batch=batch)
    kept = {*running.rootprocessids, single, *add_workflow(adapter, 1).rootprocessids}
    assert {first, *iter(assign, None)} == kept
    assert resume(adapter) == kept and adapter.count_process_graphs() == 2


def test_stalled_removal_spares_a_new_colony_with_the_same_name(adapter, assign):
    fill_colony(adapter, COLONY)
    load_processes(adapter)
    new = {}

    def overtake():
        assert assign() is None
        with pytest.raises(DuplicateKeyError):
            adapter.add_colony(Colony(name=COLONY))
        adapter.remove_colony_by_name(COLONY)
        assert {name for name, ids in belongings(adapter, COLONY).items() if ids} == STAYS
        fill_colony(adapter, COLONY)
        new.update(belongings(adapter, COLONY))

    with before_batch(1, overtake):
        adapter.remove_colony_by_name(COLONY)
    assert belongings(adapter, COLONY) == new and not adapter.resume_operations(0)


@pytest.mark.parametrize(
    ("name", "field", "method"),
    [
        ("logs", "colonyname", "remove_logs_by_colony_name"),
        ("logs", "processid", "remove_logs_by_process_id"),
        ("files", "colonyname", "remove_files_by_colony_name"),
        ("functions", "colonyname", "remove_executors_by_colony_name"),
        ("generatorargs", "generatorid", "remove_generator_by_id"),
        ("attributes", "targetid", "remove_process_by_id"),
        ("blueprinthistory", "blueprintid", "remove_blueprint_history"),
    ],
)
def test_resumed_removal_spares_later_records(adapter, name, field, method):
    put_record(adapter, "generators", "x")
    put_record(adapter, "processes", "x")
    put_records(adapter, name, **{field: "x"})
    put_record(adapter, name, "other", **{field: "y"})
    interrupt(getattr(adapter, method), "x")
    put_record(adapter, name, "later", **{field: "x"})
    assert adapter.resume_operations(0) == 1
    assert set(adapter.db[name]) == {"other", "later"}


def test_attributes_in_a_state_are_removed_in_batches(adapter):
    load_processes(adapter, 5, state=RUNNING)
    put_records(adapter, "attributes", targetcolonyname=COLONY, state=SUCCESS)
    interrupt(adapter.remove_all_attributes_by_colony_name_with_state, COLONY, SUCCESS)
    assert len(resume(adapter)) == len(adapter.db["attributes"]) == 5


def test_interrupted_drop_is_finished(adapter, assign):
    fill_colony(adapter, COLONY)
    load_processes(adapter)
    interrupt(adapter.drop, batch=1)
    assert assign() is None
    assert not resume(adapter) and not any(belongings(adapter, COLONY).values())


def test_replaced_executor_keeps_only_what_it_claims_afterwards(adapter, assign):
    load_processes(adapter, 2 * BATCH + 1, state=RUNNING, isassigned=True, assignedexecutorid="e")
    interrupt(lambda: adapter.add_executor(Executor("e", TYPE, "e", COLONY), replace=True), batch=1)
    assert adapter.count_waiting_processes() == BATCH
    own = assign()
    resume(adapter)
    assert [each.id for each in adapter.db["processes"].find({"state": RUNNING})] == [own]


def test_large_processes_move_to_a_new_executor_id_a_few_at_a_time(adapter, assign):
    load_processes(
        adapter, 7, state=RUNNING, assignedexecutorid="e", input=["x" * (BATCH_BYTES // 2)]
    )
    interrupt(lambda: adapter.change_executor_id(COLONY, "e", "new", unique_id=True))
    assert adapter.db["processes"].count({"assignedexecutorid": "new"}) == 4
    resume(adapter)
    assert adapter.db["processes"].count({"assignedexecutorid": "new"}) == 7


@pytest.mark.parametrize("seed", range(5))
def test_pages_yield_each_match_once_even_if_keys_repeat(adapter, seed):
    rng, logs, keys = random.Random(seed), adapter.db["logs"], ["timestamp", "sequence"]
    for n in range(60):
        numbers = {name: rng.randrange(4) for name in keys}
        put_record(adapter, "logs", f"{n}", processid=rng.choice("ppq"), **numbers)
    wanted = {"processid": "p", "timestamp": {"$lte": 2}}
    found = [each.id for page in pages(logs, wanted, keys, size=seed + 1) for each in page]
    assert sorted(found) == sorted(each.id for each in logs.find(wanted))


@pytest.mark.slow
def test_opening_a_directory_finishes_the_removal_of_a_killed_program(tmp_path):
    with ColonyOSAdapter(Config(tmp_path)) as adapter:
        adapter.add_colony(Colony(name=COLONY))
        load_processes(adapter)
    assert run_program("killed", tmp_path).returncode == -signal.SIGKILL
    with VelocityDB(Config(tmp_path)) as db:
        assert 0 < len(db["processes"]) == len(db["attributes"]) < MANY
    with ColonyOSAdapter(Config(tmp_path)) as adapter:
        assert not any(belongings(adapter, COLONY).values())


@pytest.mark.slow
def test_removals_are_linear_and_idle_sweeps_and_polls_are_constant():
    small, large = (json.loads(run_program("examined", n * MANY).stdout) for n in (1, 5))
    for name in ("idle", "repeated sweep", "repeated poll"):
        assert large.pop(name) < 100, name
    assert not {name: (small[name], large[name]) for name in large if large[name] > 6 * small[name]}
