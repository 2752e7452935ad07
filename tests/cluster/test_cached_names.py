"""A node outwaits the handles that its clients have cached by name."""

import pytest

import velocity
from support.cluster.clusters import free_ports
from support.waiting import DEADLINE


@pytest.mark.slow
def test_a_client_notices_a_rename_at_once(tmp_path):
    """A single node renames faster than a cached handle expires."""
    [port] = free_ports(1)
    address = f"127.0.0.1:{port}"
    cluster = velocity.ClusterConfig("n1", address, {})
    with velocity.open(tmp_path, cluster=cluster, timeout=DEADLINE) as node:
        node.create_collection("c0", consistency="strong")
        with velocity.connect(address, timeout=DEADLINE) as client:
            for n in range(50):
                client.collection(f"c{n}")
                node.rename_collection(f"c{n}", f"c{n + 1}")
                with pytest.raises(velocity.NotFoundError):
                    client.collection(f"c{n}")
