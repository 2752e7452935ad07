"""The settings of a cluster are replicated, and change only deliberately."""

import pytest

import velocity
from support.cluster.clusters import Cluster, free_ports
from support.waiting import DEADLINE, eventually
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.placeholders import PLACEHOLDERS, pack_settings
from velocity.py.cluster.raft.settings import DEFAULTS, is_valid, with_changes, with_settings


def voters(db):
    return sum(each.role != "learner" for each in db.cluster.members())


def restart(cluster, name, **settings):
    cluster.stop(name)
    cluster.settings = {"timeout": DEADLINE, **settings}
    return cluster.start(name)


def wait_until_recorded(cluster):
    nodes = [db._backend.node for db in cluster.nodes.values()]
    eventually(lambda: all(node.replica.members.settings for node in nodes))


@pytest.mark.slow
def test_a_leader_without_the_settings_follows_those_of_the_cluster(tmp_path):
    settings = {"replication_factor": 5, "quorum_size": 4, "default_consistency": "quorum"}
    with Cluster(tmp_path, 5, timeout=DEADLINE, **settings) as cluster:
        wait_until_recorded(cluster)
        assert cluster.nodes["n1"].health().checks["settings"] == "ok"
        db = restart(cluster, "n2")
        db.cluster.transfer_leadership("n2")
        warning = "warning: n2 has replication_factor=None, but the cluster has 5"
        for each in cluster.nodes.values():
            eventually(lambda each=each: warning in each.health().checks["settings"])
        assert db.create_collection("orders").consistency == "quorum"
        assert db._backend.replicated.needs_extra_acks("orders")
        assert (voters(db), db.cluster.settings()) == (5, settings)

        with velocity.connect(cluster.addresses["n1"], timeout=DEADLINE) as client:
            client.cluster.configure(replication_factor=3, quorum_size=2)
            eventually(lambda: voters(client) == 3)
            assert not cluster.nodes["n1"]._backend.replicated.needs_extra_acks("orders")
            client.cluster.configure(replication_factor=5)
            eventually(lambda: voters(client) == 5)


@pytest.mark.slow
def test_three_or_five_members_vote_by_default(tmp_path):
    with Cluster(tmp_path, 4, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        db.cluster.add_node("absent", f"127.0.0.1:{free_ports(1)[0]}")
        cluster.agree()
        assert voters(db) == 3
        cluster.join("n5", "n1")
        eventually(lambda: voters(db) == 5)
        db.cluster.configure(replication_factor=3)
        eventually(lambda: voters(db) == 3)
        db.cluster.configure(replication_factor=None)
        eventually(lambda: voters(db) == 5)
        db.cluster.remove_node("absent")
        db.cluster.remove_node("n5")
        eventually(lambda: voters(db) == 3)


@pytest.mark.slow
def test_a_configured_local_default_outlasts_a_restart(tmp_path):
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        cluster.nodes["n1"].cluster.configure(default_consistency="local")
        db = restart(cluster, "n1")
        assert db.create_collection("cache").consistency == "local"
        assert db.cluster.configure(default_consistency=None) == DEFAULTS
        assert db.create_collection("orders").consistency == "strong"


@pytest.mark.slow
def test_restarting_every_node_with_a_setting_changes_it(tmp_path):
    with Cluster(tmp_path, 2, timeout=DEADLINE) as cluster:
        wait_until_recorded(cluster)
        db = restart(cluster, "n1", default_consistency="local")
        assert db.create_collection("orders").consistency == "local"
        assert db.cluster.settings() == DEFAULTS
        restart(cluster, "n2", default_consistency="local")
        eventually(lambda: db.cluster.settings()["default_consistency"] == "local")


@pytest.mark.slow
def test_invalid_settings_change_nothing(tmp_path):
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        admin = cluster.nodes["n1"].cluster
        for name, value in [
            ("replication_factor", 0),
            ("replication_factor", "5"),
            ("quorum_size", 2),
            ("quorum_size", 4),
            ("default_consistency", "never"),
            ("timeout", 1),
        ]:
            with pytest.raises(velocity.ConfigError, match=name):
                admin.configure(**{name: value})
        assert admin.settings() == DEFAULTS


@pytest.mark.slow
def test_a_configured_default_level_applies_at_once_without_a_warning(tmp_path):
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        wait_until_recorded(cluster)
        db = cluster.nodes["n1"]
        for level, atomic in [("eventual", False), ("strong", True)]:
            db.cluster.configure(default_consistency=level)
            with velocity.connect(cluster.addresses["n1"], timeout=DEADLINE) as client:
                assert db.capabilities.atomic == client.capabilities.atomic == atomic
            assert db.health().checks["settings"] == "ok"


@pytest.mark.slow
def test_restarts_of_one_node_do_not_revert_a_configured_setting(tmp_path):
    with Cluster(tmp_path, 2, timeout=DEADLINE, default_consistency="eventual") as cluster:
        wait_until_recorded(cluster)
        db = cluster.nodes["n1"]
        db.cluster.configure(default_consistency="strong")
        for level in ("local", "eventual"):
            restart(cluster, "n2", default_consistency=level)
            own = "settings", {**DEFAULTS, **PLACEHOLDERS, "default_consistency": level}
            eventually(lambda own=own: own in db._backend.node.replica.members.info["n2"].items())
        assert db.cluster.settings()["default_consistency"] == "strong"


@pytest.mark.slow
def test_health_warns_of_fewer_members_than_the_quorum_size(tmp_path):
    with Cluster(tmp_path, 2, timeout=DEADLINE, quorum_size=2) as cluster:
        wait_until_recorded(cluster)
        db = cluster.nodes["n1"]
        assert db.health().checks["settings"] == "ok"
        db.cluster.remove_node("n2")
        assert "quorum_size=2 exceeds the number of members (1)" in db.health().checks["settings"]


def members_with(factors, recorded=None):
    """A node whose factor is 0 has not started yet."""
    info = {
        f"n{n}": {} if factor == 0 else pack_settings({**DEFAULTS, "replication_factor": factor})
        for n, factor in enumerate(factors)
    }
    settings = {**DEFAULTS, "replication_factor": recorded} if recorded else {}
    return Members(tuple(info), info=info, settings=settings)


@pytest.mark.parametrize(
    ("recorded", "before", "after", "expected"),
    [
        (None, [], [3, 5, 5], 5),
        (None, [], [3, 5], 5),
        (None, [], [3, 3, 3, 5, 5], 5),  # no voter is demoted
        (None, [], [None, None, None, 5, 5], None),
        (5, [5, None, None], [None, None, None], 5),
        (5, [5, 3, 3], [3, 3, 3], 3),
        (5, [7, 7, 5], [7, 7, 7], 7),
        (3, [5, 5, 5], [5, 5, 5], 3),  # after `configure`
        (5, [5, 5, 5], [1, 5, 5], 5),
    ],
)
def test_the_recorded_replication_factor(recorded, before, after, expected):
    found = with_settings(members_with(before, recorded), members_with(after, recorded))
    assert found.settings["replication_factor"] == expected


@pytest.mark.parametrize(
    ("recorded", "own", "expected"), [(3, None, None), (3, 3, 3), (5, None, 5), (5, 3, 5)]
)
def test_the_replication_factor_after_an_upgrade(recorded, own, expected):
    """In 0.4.0, the nodes have reported the placeholders, whether they were specified or not."""
    reported, names = {**DEFAULTS, **PLACEHOLDERS}, ("n1", "n2", "n3")
    stored = Members(names, info=dict.fromkeys(names, {"settings": reported}), agreed=reported)
    settings = {**reported, "replication_factor": recorded}
    members = Members.from_dict({**stored.to_dict(), "settings": settings})
    info = pack_settings({**DEFAULTS, "replication_factor": own})
    for name in names:
        members = with_settings(members, members.with_info(name, info))
    assert members.settings == {**DEFAULTS, "replication_factor": expected}
    assert members.to_dict()["settings"] == settings


def test_settings_are_recorded_without_the_absent_members_which_then_change_nothing():
    first = with_settings(Members(), members_with([5, 5, 0]))
    assert first.settings["replication_factor"] == 5
    configured = with_changes(first, {"replication_factor": 7})
    complete = configured._replace(info=members_with([5, 5, 5]).info)
    assert with_settings(configured, complete).settings["replication_factor"] == 7


@pytest.mark.parametrize("reported", [None, 5, "text", [], {}, {**DEFAULTS, "quorum_size": [1]}])
def test_malformed_settings_of_a_peer_are_invalid(reported):
    assert not is_valid(reported)
