"""The default of each handle for native types."""

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.waiting import DEADLINE
from velocity.py.shared.owner import SOCKET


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
    with velocity.connect(address, timeout=DEADLINE) as client:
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
