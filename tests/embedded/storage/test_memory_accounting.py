"""stats() counts the memory of collections, and dropping or expiry frees it."""

import pytest

from support.store import contents
from support.waiting import eventually


def test_drop_frees_memory(db):
    before = db.stats().memory_usage
    db.create_collection("big").put_many((f"u{n}", {"text": "x" * 500}) for n in range(8000))
    grown = db.stats().memory_usage
    db.drop_collection("big")
    db.create_collection("small").insert("a", {})
    assert db.stats().memory_usage < before + (grown - before) / 2 + 4_000_000


def test_many_small_collections(durable):
    db = durable.open()
    for n in range(300):
        db.create_collection(f"c{n:03}").insert("a", {f"field{n}": n})
    memory = db.stats().memory_usage
    db = durable.reopen()
    assert db.list_collections() == [f"c{n:03}" for n in range(300)]
    assert all(db[f"c{n:03}"]["a"].fields == {f"field{n}": n} for n in range(300))
    assert memory < 300 * 40_000 + 10_000_000


@pytest.mark.needs("large_writes")
def test_expiry_frees_memory_and_updates_counts(db):
    users = db.create_collection("users")
    users.insert("kept", {"n": 1})
    before = db.stats().memory_usage
    users.put_many(((f"u{n}", {"text": "x" * 400}) for n in range(20_000)), ttl=0.3)
    eventually(lambda: db.stats().documents == 1)
    eventually(lambda: db.stats().extra["record_memory"] < 100_000)
    # The write buffer takes at most 8 MiB.
    eventually(lambda: db.stats().memory_usage < before + 9_000_000)
    assert contents(users) == {"kept": (1, {"n": 1})}
