"""Nodes in containers of different sizes have different budgets, but the same data."""

import pytest

import velocity
from support.cluster.clusters import Cluster


@pytest.mark.slow
def test_a_node_applies_writes_that_exceed_its_own_query_memory(tmp_path):
    with Cluster(tmp_path, storage_mode="persistent") as cluster:
        cluster.stop("n3")
        cluster.settings |= {"query_memory": "64KB", "cache_size": 1}
        cluster.start("n3")
        urls = [f"velocity://{cluster.addresses[name]}?timeout=30" for name in ("n1", "n3")]
        with velocity.from_url(urls[0]) as large, velocity.from_url(urls[1]) as small:
            users = large.create_collection("users", consistency="strong")
            users.put_many((str(n), {"n": n, "x": "x" * 500}) for n in range(3000))
            users.update_where({"n": {"$gte": 0}}, {"$set": {"seen": True}})
            assert small["users"].count({"seen": True}) == 3000
            with pytest.raises(velocity.MemoryLimitError):
                small["users"].find({}, sort="n")
            few = {"n": {"$lt": 100}}  # their ids fit, but their documents do not
            with pytest.raises(velocity.MemoryLimitError, match="batch_size"):
                small["users"].update_where(few, {"seen": False})
            assert users.count({"seen": False}) == 0
            assert small["users"].update_where(few, {"seen": False}, batch_size=10) == 100
            some = {"n": {"$lt": 10}}
            copies = {"$map": {"input": {"$range": [0, "$copies"]}, "in": "$x"}}
            grow = [{"$set": {"more": copies}}]
            users.update_where(some, {"copies": 0})
            for id in "059":  # only this one grows
                users.update(id, {"copies": 100})
                assert small["users"].get(id)["copies"] == 100
                with pytest.raises(velocity.MemoryLimitError, match="batch_size"):
                    small["users"].update_where(some, grow)
                users.update(id, {"copies": 0})
            assert small["users"].update_where(some, grow) == 10
            users.update("9", {"tags": ["x" * 30_000]})
            with pytest.raises(velocity.MemoryLimitError, match="batch_size"):
                small["users"].update_where(some, {"$push": {"tags": "new"}})
        cluster.agree()
