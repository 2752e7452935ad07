"""The procedures of cluster-deployment.md. The fixture `image` follows "Starting a cluster"."""

from functools import partial

import pytest

import velocity
from support.cluster.guide import NODES, SERVE, commands
from support.waiting import eventually

pytestmark = pytest.mark.slow

section = partial(commands, "cluster-deployment")


def wait_for_addresses(site):
    expected = {name: site.addresses[name] for name in NODES}
    eventually(lambda: {each.node_id: each.address for each in site.members()} == expected, 0.1)


def test_five_nodes_survive_two_failures(site):
    [settings] = section("Sizing")
    site.start(*NODES, "n4", "n5")
    site.verify(voters=5)
    site.kill("n1", "n2")
    site.note("after")
    site.execute(settings.replace("10.0.0.1", "10.0.0.3"))
    eventually(lambda: sum(each.role != "learner" for each in site.members()) == 3, 0.1)


def test_static_bootstrap_rejoins_and_changes_to_join(site):
    [serve] = section("Static bootstrap")
    site.start("n2", "n3", command=serve)
    site.note("before")
    site.wipe("n1")
    site.start("n1", command=serve)
    site.verify("before")
    site.stop("n1")
    site.start("n1")
    site.verify("before")


def test_converting_a_single_node(site):
    [init] = section("Converting a single node")
    site.execute("velocity backup all.vdb -d data")
    site.wipe(*NODES)
    velocity.restore(site.directory / "n1/all.vdb", site.data("n1"))
    with velocity.open(site.data("n1")) as single:
        versions = [single["notes"].put("single", {}) for _ in range(3)]
        for name in ("users", "cache"):
            single.create_collection(name).put("a", {})
    site.execute(init)
    site.start()
    site.verify("single")
    assert site.contents("n3", "notes")["single"] == (versions[-1], {})
    with site.connect("n3") as db:
        assert "a" in db["users"] and "cache" not in db
    site.stop("n1")
    with velocity.open(site.data("n1")) as db, pytest.raises(velocity.ReadOnlyError):
        db["notes"].put("offline", {})


def test_changing_one_address(site):
    site.start()
    site.stop("n3")
    site.start("n3", command=SERVE.replace("--listen 10.0.0.1", "--listen 10.0.0.4"))
    site.addresses["n3"] = site.addresses["n4"]
    wait_for_addresses(site)
    site.verify()


def test_changing_all_addresses_at_once(site):
    site.addresses |= {f"n{n}": site.addresses[f"n{n + 3}"] for n in (1, 2, 3)}
    site.start()
    wait_for_addresses(site)
    site.verify()


def test_changing_settings_node_by_node(site):
    (site.directory / "node.toml").write_text('default_consistency = "quorum"')
    site.start()
    for name in NODES:
        site.stop(name)
        site.flags[name] = ["--election-timeout", "1.5", "--advertise", site.addresses[name]]
        site.flags[name] += ["--config", "../node.toml"]
        site.start(name)
        site.note(name, name)
    site.verify(*NODES)
    with site.connect("n1") as db:
        own = db.config.cluster
        assert (own.election_timeout, own.advertise, len(own.seeds)) == (1.5, own.listen, 2)
        eventually(lambda: db.cluster.settings()["default_consistency"] == "quorum")
    site.kill(site.leader())
    site.note("after")
