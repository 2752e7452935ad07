"""Size limits are the same on all nodes, however they have numbered the field names."""

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.deployment import Deployment
from support.waiting import DEADLINE, eventually
from velocity import FieldType, SchemaError

pytestmark = pytest.mark.slow

MIB = 1 << 20
NAME = "n" * 200
ITEMS = [{NAME: 1}] * 10_000  # 2 MiB with the names, and 50 kB with their numbers


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, timeout=DEADLINE) as running:
        yield running


def create(cluster, level="strong", sealed=True):
    """Create a collection for which n2 has longer numbers, or no more."""
    docs = cluster.nodes["n1"].create_collection("docs", consistency=level)
    eventually(lambda: "docs" in cluster.nodes["n2"])
    keys = {f"key{n}": 0 for n in range(66_000 if sealed else 200)}
    if level == "eventual":
        cluster.nodes["n2"]["docs"].update_where({"missing": 1}, {"keys": keys})
    else:
        transaction = cluster.nodes["n2"].transaction()
        transaction.put("docs", "draft", {"keys": keys})
        transaction.rollback()
    return docs


def grow(docs, id="d"):
    """Store a document that is 1 MiB below the limit."""
    docs.put(id, {"items": [], "a": bytes(5 * MIB)})
    docs.update(id, {"b": bytes(5 * MIB)})
    docs.update(id, {"c": bytes(5 * MIB)})


def assert_agree(cluster):
    eventually(lambda: all(each.agrees for each in cluster.nodes["n1"].cluster.check()))


def in_transaction(db):
    with db.transaction() as transaction:
        transaction.update("docs", "d", {"items": ITEMS})


def with_default(db):
    schema = velocity.Schema()
    schema.add_field("extra", FieldType.ARRAY, default=ITEMS[:5000])
    db["docs"].evolve(schema)


WRITES = {
    "update": lambda db: db["docs"].update("d", {"items": ITEMS}),
    "operator": lambda db: db["docs"].update("d", {"$push": {"items": {"$each": ITEMS}}}),
    "claim": lambda db: db["docs"].find_one_and_update({"items": []}, {"items": ITEMS}),
    "filter": lambda db: db["docs"].update_where({"items": []}, {"items": ITEMS}),
    "evaluated": lambda db: db["docs"].update_where({"$expr": True}, {"items": ITEMS}),
    "transaction": in_transaction,
    "evolve": with_default,
}


def test_all_nodes_reject_a_document_that_fits_only_with_numbered_names(cluster):
    docs = create(cluster)
    grow(docs)
    docs.update("d", {"e": bytes(100_000)})
    version = docs["d"].version
    for name, write in WRITES.items():
        with pytest.raises(SchemaError, match="16 MiB"):
            write(cluster.nodes["n1"])
        assert docs["d"].version == version, name
    assert docs.schema is None
    assert_agree(cluster)


@pytest.mark.parametrize("sealed", [False, True], ids=["numbered", "sealed"])
def test_all_nodes_stop_a_growing_document_at_the_same_write(cluster, sealed):
    docs = create(cluster, sealed=sealed)
    grow(docs)
    docs.update("d", {"e": bytes(MIB - 100_000)})
    with pytest.raises(SchemaError, match="16 MiB"):
        for _ in range(20):
            docs.update("d", {"$push": {"items": {"$each": [{"at": 1, "to": 2, "by": 3}] * 2500}}})
    assert_agree(cluster)


def test_an_eventual_write_is_accepted_only_if_every_node_can_store_it(cluster):
    docs = create(cluster, "eventual")
    grow(docs)
    with pytest.raises(SchemaError, match="16 MiB with its field names"):
        docs.update("d", {"items": ITEMS})
    docs.update("d", {"items": ITEMS[:4000]})
    eventually(lambda: len(cluster.nodes["n2"]["docs"].get("d", {}).get("items", ())) == 4000, 0.1)


def test_index_keys_have_the_same_limit_on_all_nodes(cluster):
    docs = create(cluster)
    docs.create_index("key")
    with pytest.raises(SchemaError):
        for size in range(0, 10_000, 100):
            docs.put("d", {"key": {NAME: "x" * size}})
    assert_agree(cluster)


def test_a_write_by_filter_is_limited_by_its_size_with_the_names(tmp_path):
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        docs = cluster.nodes["n1"].create_collection("docs", consistency="strong")
        docs.put_many({str(n): {} for n in range(500)})
        with pytest.raises(SchemaError, match="1 GB with their field names"):
            docs.update_where({}, {"items": ITEMS})
        assert docs["0"].version == 1


@pytest.mark.parametrize("level", ["strong", "eventual"])
def test_a_larger_document_from_before_the_cluster_reaches_a_new_node(tmp_path, level):
    with velocity.open(tmp_path / "n1") as db:
        db.create_collection("docs", consistency=level).put("d", {"items": ITEMS * 10})
    assert Deployment(tmp_path).run("init", "-d", "n1", "--node-id", "n1").returncode == 0
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        docs = cluster.join("n2", "n1")["docs"]
        assert docs["d"]["items"] == ITEMS * 10
        docs.update("d", {"items": ITEMS})
        assert_agree(cluster)
