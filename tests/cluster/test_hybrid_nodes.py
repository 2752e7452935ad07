"""Each node in hybrid mode keeps its own hot set, also of the replicated collections."""

import pytest

from support.cluster.clusters import Cluster
from support.waiting import eventually

IDS = [str(n) for n in range(500)]


@pytest.mark.slow
def test_restarted_node_reloads_its_replica(tmp_path):
    with Cluster(tmp_path, storage_mode="hybrid") as cluster:
        users = cluster.nodes["n1"].create_collection("users", consistency="strong")
        users.put_many((id, {"text": "x" * 1000}) for id in IDS)
        cluster.agree()
        cluster.stop("n3")
        cluster.start("n3")
        node = cluster.nodes["n3"]
        eventually(lambda: not node.stats().extra["hot_set_loading"])
        assert node.stats().extra["cache_memory"] > 1000 * len(IDS)
        cluster.agree()
