"""Health, counters, flush, compaction, verify, and a copy of the files of an open database."""

import shutil

import velocity
from velocity import Health, Stats, VerifyReport

db = velocity.open("files", storage_mode="persistent", sync_writes=True)
users = db.create_collection("users")
for turn in range(3):
    users.put_many((f"u{n}", {"turn": turn, "text": "x" * 200}) for n in range(1000))
users["u1"], users.get("u2")
health, stats = db.health(), db.stats()
assert (
    isinstance(health, Health)
    and health.ok
    and health.checks
    and all(isinstance(text, str) for text in health.checks.values())
)
assert isinstance(stats, Stats) and (stats.collections, stats.documents) == (1, 1000)
assert stats.memory_usage > 0 and stats.disk_usage > 0 and stats.uptime > 0 and stats.segments >= 1
assert (
    stats.cache_hits + stats.cache_misses > 0
    and 0 <= stats.cache_hit_ratio <= 1
    and 0 < stats.garbage_ratio < 1
)
assert (
    stats.live_bytes > 0
    and stats.garbage_bytes > 0
    and stats.sequence >= 3
    and stats.durable_sequence == stats.sequence
)
assert stats.expired == 0 and stats.compactions >= 0 and isinstance(stats.extra, dict)
assert db.compact() > 0 and db.stats().garbage_ratio < stats.garbage_ratio
db.flush()
with open("files/MANIFEST", "rb") as file:
    before = file.read()
shutil.copytree("files", "copy")
with open("files/MANIFEST", "rb") as file:
    assert file.read() == before
report = velocity.verify(path="copy")
assert (
    isinstance(report, VerifyReport)
    and report.ok
    and report.records >= 1000
    and report.errors == []
)
with velocity.open("copy") as copy:
    assert len(copy["users"]) == 1000 and copy["users"]["u7"]["turn"] == 2
assert velocity.verify("files").ok  # also while it is open
db.close()
