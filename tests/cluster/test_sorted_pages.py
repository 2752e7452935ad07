"""The nodes of a cluster agree on the order of ties, although their hash tables differ."""

import pytest

from support.cluster.clusters import Cluster

IDS = [f"t{n:03}" for n in range(600)]


@pytest.mark.slow
def test_sorted_pages_from_three_nodes_have_each_document_once(tmp_path):
    with Cluster(tmp_path) as cluster:
        nodes = list(cluster.nodes.values())
        tickets = nodes[0].create_collection("tickets", consistency="strong")
        tickets.put_many((id, {"rank": n % 3, "plain": n % 3}) for n, id in enumerate(IDS))
        tickets.create_index("rank")
        for sort in "-rank", "-plain":
            pages = [
                nodes[n % 3]["tickets"].find(sort=sort, limit=50, offset=50 * n) for n in range(12)
            ]
            assert [each.id for page in pages for each in page] == IDS[2::3] + IDS[1::3] + IDS[::3]
