"""The procedures of cluster-recovery.md."""

import re
import subprocess
from functools import partial

import pytest

import velocity
from support.cluster.guide import NODES, ORDERS, commands
from support.cluster.raft_logs import UNKNOWN_CALL, append, calls_on, entry_of
from support.waiting import DEADLINE, eventually

pytestmark = pytest.mark.slow

section = partial(commands, "cluster-recovery")
CHECK, RESYNC = section("Diverged replicas")
POSITION, RECOVER, SERVE_SURVIVOR = section("Lost majority")


def best_of(site, *survivors):
    def position(name):
        line = site.execute(POSITION, on=name).stdout
        found = re.fullmatch(rf"node {name} of cluster \d+: term (\d+), index (\d+)\n", line)
        return int(found[1]), int(found[2])

    return max(survivors, key=position)


def rebuild_from(site, survivor, names):
    """Follow the steps after `cluster recover`."""
    site.start(survivor, command=SERVE_SURVIVOR)
    assert len(site.contents(survivor, "orders")) == ORDERS
    others = sorted({*names} - {survivor})
    for name in others:
        site.data(name).rename(site.directory / name / "old")
    site.start(*others)
    site.execute(CHECK)


def test_diverged_replica(site):
    with velocity.open(site.data("n3") / "replicated") as replica:
        replica["orders"].put("o1", {"n": -1})
    site.start()
    eventually(lambda: site.execute(CHECK, code=None).returncode == 1)
    site.stop("n3")
    assert '"n":-1' in site.execute("velocity export -d data", on="n3").stdout.replace(" ", "")
    site.start("n3")
    site.execute(RESYNC)
    site.execute(CHECK)
    site.verify()


def test_lost_majority(site):
    """The learner misses a write, and is the survivor that has started last."""
    site.start()
    site.verify()
    site.start("n4")
    site.stop("n4")
    site.note("acknowledged", "n2")
    site.kill("n1", "n3")
    with pytest.raises(velocity.UnavailableError), site.connect(timeout=2) as db:
        eventually(lambda: db.cluster.leader() is None)  # a lease would still allow reads
        db["orders"].count()
    site.stop("n2")  # first, because as the leader it would send the write to the learner
    site.start("n4")
    site.stop("n4")
    assert best_of(site, "n4", "n2") == "n2"
    site.execute(RECOVER, on="n2")
    rebuild_from(site, "n2", [*NODES, "n4"])
    site.verify("acknowledged")
    site.kill("n2")
    site.note("after")


def test_entry_that_cannot_be_applied(site):
    backup, export, recover = section("An entry that cannot be applied")
    first = best_of(site, *NODES)  # it wins the election against any other node
    put = partial(calls_on(site.data(first), "notes"), "put")
    calls = put("before", {}), put("discarded", {}), put("after", {})
    index = append(site.data(first), entry_of(UNKNOWN_CALL), entry_of(*calls))
    for name in first, min({*NODES} - {first}):
        site.launch(name)
    assert site.processes[first].wait(DEADLINE) in (1, 2)
    site.kill(*site.processes)

    survivor = best_of(site, *NODES)
    for command in backup, export, recover.replace("5210", str(index + 1)):
        done = site.execute(command, survivor, code=1)
        assert f"skipped call 1 of Raft log entry {index}" in done.stderr
    assert '"after"' in (site.directory / survivor / "cluster.jsonl").read_text()
    rebuild_from(site, survivor, NODES)
    site.verify("before", "after")


def test_corrupt_raft_log(site):
    move, repair, recover = section("Corrupt Raft log")
    put = partial(calls_on(site.data("n1"), "notes"), "put")
    indexes = [
        append(site.data("n1"), entry_of(put(id, {}))) for id in ("before", "rotten", "after")
    ]
    for segment in site.data("n1").glob("journal/*.seg"):
        segment.write_bytes(segment.read_bytes().replace(b"rotten", b"ROTTEN"))
    assert "velocity repair" in site.execute(recover, code=1).stderr
    subprocess.run(move.split(), cwd=site.directory / "n1", check=True, timeout=DEADLINE)
    site.execute(repair, code=1)
    assert f"skipped Raft log entry {indexes[1]}" in site.execute(recover, code=1).stderr
    rebuild_from(site, "n1", NODES)
    site.verify("before", "after")


def test_no_surviving_node(site):
    site.start()
    site.note("saved")
    site.execute(commands("cluster-maintenance", "Backups")[0])
    site.note("lost")
    site.kill(*NODES)
    site.wipe(*NODES)
    for command in section("No surviving node"):
        site.execute(command)
    site.start()
    site.verify("saved")
