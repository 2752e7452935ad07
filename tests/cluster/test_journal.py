"""The journal's disk holds what the simulation's model of it holds, and the journal stays small."""

from __future__ import annotations

import random

import pytest

pytest.importorskip("pysyncobj")

from support.cluster.clusters import Cluster  # noqa: E402
from support.waiting import eventually  # noqa: E402
from velocity.py.cluster.node import log_store as journal_disk  # noqa: E402
from velocity.py.cluster.node import node
from velocity.py.cluster.raft.log import Journal  # noqa: E402
from velocity.py.cluster.raft.members import Members  # noqa: E402
from velocity.py.simulation.disks import LogDisk  # noqa: E402

MEMBERS = Members(("n1",))


def step(journal, luck, share):
    somewhere = journal.first + int(share * (journal.last - journal.first))
    if luck < 0.6:
        journal.add(b"\x10" * int(1 + 100 * share), journal.last + 1, journal.term)
    elif luck < 0.7:
        journal.setCurrentTerm(journal.term + 1, "n1" if share < 0.5 else None)
    elif luck < 0.8 and journal.commit <= somewhere < journal.last:
        journal.deleteEntriesFrom(somewhere + 1 - journal.first)
    elif luck < 0.9:
        journal.drop(somewhere)
    else:
        journal.meet(somewhere + int(4 * share), journal.term + 1, MEMBERS)


def test_the_disk_is_as_its_model(tmp_path, monkeypatch):
    monkeypatch.setattr(journal_disk, "TOGETHER", 300)
    choose, model = random.Random(1), Journal(LogDisk(MEMBERS, 1))
    for _ in range(12):
        disk = journal_disk.JournalDisk(str(tmp_path / "journal"), "n1", MEMBERS, 1)
        real = Journal(disk)
        assert (real.term, real.vote, real.rows, real.size) == (
            model.term,
            model.vote,
            model.rows,
            model.size,
        )
        real.commit = model.commit
        for _ in range(25):
            chosen = choose.random(), choose.random()
            for journal in (real, model):
                step(journal, *chosen)
        real.sync()
        disk.close()


def test_large_entries_do_not_pile_up(tmp_path, monkeypatch):
    monkeypatch.setattr(node, "KEPT_BYTES", 100_000)
    with Cluster(tmp_path, 1) as cluster:
        files = cluster.nodes["n1"].create_collection("files", consistency="strong")
        for n in range(30):
            files.put("a", {"n": n, "data": bytes(30_000)})
        journal = cluster.nodes["n1"]._node._consensus.journal
        eventually(lambda: sum(len(row.command) for row in journal.rows) <= 2 * 100_000)
        cluster.stop("n1")
        assert cluster.start("n1")["files"]["a"]["n"] == 29
