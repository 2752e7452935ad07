"""Maintenance of an eventual collection never wins over an application's write."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.waiting import DEADLINE, eventually
from velocity.py.cluster.state.last_write_wins import WATERMARK
from velocity.py.embedded import evolve

pytestmark = pytest.mark.slow

SCHEMA = velocity.Schema().add_field("plan", "string", default="free")
IDS = ["kept", "updated", "deleted", "expired"]
OLD, FILLED = {"n": 0}, {"n": 0, "plan": "free"}


@dataclass
class User:
    n: int
    plan: str = "free"


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        users = cluster.nodes["n1"].create_collection("users", consistency="eventual")
        users.put_many(dict.fromkeys(IDS, OLD))
        converge(cluster, dict.fromkeys(IDS, OLD))
        yield cluster


def converge(cluster, expected):
    """Wait until all nodes have these fields, with the same versions."""

    def agree():
        scans = [list(db["users"].scan()) for db in cluster.nodes.values()]
        versions = {tuple(each.version for each in scan) for scan in scans}
        states = [{each.id: each.fields for each in scan} for scan in scans]
        return len(versions) == 1 and all(state == expected for state in states)

    eventually(agree)


def wait_until_clocks_are_collected(cluster):
    records = [db._backend.eventual.clock_records("users") for db in cluster.nodes.values()]
    other = cluster.nodes["n1"].create_collection(
        "other", consistency="eventual", if_not_exists=True
    )
    # Watermarks advance only after writes.
    eventually(lambda: other.put("a", {}) and not any(map(len, records)))


def leave_unsent_writes_on_n3(cluster):
    own = cluster.nodes["n3"]._backend.eventual.own
    eventually(lambda: WATERMARK in own and own[WATERMARK]["rest"])  # it follows the change feed
    cluster.stop("n1")
    cluster.stop("n2")
    users = cluster.nodes["n3"]["users"]
    users.update("updated", {"n": 1})
    users.delete("deleted")
    users.put("expired", {"n": 1}, ttl=0.001)
    cluster.stop("n3")
    cluster.start("n1")
    cluster.start("n2")


@pytest.mark.parametrize("is_collected", [False, True])
def test_unsent_writes_win_over_evolve_and_get_its_defaults(cluster, is_collected):
    if is_collected:
        wait_until_clocks_are_collected(cluster)
    leave_unsent_writes_on_n3(cluster)
    cluster.nodes["n1"]["users"].evolve(SCHEMA)
    converge(cluster, dict.fromkeys(IDS, FILLED))
    cluster.start("n3")
    converge(cluster, {"kept": FILLED, "updated": FILLED | {"n": 1}})
    wait_until_clocks_are_collected(cluster)


@pytest.mark.parametrize("is_client", [False, True])
def test_unsent_writes_win_over_fill_defaults(cluster, is_client):
    leave_unsent_writes_on_n3(cluster)
    with velocity.connect(cluster.addresses["n2"], timeout=DEADLINE) as client:
        db = client if is_client else cluster.nodes["n2"]
        assert db.collection("users", type=User).fill_defaults() == len(IDS)
    converge(cluster, dict.fromkeys(IDS, FILLED))
    cluster.start("n3")
    converge(cluster, {"kept": FILLED, "updated": {"n": 1}})


def test_a_fill_that_resumes_on_an_outdated_node_reverts_nothing(cluster):
    cluster.nodes["n1"]["users"].evolve(SCHEMA)
    cluster.nodes["n1"]["users"].update_where({}, {"$unset": {"plan": ""}})
    cluster.nodes["n1"]["users"].put("last", FILLED)
    converge(cluster, dict.fromkeys(IDS, OLD) | {"last": FILLED})
    evolve.replace_schema(cluster.nodes["n3"]["users"], SCHEMA)  # as a crash leaves it
    cluster.stop("n3")
    cluster.nodes["n1"]["users"].put("updated", {"n": 1})
    cluster.nodes["n1"]["users"].delete_many(["deleted", "expired", "last"])
    cluster.start("n3")
    converge(cluster, {"kept": FILLED, "updated": FILLED | {"n": 1}})


@pytest.mark.parametrize("level", ["eventual", "quorum", "strong"])
def test_concurrent_updates_survive_evolve(cluster, level):
    one, two, _ = cluster.nodes.values()
    ids = [str(n) for n in range(300)]
    one.create_collection("c", consistency=level).put_many(dict.fromkeys(ids, OLD))
    eventually(lambda: len(two["c"]) == len(ids))
    rounds = 0
    with ThreadPoolExecutor(1) as pool:
        evolving = pool.submit(one["c"].evolve, SCHEMA)
        while not evolving.done() and rounds < 1000:
            two["c"].update_where({}, {"$inc": {"n": 1}})
            rounds += 1
        evolving.result(DEADLINE)
    for db in cluster.nodes.values():
        eventually(lambda db=db: db["c"].count({"n": rounds}) == len(ids))


def test_successive_schemas_from_different_nodes_all_apply(cluster):
    for name, db in cluster.nodes.items():
        db["users"].evolve(velocity.Schema().add_field(name, "int", default=1))
    converge(cluster, dict.fromkeys(IDS, OLD | dict.fromkeys(cluster.nodes, 1)))


def test_a_removed_schema_is_not_enforced_on_any_node(cluster):
    one, two, _ = cluster.nodes.values()
    one["users"].evolve(SCHEMA)
    one["users"].evolve(None)
    one["users"].put("last", {})
    eventually(lambda: "last" in two["users"])
    assert two["users"].put("new", {"plan": 5}) == 1


def test_writes_that_win_over_the_fill_get_the_defaults(cluster):
    one, two, _ = cluster.nodes.values()
    ids = [f"{n:04}" for n in range(6000)]
    updated = ids[::10]
    one.create_collection("c", consistency="eventual").put_many(dict.fromkeys(ids, OLD))
    eventually(lambda: len(two["c"]) == len(ids))
    with ThreadPoolExecutor(1) as pool:
        evolving = pool.submit(one["c"].evolve, SCHEMA)
        eventually(lambda: "plan" in two["c"][ids[0]])  # later rewrites are on their way
        two["c"].update_where({"_id": {"$in": updated}}, {"$inc": {"n": 1}})
        evolving.result(DEADLINE)
    for db in cluster.nodes.values():
        eventually(lambda db=db: db["c"].count({"n": 1}) == len(updated))
        eventually(lambda db=db: db["c"].count({"plan": "free"}) == len(ids))
