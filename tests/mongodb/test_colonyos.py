"""The ColonyOS adapter on MongoDB, with several client processes. See also tests/colonyos."""

from contextlib import contextmanager

import pymongo
import pytest

import velocity
from support.colonyos.client import COMMANDS, CRASHED, clients, output_of
from support.colonyos.makers import an_executor
from support.colonyos.processes import COLONY, SIZES, TYPE, add, claim, spec
from support.colonyos.records import STAYS, belongings, empty, fill_colony, record
from support.mongodb import TIMEOUT, new_database
from velocity.py.colonyos import RUNNING, ColonyOSAdapter, WorkflowSpec
from velocity.py.colonyos.processes.candidates import QUEUE_ORDER, candidates
from velocity.py.colonyos.storage.batches import BATCH
from velocity.py.colonyos.storage.collections import LAYOUTS
from velocity.py.mongodb.definitions import catalog


@pytest.fixture(scope="module")
def url():
    """A database that two processes have set up at the same time."""
    with new_database() as url:
        with clients(url, "set_up", "set_up") as programs:
            for program in programs:
                output_of(program)
        yield url


@pytest.fixture
def adapter(db):
    with ColonyOSAdapter(db) as adapter:
        empty(adapter)
        yield adapter


@contextmanager
def recorded():
    """Yield a list that receives the commands which this process sends."""
    commands = []
    COMMANDS.on_start = commands.append
    try:
        with pytest.MonkeyPatch.context() as patch:  # without the periodic read of the catalog
            patch.setattr(catalog, "CACHE_MAX", 24 * 3600.0)
            patch.setattr(catalog, "NAME_LEASE", 24 * 3600.0)
            yield commands
    finally:
        COMMANDS.on_start = None


def names(commands):
    return [next(iter(command)) for command in commands]


def is_flush(command):
    """Whether it begins the transaction that makes shards of one member flush their journals."""
    return "startTransaction" in command and command["filter"] == {"_id": {"$lt": ""}}


def fill_large_colony(adapter):
    fill_colony(adapter, COLONY)
    fill_colony(adapter, "other")
    ids = [f"p{number}" for number in range(4 * BATCH)]
    adapter.db["processes"].put_many((id, record("processes", colonyname=COLONY)) for id in ids)
    adapter.db["attributes"].put_many(
        (id, record("attributes", targetid=id, targetcolonyname=colony))
        for id, colony in zip(ids, [COLONY] * 15 * (BATCH // 4) + ["foreign"] * (BATCH // 4))
    )


def test_concurrent_setup_creates_each_collection_and_index_once(db):
    assert db.list_collections() == sorted(LAYOUTS)
    for name, layout in LAYOUTS.items():
        assert [each.name for each in db[name].indexes] == [each.name for each in layout.indexes]


def test_only_logs_attributes_and_files_are_sharded(url):
    with pymongo.MongoClient(url, timeoutMS=1000 * TIMEOUT) as client:
        own = {"_id": {"$regex": f"^{client.get_default_database().name}[.]"}}
        sharded = client.config.collections.find({**own, "key._id": "hashed"})
        spread = sorted(each["_id"].split(".")[2] for each in sharded)
    assert spread == ["attributes", "files", "logs"]


def test_opening_again_only_reads_the_catalog(url):
    with velocity.connect(url, timeout=TIMEOUT) as db, recorded() as commands:
        ColonyOSAdapter(db)
    assert {command.get("find") for command in commands} == {"velocity.catalog"}
    assert len(commands) <= 10 * len(LAYOUTS)


def test_claims_count_nothing_and_read_by_index(adapter):
    adapter.add_executor(an_executor("e", COLONY, executortype=TYPE))
    for _ in range(30):
        add(adapter, env={"k": "v"})
    plan = adapter.db["processes"].explain(
        candidates(COLONY, TYPE, (None, "e"), "", *SIZES), sort=QUEUE_ORDER, limit=1
    )
    assert (plan["index"], plan["order"]) == (["queue"], "index"), plan
    assert plan["documents_examined"] <= 2, plan
    with recorded() as commands:
        selected = claim(adapter)
    assert names(commands) == ["findAndModify", "find", "commitTransaction", "find"]
    assert is_flush(commands[1])
    adapter.add_workflow(COLONY, WorkflowSpec(COLONY, [spec(nodename="n", priority=1)]))
    with recorded() as commands:
        in_graph, plain = (adapter.assign_process(COLONY, "e") for _ in range(2))
    assert in_graph.processgraphid and selected.spec.env == plain.spec.env == {"k": "v"}
    assert not {"count", "aggregate", "distinct"} & set(names(commands))
    for command in commands:
        if "find" in command and not is_flush(command):  # `_v` has only the condition on expiry
            assert [name for name in command["filter"] if not name.startswith("_v")], command


def test_client_processes_get_each_process_once(adapter, url):
    for name in "abc":
        adapter.add_executor(an_executor(name, COLONY, executortype=TYPE))
    ids = []
    for number in range(6):
        ids += [add(adapter, env={"k": "v"}).processid for _ in range(8)]
        nodes = [spec(nodename=f"{number}{name}") for name in "xy"]
        ids += adapter.add_workflow(COLONY, WorkflowSpec(COLONY, nodes)).processids
    with clients(url, "assign select a", "assign assign b", "assign assign c") as programs:
        for program in programs:
            assert program.stdout.readline() == "opened\n"
        for program in programs:
            print(file=program.stdin, flush=True)
        taken = {name: output_of(program) for name, program in zip("abc", programs)}
    reported = sum(taken.values(), [])
    twice = [(name, id) for name in taken for id in taken[name] if reported.count(id) > 1]
    assert not twice, [(name, adapter.db["processes"][id].to_dict()) for name, id in twice]
    assert set(reported) == set(ids)
    executor_ids = {
        each.executorname: each.executorid for each in adapter.get_executors_by_colony_name(COLONY)
    }
    holders = {each.processid: each.assignedexecutorid for each in adapter.get_processes()}
    assert holders == {
        id: (executor_ids | {"a": "a"})[name] for name in taken for id in taken[name]
    }
    assert {each.state for each in adapter.get_attributes_by_colony_name(COLONY)} == {RUNNING}


def test_removal_finishes_in_small_batches_despite_busy_writers(adapter, url):
    fill_large_colony(adapter)
    before, other = belongings(adapter, COLONY), belongings(adapter, "other")
    with clients(url, "write change", "write change", "write add") as programs:
        for program in programs:
            assert program.stdout.readline() == "busy\n"
        with recorded() as commands:
            adapter.remove_colony_by_name(COLONY)
        for program in programs:
            output_of(program)
    after = belongings(adapter, COLONY)
    assert {name for name in before if before[name] & after[name]} == STAYS
    assert adapter.db["attributes"].count({"targetcolonyname": "foreign"}) == 0
    assert belongings(adapter, "other") == other
    assert 1 < max(len(command.get("deletes", ())) for command in commands) <= BATCH


def test_removal_can_be_repeated_after_a_crash(adapter, url):
    fill_large_colony(adapter)
    adapter.pause_assignments(COLONY)
    with clients(url, "crash_in_removal") as [program]:
        output_of(program, CRASHED)
    left = belongings(adapter, COLONY)
    assert left["colonies"] and 0 < len(left["processes"]) < 4 * BATCH and not left["executors"]
    adapter.remove_colony_by_name(COLONY)
    assert {name for name, ids in belongings(adapter, COLONY).items() if ids} == STAYS
    assert adapter.db["attributes"].count({"targetcolonyname": "foreign"}) == 0
    assert not adapter.are_assignments_paused(COLONY)
    with pytest.raises(velocity.NotFoundError):
        adapter.remove_colony_by_name(COLONY)
