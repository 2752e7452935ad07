"""Scans in id order: ranges, limits, and writes before and during a scan."""

import random
import threading
from itertools import islice

import pytest

from support.threads import run_threads
from velocity import BatchOperation


def ids_of(users):
    return [doc.id for doc in users.scan()]


def begin(db, count=1000):
    """A collection whose ids are kept in order."""
    users = db.create_collection("users")
    users.put_many((f"u{n:05}", {"n": n}) for n in range(count))
    assert len(ids_of(users)) == count
    return users


def test_every_kind_of_write_keeps_the_ids_in_order(db):
    users = begin(db, 500)
    model = {f"u{n:05}" for n in range(500)}
    chance = random.Random(1)
    for turn in range(1500):
        id = f"u{chance.randrange(800):05}"
        kind = chance.randrange(5)
        if kind == 0:
            users.put(id, {"turn": turn})
            model.add(id)
        elif kind == 1:
            users.delete(id)
            model.discard(id)
        elif kind == 2:
            more = [f"u{chance.randrange(800):05}" for _ in range(10)]
            users.put_many((id, {}) for id in more)
            model.update(more)
        elif kind == 3:
            less = [f"u{chance.randrange(800):05}" for _ in range(10)]
            users.delete_many(less)
            model.difference_update(less)
        elif id in model:
            users.update(id, {"turn": turn})
        if turn % 100 == 0:
            assert list(users) == sorted(model)
    assert list(users) == ids_of(users) == sorted(model)
    assert [doc.id for doc in users.scan(reverse=True)] == sorted(model, reverse=True)


def test_batch_that_deletes_and_reinserts_ids_keeps_the_order(db):
    users = begin(db, 100)

    def put(id):
        return BatchOperation("put", "users", id=id, fields={})

    def delete(id):
        return BatchOperation("delete", "users", id=id)

    db.batch(
        [
            delete("u00001"),
            put("u00001"),
            put("new"),
            delete("new"),
            put("u00002"),
            put("u00002"),
            put("again"),
            delete("again"),
            put("again"),
            delete("u00003"),
        ]
    )
    expected = {f"u{n:05}" for n in range(100)} - {"u00003"} | {"again"}
    assert ids_of(users) == sorted(expected)


@pytest.mark.needs("space")
def test_scan_sees_writes_ahead_of_it_and_yields_each_id_once(db):
    users = begin(db, 1000)
    scan = users.scan()
    seen = [doc.id for doc in islice(scan, 500)]
    users.put("a", {})
    users.put("u00000x", {})
    users.put("z", {})
    users.delete("u00999")
    users.delete("u00000")
    seen += [doc.id for doc in scan]
    assert seen == [f"u{n:05}" for n in range(999)] + ["z"]
    backwards = [doc.id for doc in users.scan(reverse=True)]
    assert backwards == sorted(users, reverse=True)


@pytest.mark.needs("atomic")
def test_deleting_while_iterating(db):
    users = begin(db, 1000)
    for id in users:
        users.delete(id)
    assert ids_of(users) == []
    users.put("a", {})
    assert users.popitem()[0] == "a"


def test_ranges_and_limits(db):
    users = begin(db, 1000)
    users.put_many((id, {}) for id in ["", "é", "éa", "\U0010ffff", "\U0010ffffx", "u", "v"] if id)
    every = list(users)
    for prefix, start, end in [
        ("u", None, None),
        ("u00", "u0005", None),
        ("é", None, None),
        ("\U0010ffff", None, None),
        (None, "u0099", "v"),
        ("u", "a", "b"),
        ("u1", None, None),
        (None, "v", "u"),
        ("", "", ""),
    ]:
        wanted = [
            id
            for id in every
            if id.startswith(prefix or "") and id >= (start or "") and (end is None or id < end)
        ]
        for limit in (None, 0, 1, 31, 32, 33, 300):
            for reverse in (False, True):
                found = users.scan(prefix, start, end, reverse=reverse, limit=limit)
                given = wanted[::-1] if reverse else wanted
                assert [doc.id for doc in found] == given[:limit]


def test_scan_skips_expired_documents(db):
    users = begin(db, 100)
    users.put_many([(f"e{n:03}", {}) for n in range(300)], ttl=1e-6)
    assert [doc.id for doc in users.scan(limit=3)] == ["u00000", "u00001", "u00002"]
    assert next(iter(users)) == "u00000"
    assert len(list(users)) == 100


@pytest.mark.needs("synchronous_api")
def test_id_order_is_built_correctly_during_concurrent_writes(db):
    """The scan yields each unchanged id once, and a later scan sees all concurrent writes."""
    users = db.create_collection("users")
    stay = {f"k{n:05}" for n in range(0, 40_000, 4)}
    model = stay | {f"k{n:05}" for n in range(1, 40_000, 4)}
    users.put_many((id, {}) for id in model)
    lock, done = threading.Lock(), threading.Event()

    def work(thread):
        if thread == 0:
            try:
                return ids_of(users)
            finally:
                done.set()
        chance = random.Random(thread)
        while not done.is_set():
            id = f"k{chance.randrange(1, 40_000, 4) + chance.randrange(2):05}"
            with lock:
                if id in model:
                    users.delete(id)
                    model.discard(id)
                else:
                    users.put(id, {})
                    model.add(id)
        return None

    seen = run_threads(work, 3)[0]
    assert seen == sorted(set(seen))
    assert stay <= set(seen)
    assert ids_of(users) == sorted(model)
