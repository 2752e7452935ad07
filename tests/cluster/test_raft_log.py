"""The Raft log store agrees with the simulation's model of it, and the Raft log stays small."""

import random

from support.cluster.clusters import Cluster
from support.waiting import eventually
from velocity.py.cluster.node import (
    log_store,
    retention,
)
from velocity.py.cluster.raft.log import RaftLog
from velocity.py.cluster.raft.members import Members
from velocity.py.tools.simulation.disks import SimulatedLogStore

MEMBERS = Members(("n1",))


def step(log, luck, share):
    somewhere = log.first_index + int(share * (log.last_index - log.first_index))
    if luck < 0.6:
        log.add(b"\x10" * int(1 + 100 * share), log.last_index + 1, log.term)
    elif luck < 0.7:
        log.setCurrentTerm(log.term + 1, "n1" if share < 0.5 else None)
    elif luck < 0.8 and log.commit_index <= somewhere < log.last_index:
        log.deleteEntriesFrom(somewhere + 1 - log.first_index)
    elif luck < 0.9:
        log.compact(somewhere)
    else:
        log.align_with_state(somewhere + int(4 * share), log.term + 1, MEMBERS)


def test_log_store_matches_its_model(tmp_path, monkeypatch):
    monkeypatch.setattr(log_store, "BATCH_BYTES", 300)
    choose, model = random.Random(1), RaftLog(SimulatedLogStore(MEMBERS, 1))
    for _ in range(12):
        disk = log_store.EngineLogStore(str(tmp_path / "journal"), "n1", MEMBERS, 1)
        real = RaftLog(disk)
        assert (real.term, real.vote, real.entries, real.size) == (
            model.term,
            model.vote,
            model.entries,
            model.size,
        )
        real.commit_index = model.commit_index
        for _ in range(25):
            chosen = choose.random(), choose.random()
            for log in (real, model):
                step(log, *chosen)
        real.sync()
        disk.close()


def test_large_entries_are_compacted(tmp_path, monkeypatch):
    monkeypatch.setattr(retention, "RETAINED_BYTES", 100_000)
    with Cluster(tmp_path, 1) as cluster:
        files = cluster.nodes["n1"].create_collection("files", consistency="strong")
        for n in range(30):
            files.put("a", {"n": n, "data": bytes(30_000)})
        log = cluster.nodes["n1"]._backend.node._consensus.log
        eventually(lambda: sum(len(row.command) for row in log.entries) <= 2 * 100_000)
        cluster.stop("n1")
        assert cluster.start("n1")["files"]["a"]["n"] == 29
