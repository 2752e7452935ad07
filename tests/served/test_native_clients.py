"""Clients create collections with native types, unless they are of 0.4.0 and omit the flag."""

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.native_order import ORDER, is_order
from support.waiting import DEADLINE
from velocity.py.api.methods import METHODS
from velocity.py.client.fast_path import result_of
from velocity.py.shared.owner import SOCKET
from velocity.py.wire.frames import CALL
from velocity.py.wire.values import encoded


@pytest.fixture(params=["server", "owner", pytest.param("node", marks=pytest.mark.slow)])
def served(request, tmp_path):
    """A database, and its address."""
    settings = {"default_consistency": "strong", "timeout": DEADLINE}
    if request.param == "node":
        with Cluster(tmp_path, 1, **settings) as cluster:
            yield cluster.nodes["n1"], cluster.addresses["n1"]
    elif request.param == "owner":
        with velocity.open(tmp_path, share=True, **settings) as db:
            yield db, f"unix:{tmp_path / SOCKET}"
    else:
        with velocity.open(**settings) as db, velocity.serve(db, f"unix:{tmp_path}/s") as server:
            yield db, server.addresses[0]


def test_every_new_collection_has_native_types(served):
    db, address = served
    with velocity.connect(address, timeout=DEADLINE) as client:
        for handle, name in (db, "own"), (client, "sent"):
            handle.create_collection(name).put("a", ORDER)
            handle.queue(f"{name} jobs")
            handle.memoize(collection=f"{name} cache")(lambda: None)
            with handle.lock("a"):
                assert is_order(db[name]["a"])
        assert len(db.list_collections()) == 7 and all(db[name].native_types for name in db)


def test_the_calls_of_an_earlier_client_keep_their_meaning(served):
    db, address = served
    with velocity.connect(address, timeout=DEADLINE) as client:

        def call(method, *args, **more):
            message = encoded({"method": METHODS[method].wire, **more, "args": [*args]})
            return result_of(client._backend.pool.exchange(CALL, message, False))

        call("create_collection", "old", None)
        call("create_collection", "also old", None, kwargs={"native_types": False})
        call("create_collection", "new", None, kwargs={"native_types": True})
        put = velocity.BatchOperation("put", "old", "a", {"price": "19.90"})
        assert call("batch", [put], legacy=["old"]) == [1]
    assert [name for name in db if db[name].native_types] == ["new"]


def test_a_url_accepts_the_retired_option(tmp_path):
    with velocity.from_url(f"velocity://{tmp_path}?native_types=true") as db:
        assert db.create_collection("orders").native_types
    with pytest.raises(velocity.ConfigError, match="Remove native_types=False"):
        velocity.from_url(f"velocity://{tmp_path}?native_types=false")
