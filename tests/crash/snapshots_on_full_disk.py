"""Overwrites documents on a file system that cannot also hold their old versions.

Run by test_full_disk.py, with /mnt as the small file system.
"""

import os

import pytest

import velocity

COUNT = 5500


def rewrite(jobs, turn):
    for n in range(COUNT):
        jobs.put(f"j{n}", {"n": n, "turn": turn, "pad": os.urandom(1000)})


with velocity.open("/mnt/data", storage_mode="persistent", cache_size=1) as db:
    jobs = db.create_collection("jobs")
    rewrite(jobs, 0)
    old, cursor = db.snapshot()["jobs"], jobs.cursor(batch_size=10)
    cursor.fetchmany(1500)
    for turn in 1, 2, 3:
        rewrite(jobs, turn)
    with pytest.raises(velocity.HistoryLostError, match="disk is full"):
        old.get("j1")
    with pytest.raises(velocity.HistoryLostError, match="disk is full"):
        list(cursor)
    assert db.stats().extra["snapshot_disk"] == 0
