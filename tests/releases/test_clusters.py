"""The stopped or killed clusters of earlier releases start at new addresses, with all data."""

from contextlib import ExitStack, contextmanager

import pytest

import velocity
from support.cluster.clusters import free_ports
from support.releases.archives import each_store
from support.releases.databases import QUEUE_CHECKS, ExpectedDatabase, verify
from support.releases.legacy import check_native_values
from support.releases.manifests import row_of, state_of
from support.waiting import DEADLINE, eventually

pytestmark = pytest.mark.slow


@pytest.fixture
def expected(archive):
    """The contents of each node. They share the rows of replicated collections."""
    manifest, nodes = archive.manifest, {}
    replicated = ExpectedDatabase(manifest)
    for node, own in manifest["nodes"].items():
        collections = manifest["collections"] | own["collections"]
        nodes[node] = ExpectedDatabase(manifest | own | {"collections": collections})
        nodes[node].rows.update(replicated.rows)
    return nodes


def eventual_state(collection):
    """Return a collection's state without the timestamps, which differ between nodes."""
    state = state_of(collection)
    rows = [[row.id, row.version, row.expires, row.fields] for row in state["documents"]]
    return state | {"documents": rows}


def members_of(db):
    return sorted(
        (each.node_id, each.address, each.state, each.role != "learner", each.metadata)
        for each in db.cluster.members()
    )


@contextmanager
def running(archive):
    """Start the nodes, and yield them by name once they have a leader and the stored members."""
    stored = archive.manifest["nodes"]
    addresses = {node: f"127.0.0.1:{port}" for node, port in zip(stored, free_ports(len(stored)))}
    members = [(node, "", "left", False, {}) for node in archive.manifest["left"]]
    with ExitStack() as stack:
        nodes = {}
        for node, own in stored.items():
            peers = {peer: address for peer, address in addresses.items() if peer != node}
            cluster = velocity.ClusterConfig(node, addresses[node], peers, metadata=own["metadata"])
            db = velocity.open(
                archive.path / node, storage_mode=own["mode"], cluster=cluster, timeout=DEADLINE
            )
            nodes[node] = stack.enter_context(db)
            members.append((node, addresses[node], "alive", True, own["metadata"]))
        wait_for_each(nodes, lambda db: members_of(db) == sorted(members) and db.cluster.leader())
        yield nodes


def wait_for_each(nodes, condition):
    eventually(lambda: all(map(condition, nodes.values())), every=0.05)


def check_contents(nodes, expected, manifest):
    eventual = manifest["eventual"]
    for node, db in nodes.items():
        expected[node].check_contents(db)
        expected[node].check_queries(db)
        names = [*expected[node].collections, *eventual]
        listed = db.list_collections()
        if "queues" in manifest:  # the collections of queues and locks may change
            listed = [name for name in listed if name in names + manifest["absent"]]
        assert sorted(listed) == sorted(names), node
    wait_for_each(
        nodes, lambda db: {name: eventual_state(db[name]) for name in eventual} == eventual
    )


def check_checksums(nodes):
    cluster = nodes["n1"].cluster
    eventually(lambda: [each.status for each in cluster.check()] == ["ok"] * 3, every=0.05)


def check_replicas_and_queues(nodes, manifest):
    """Check that the checksums agree, and that queues continue on n3, which was lagging."""
    check_checksums(nodes)
    for node, db in nodes.items():
        for name, value in manifest.get("cluster settings", {}).items():
            unset = (name, value) == ("replication_factor", 3)  # the default of that release
            assert db.cluster.settings()[name] == (None if unset else value), node
        for key, checks in QUEUE_CHECKS.items():
            if key in manifest:
                check = checks.check_and_work if node == "n3" else checks.check_state
                check(db, manifest[key])


def write_consistent(nodes, node, expected):
    """Write on one node. Unless the collection is local, the next node reads it immediately."""
    db, position = nodes[node], list(nodes).index(node)
    neighbor = list(nodes.values())[(position + 1) % len(nodes)]
    for name, rows in expected.rows.items():
        old = next(iter(rows.values()))
        assert db[name].insert(f"by {node}", {"n": 1000 + position, "state": "new"}) == 1
        swap = db[name].compare_and_swap(old.id, expected_version=old.version, value={"by": node})
        assert swap.success
        reader = db if expected.collections[name]["consistency"] == "local" else neighbor
        new = reader[name][old.id]
        assert (new.version, new["by"]) == (old.version + 1, node), name
        rows.update({id: row_of(reader[name][id]) for id in (old.id, f"by {node}")})


def write_eventual(nodes, node, name, rows):
    """Overwrite a stored document on one node, and wait until that write wins everywhere."""
    collection, position = nodes[node][name], list(nodes).index(node)
    id, *_ = rows[position]
    collection.put(id, {"by": node})
    wait_for_each(nodes, lambda db: db[name][id].get("by") == node)
    rows[position] = eventual_state(collection)["documents"][position]


@each_store("cluster")
def test_each_node_is_readable_without_its_cluster(archive, expected):
    """A killed node may lack replicated writes, so only its local collections are compared."""
    path, manifest = archive
    for node, own in manifest["nodes"].items():
        verify(path / node)
        with velocity.open(path / node, storage_mode=own["mode"]) as db:
            if node in manifest["complete"]:
                expected[node].check_contents(db)
                for name, state in manifest["eventual"].items():
                    assert eventual_state(db[name]) == state, (node, name)
            else:
                for name in own["collections"]:
                    expected[node].check_collection(db, name)


@each_store("cluster")
def test_cluster_is_intact_and_writable(archive, expected):
    pytest.importorskip("pysyncobj")
    path, manifest = archive
    with running(archive) as nodes:
        check_contents(nodes, expected, manifest)
        if "queues" in manifest:
            check_replicas_and_queues(nodes, manifest)
        for node, db in nodes.items():
            expected[node].check_constraints(db)
            write_consistent(nodes, node, expected[node])
            for name, state in manifest["eventual"].items():
                write_eventual(nodes, node, name, state["documents"])
        check_contents(nodes, expected, manifest)
    with running(archive) as nodes:
        check_contents(nodes, expected, manifest)
        wait_for_each(nodes, lambda db: 5 in {each.protocol for each in db.cluster.members()})
        nodes["n2"].create_collection("later", consistency="strong")  # applied after that
        check_native_values(nodes["n2"])
        check_checksums(nodes)
    for node in nodes:
        verify(path / node)
