"""What a client learns from its server, including fields that a later release adds."""

import velocity
from support.cluster.clusters import Cluster
from velocity.py.rpc.session import HANDLERS


def test_unknown_settings_and_member_fields_are_ignored(tmp_path, monkeypatch):
    config, cluster = HANDLERS["config"], HANDLERS["cluster"]

    def later_config(*call):
        settings = config(*call)
        return settings | {"later": 1, "cluster": settings["cluster"] | {"later": 2}}

    monkeypatch.setitem(HANDLERS, "config", later_config)
    monkeypatch.setitem(
        HANDLERS, "cluster", lambda *call: [each | {"later": 3} for each in cluster(*call)]
    )
    with Cluster(tmp_path, 1) as nodes, velocity.connect(nodes.addresses["n1"]) as client:
        assert client.config == nodes.nodes["n1"].config
        assert [member.node_id for member in client.cluster.members()] == ["n1"]


def test_a_client_has_the_capabilities_of_its_server(tmp_path):
    with Cluster(tmp_path, 1, default_consistency="strong") as nodes:
        with velocity.connect(nodes.addresses["n1"]) as client:
            assert client.capabilities == nodes.nodes["n1"].capabilities
            assert client.capabilities.atomic and client.capabilities.queries_in_transactions
    with velocity.open() as db, velocity.serve(db, f"unix:{tmp_path}/socket") as server:
        with velocity.connect(*server.addresses) as client:
            assert client.capabilities.reads_may_wait and not db.capabilities.reads_may_wait
