"""The procedures of cluster-maintenance.md."""

import subprocess
import sys
from functools import partial

import pytest

import velocity
from support.cluster.deployment import retried
from support.cluster.guide import NODES, ORDERS, SERVE, commands
from support.cluster.load import under_load
from support.waiting import DEADLINE, attempts, eventually

pytestmark = pytest.mark.slow

section = partial(commands, "cluster-maintenance")


def test_restarting_each_node_under_load(site):
    site.addresses = {name: site.addresses[name] for name in NODES}
    site.start()
    with under_load(site) as wait_for_progress:
        for name in NODES:
            site.stop(name)
            site.start(name)
            assert len(site.contents(name, "orders")) == ORDERS
            wait_for_progress()
    site.verify()


def test_transferring_the_leadership(site):
    [transfer] = section("Restarting a node")
    site.start()
    site.verify()
    site.execute(transfer)
    assert site.leader() == "n2"
    site.execute(transfer.replace(" n2", ""))
    assert site.leader() != "n2"


def test_adding_and_removing_nodes(site):
    add, remove = section("Adding and removing nodes")
    site.start()
    site.start("n4", command=add)
    with site.connect("n4") as db:
        assert db["orders"].count(consistency="local") == ORDERS
    site.execute(remove)
    assert site.processes["n3"].wait(DEADLINE) == 0
    site.kill("n3")
    site.launch("n3")
    assert site.processes["n3"].wait(DEADLINE) == 2 and "has left its cluster" in site.log("n3")
    site.kill("n3")
    site.verify()
    site.wipe("n3")
    site.start("n3")
    site.verify()


def test_replacing_every_node_in_turn(site):
    [members] = section("Replacing a node")

    def all_vote():
        listed = site.execute(members).stdout
        return listed.count("alive") == 3 and "learner" not in listed

    site.start()
    for name in NODES:
        site.note(name)
        site.kill(name)
        site.wipe(name)
        site.start(name)
        eventually(all_vote)
    site.verify(*NODES)


def test_replacing_every_node_under_another_id(site):
    add, remove = section("Adding and removing nodes")
    site.start()
    for old in 1, 2, 3:
        site.note(f"n{old}")
        site.kill(f"n{old}")
        member, new = f"10.0.0.{old + 1}:7101", old + 3
        site.execute(remove.replace("n3", f"n{old}").replace("10.0.0.1:7101", member))
        command = add.replace("4", str(new)).replace("10.0.0.1:7101", member)
        site.start(f"n{new}", command=command)
        site.wait_for_voters(3)
    site.verify(*NODES)


def test_replacement_waits_for_the_old_process_to_stop(site):
    site.start()
    site.verify()
    moved = SERVE.replace("--listen 10.0.0.1", "--listen 10.0.0.4").replace("-d data", "-d new")
    site.execute(moved, code=2)
    site.kill("n1")
    site.start("n1", command=moved)
    site.addresses["n1"] = site.addresses["n4"]
    site.verify()


def test_restoring_a_disk_image(site):
    site.wipe("n3")
    (site.directory / "n3/early").rename(site.data("n3"))
    site.start("n1", "n2")
    site.note("missed")
    site.start("n3")
    site.verify("missed")
    assert "old disk image" in site.log("n3")


def test_node_resumes_when_its_disk_has_space(site):
    site.start(program=(sys.executable, "-m", "support.cluster.node_disk"))
    site.verify()
    site.tell("n3", "full")
    with site.connect("n1", "n2") as db, site.connect("n3") as full:
        for _ in attempts():
            retried(lambda: db["notes"].put("large", {"data": bytes(1 << 20)}))
            if "free space" in full.health().checks["cluster"]:
                break
    site.note("missed", "n3", "n1")
    site.tell("n3", "good")
    site.verify("large", "missed")


def test_changing_the_grants_of_running_nodes(site):
    [reload] = commands("security", "Changing grants")
    config, admins = site.directory / "node.toml", '[[access]]\nrole = "admin"\ncertificates = {}\n'
    config.write_text(admins.format([*NODES, "admin", "app"]))
    site.flags = {name: ["--config", config] for name in site.flags}
    site.start()
    with velocity.connect(site.addresses["n2"], tls=site.tls_of("app"), timeout=DEADLINE) as app:
        retried(lambda: app["notes"].put("granted", {}))
        config.write_text(admins.format([*NODES, "admin", "n4"]))
        for name, process in site.processes.items():
            command = reload.replace("PID", str(process.pid))
            subprocess.run(["sh", "-c", command], check=True, timeout=DEADLINE)
            eventually(lambda name=name: "reloaded the grants" in site.log(name))
        with pytest.raises(velocity.PermissionDeniedError):
            app["notes"].put("revoked", {})
    site.start("n4")
    site.verify("granted")


def test_backups(site):
    served, direct = section("Backups")
    site.start()
    for number, command in enumerate([served, direct, direct]):
        site.note(str(number), "n1")
        if number == 2:
            site.kill(*NODES)
        site.execute(command)
        velocity.restore(site.directory / "n1/cluster.vdb", site.directory / str(number))
        with velocity.open(site.directory / str(number)) as db:
            assert (len(db["orders"]), len(db["notes"])) == (ORDERS, number + 1)
