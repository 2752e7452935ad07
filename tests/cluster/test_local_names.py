"""A local collection is never mixed with a replicated one of the same name."""

import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

import velocity
import velocity.aio
from support.cluster.clusters import Cluster
from support.waiting import DEADLINE, eventually, run_async
from velocity.py.cluster.offline import with_complete_log
from velocity.py.cluster.raft.members import REPLICA_META
from velocity.py.cluster.state.reservations import displaced

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        yield cluster


def wait_for_reservations(cluster, *expected):
    def found():
        return {id for name, id in cluster.agree() if name == REPLICA_META and id[:6] == "local/"}

    eventually(lambda: found() == {f"local/{each}" for each in expected})


def contents(db):
    return [(name, db[name].consistency, sorted(db[name])) for name in db]


def test_a_local_name_is_reserved_until_it_is_renamed_or_dropped(cluster):
    n1, n2, n3 = cluster.nodes.values()
    n2.create_collection("other", consistency="strong")
    n1.create_collection("users", consistency="local")
    n3.create_collection("users", consistency="local")
    n3.drop_collection("users")
    wait_for_reservations(cluster, "n1/users")
    cluster.stop("n1")
    for call in (
        lambda: n2.create_collection("users", consistency="strong", if_not_exists=True),
        lambda: n2.create_collection("users", consistency="eventual"),
        lambda: n3.rename_collection("other", "users"),
        lambda: n3.queue("users"),
    ):
        with pytest.raises(velocity.ConsistencyError, match="'local' on node 'n1'"):
            call()
    n1 = cluster.start("n1")
    with pytest.raises(velocity.DuplicateKeyError):
        n1.rename_collection("users", "other")
    n1.rename_collection("users", "people")
    wait_for_reservations(cluster, "n1/people")
    n2.rename_collection("other", "users")
    n2.cluster.remove_node("n1")
    n2.create_collection("people", consistency="strong")


def test_a_replaced_node_releases_its_names(cluster):
    cluster.nodes["n3"].create_collection("users", consistency="local")
    wait_for_reservations(cluster, "n3/users")
    cluster.stop("n3")
    shutil.rmtree(cluster.directory / "n3")
    cluster.join("n3", "n1")
    wait_for_reservations(cluster)


def test_invalid_names_reserve_nothing(cluster):
    db = cluster.nodes["n1"]
    db.create_collection("users", consistency="local")
    for name in ("", "x" * 5000, "é" * 200, "\ud800", 5):
        for level in ("local", "strong"):
            with pytest.raises(velocity.SchemaError):
                db.create_collection(name, consistency=level)
    wait_for_reservations(cluster, "n1/users")


def test_concurrent_creations_never_share_a_name(cluster):
    n1, n2, _ = cluster.nodes.values()

    def create(db, name, level):
        with suppress(velocity.DuplicateKeyError, velocity.ConsistencyError):
            return db.create_collection(name, consistency=level) is not None
        return False

    with ThreadPoolExecutor(2) as pool:
        created = [
            sum(pool.map(create, (n1, n2), [f"c{n}"] * 2, ("local", "strong"))) for n in range(30)
        ]
    assert all(created) and len(set(n1.list_collections())) == sum(created)


@pytest.mark.parametrize("level", ["strong", "eventual"])
def test_a_collection_created_without_a_majority_gives_way(cluster, level):
    cluster.agree()
    cluster.stop("n1")
    cluster.nodes["n2"].create_collection("users", consistency=level).put("ada", {})
    cluster.stop("n2")
    cluster.stop("n3")
    db = cluster.start("n1")
    local = db.create_collection("users", consistency="local")
    local.put("bob", {})
    cluster.start("n2")
    eventually(lambda: "renamed to 'users.local'" in db.health().checks["collections"])
    expected = [("users", level, ["ada"]), ("users.local", "local", ["bob"])]
    eventually(lambda: contents(db) == expected)
    with pytest.raises(velocity.NotFoundError):
        local.put("eve", {})
    db.drop_collection("users.local")
    assert db.health().checks["collections"] == "ok"


def test_a_directory_with_both_keeps_them_apart(tmp_path):
    """Release 0.2.0 left such directories."""
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        cluster.nodes["n1"].create_collection("users", consistency="strong").put("ada", {})
    with velocity.open(tmp_path / "both" / "n1") as db:
        db.create_collection("users").put("bob", {})
    for part in ("journal", "replicated", "eventual"):
        (tmp_path / "n1" / part).rename(tmp_path / "both" / "n1" / part)
    expected = [("users", "strong", ["ada"]), ("users.local", "local", ["bob"])]

    with velocity.open(tmp_path / "both" / "n1") as db:
        assert contents(db) == expected[:1]
        db.backup(tmp_path / "nightly")
        with with_complete_log(db) as exported:
            assert contents(exported) == expected
    velocity.restore(tmp_path / "nightly", tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as db:
        assert contents(db) == expected
    with Cluster(tmp_path / "both", 1, timeout=DEADLINE) as cluster:
        assert contents(cluster.nodes["n1"]) == expected


def test_new_names_are_free_and_valid():
    long = "é" * 127
    renamed = displaced(["a", "a.local", long], ["a", "a.local2", long])
    assert renamed == {"a": "a.local3", long: "é" * 124 + ".local"}


def test_a_collection_is_local_only_on_request(cluster):
    address = cluster.addresses["n1"]

    async def create():
        async with await velocity.aio.connect(address, timeout=DEADLINE) as db:
            await db.create_collection("awaited")

    cluster.nodes["n1"].create_collection("embedded")
    run_async(create())
    with velocity.connect(address, timeout=DEADLINE) as db:
        db.create_collection("plain")
        db.create_collection("chosen", consistency="local")
        assert db.create_collection("chosen", if_not_exists=True).consistency == "local"
        db.memoize(collection="results")(abs)(-1)
    cluster.stop("n1")
    other = cluster.nodes["n2"]
    expected = dict.fromkeys(["awaited", "embedded", "plain", "results"], "strong")
    assert {name: other[name].consistency for name in other} == expected
