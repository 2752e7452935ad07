"""The default of each handle for native types, and clients that do not announce them."""

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.native_order import assert_orders, create_orders
from support.waiting import DEADLINE
from velocity import BatchOperation, Compare, ConfigError
from velocity._core.engine import RemoteNames
from velocity.py.client.remote import RemoteCollection
from velocity.py.shared.owner import SOCKET
from velocity.py.wire import handshake


@pytest.fixture(params=["server", "owner", pytest.param("node", marks=pytest.mark.slow)])
def served(request, tmp_path):
    """A database that was opened with `native_types=True`, and its address."""
    settings = {"native_types": True, "default_consistency": "strong", "timeout": DEADLINE}
    if request.param == "node":
        with Cluster(tmp_path, 1, **settings) as cluster:
            yield cluster.nodes["n1"], cluster.addresses["n1"]
    elif request.param == "owner":
        with velocity.open(tmp_path, share=True, **settings) as db:
            yield db, f"unix:{tmp_path / SOCKET}"
    else:
        with velocity.open(**settings) as db, velocity.serve(db, f"unix:{tmp_path}/s") as server:
            yield db, server.addresses[0]


def test_each_handle_has_its_own_default(served):
    db, address = served
    with velocity.connect(address, timeout=DEADLINE) as client:
        assert client.capabilities.native_types
        client.create_collection("users")
        client.queue("mail")
    with velocity.connect(address, timeout=DEADLINE, native_types=True) as client:
        for handle, name in (db, "own"), (client, "sent"):
            assert handle.create_collection(name).native_types
            assert handle.queue(f"{name} jobs").jobs.native_types
            handle.memoize(collection=f"{name} cache")(lambda: None)
            assert db[f"{name} cache"].native_types
            assert not handle.create_collection("users", if_not_exists=True).native_types
            assert not handle.queue("mail").jobs.native_types
            with handle.lock("a"):
                assert not db["velocity_locks"].native_types


def test_a_url_sets_the_default(tmp_path):
    url = f"velocity://{tmp_path}"
    with velocity.from_url(f"{url}?native_types=true") as db, velocity.from_url(url) as other:
        assert db.create_collection("orders").native_types
        assert not other.create_collection("users").native_types


def test_a_client_without_types_cannot_touch_a_native_collection(served, monkeypatch, tmp_path):
    db, address = served
    create_orders(db).create_index("n")
    db.queue("jobs").put(1)
    with velocity.connect(address, timeout=DEADLINE) as client:
        for _ in range(3):
            client["orders"].find({"n": 1})  # prepares a statement
        numbers = {name: client[name]._number for name in ("orders", "jobs")}
    monkeypatch.setattr(handshake, "TYPES", "unknown")
    with velocity.connect(address, timeout=DEADLINE) as old:
        users, backend = old.create_collection("users"), old._backend
        users.put("a", {})
        orders, jobs = (RemoteCollection(backend, *each) for each in numbers.items())
        if session := users._documents.server_names:  # the fast path then needs no lookup
            orders._documents.server_names = session[0], RemoteNames("orders", orders._number)
        join = [{"$facet": {"all": [{"$lookup": {"from": "orders", "pipeline": [], "as": "o"}}]}}]
        for call in (
            lambda: old["orders"],
            lambda: old.create_collection("orders", if_not_exists=True),
            lambda: old.rename_collection("orders", "other"),
            lambda: old.drop_collection("orders"),
            lambda: old.batch([BatchOperation("delete", "orders", "a")]),
            lambda: old.transact([Compare("orders", "a", exists=True)]),
            lambda: old.backup(tmp_path / "backup"),
            lambda: users.aggregate(join),
            lambda: list(users.aggregate_cursor(join)),
            lambda: users.aggregate([{"$merge": {"into": "orders"}}]),
            lambda: orders.get("a"),
            lambda: orders.put("a", {}),
            lambda: orders.find({"n": 1}),
            lambda: orders.watch().next(0),
            lambda: backend.apply([("delete", orders, "a", None, None, None)]),
            lambda: backend.call("queue_claim", jobs, [], 1, 10**9, 5, 7, False),
        ):
            with pytest.raises(ConfigError, match="has native types.*Upgrade the client"):
                call()
        assert users.aggregate([{"$unionWith": "users"}, {"$count": "n"}]) == [{"n": 2}]
    db["orders"].drop_index("n_1")
    assert_orders(db["orders"])
