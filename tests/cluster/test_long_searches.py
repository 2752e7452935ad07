"""A call whose search is long has the usual result, although no other node repeats that search."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.threads import repeating
from support.waiting import DEADLINE
from velocity.py.cluster import replicated
from velocity.py.cluster.state.collections import ReplicaCollection
from velocity.py.cluster.writes import long_searches

COUNT = 30
READY, TAKE, VISIT = {"taken": False}, {"$set": {"taken": True}}, {"$inc": {"visits": 1}}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("nodes"), timeout=DEADLINE) as cluster:
        yield cluster


@pytest.fixture
def nodes(cluster, monkeypatch):
    """The nodes, with a collection in which every search counts as long."""
    monkeypatch.setattr(long_searches, "DOCUMENTS_MAX", 1)
    monkeypatch.setattr(long_searches, "SECONDS_MAX", -1)
    first = cluster.nodes["n1"]
    tasks = first.create_collection("tasks", consistency="strong")
    tasks.put_many((f"t{n}", {"n": n, **READY}) for n in range(COUNT))
    cluster.agree()
    yield list(cluster.nodes.values())
    assert {each.status for each in first.cluster.check()} == {"ok"}
    first.drop_collection("tasks")


def store_count(tx):
    tx.put("tasks", "total", {"count": tx.count("tasks", READY)})


def test_no_node_searches_while_it_applies_the_call(nodes, monkeypatch):
    monkeypatch.delattr(ReplicaCollection, "any_matches")
    tasks = nodes[1]["tasks"]
    assert tasks.find_one_and_update(READY, TAKE, sort="-n")["n"] == COUNT - 1
    assert tasks.find_one_and_delete(READY, sort="n")["n"] == 0
    assert tasks.update_where({"n": 5}, TAKE) == 1
    assert tasks.find_one_and_update({"n": -1}, TAKE, upsert=True)["n"] == -1
    nodes[1].run_transaction(store_count)
    assert nodes[2]["tasks"]["total"]["count"] == COUNT - 3


@pytest.mark.slow
def test_concurrent_claims_take_each_document_once_and_in_order(nodes):
    def take_all(db):
        taken = iter(lambda: db["tasks"].find_one_and_update(READY, TAKE, sort="n"), None)
        return [each["n"] for each in taken]

    with repeating(lambda _: nodes[0]["tasks"].update("t0", VISIT)), ThreadPoolExecutor(3) as pool:
        taken = list(pool.map(take_all, nodes, timeout=DEADLINE))
    assert sorted(sum(taken, [])) == list(range(COUNT))
    assert all(each == sorted(each) for each in taken)


def test_a_write_between_the_search_and_its_entry_is_noticed(nodes, monkeypatch):
    checksum, late = long_searches.LongSearches._checksum, [{"n": -1, **READY}]

    def then_write(*arguments):
        found = checksum(*arguments)
        while late:
            nodes[0]["tasks"].put("late", late.pop())
        return found

    monkeypatch.setattr(long_searches.LongSearches, "_checksum", then_write)
    assert nodes[1]["tasks"].find_one_and_update(READY, TAKE, sort="n").id == "late"
    late.append({"n": -1, **READY})
    with pytest.raises(velocity.ConflictError), nodes[1].transaction() as tx:
        store_count(tx)


@pytest.mark.slow
def test_a_count_commits_while_all_nodes_write_other_fields(nodes):
    with ExitStack() as writers:
        for db in nodes:
            writers.enter_context(repeating(lambda _, db=db: db["tasks"].update("t0", VISIT)))
        with nodes[1].transaction() as tx:
            store_count(tx)
    assert nodes[2]["tasks"]["total"]["count"] == COUNT


def test_clear_takes_several_entries(nodes, monkeypatch):
    monkeypatch.setattr(replicated, "CLEARED_AT_ONCE", 7)
    before = nodes[1].cluster.position().index
    nodes[1]["tasks"].clear()
    assert nodes[1].cluster.position().index >= before + COUNT // 7
    assert len(nodes[2]["tasks"]) == 0
