"""Writes by filter beside other writers, which run between the steps of the search."""

import random
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.threads import run_threads
from support.waiting import DEADLINE
from velocity._core import engine
from velocity.py.api.writes import id_spool
from velocity.py.api.writes.filtered_writes import take
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.embedded.streams import Stream

COUNT = 700  # several steps of an index walk
TENANT = {"tenant": 1}
UPDATES = {
    "core": {"$inc": {"done": 1, "seen": 10_000}},
    "resolved": [{"$set": {"done": {"$add": ["$done", 1]}, "seen": {"$add": ["$seen", 10_000]}}}],
    "python": {"$inc": {"done": 1, "seen": 10_000}, "$currentDate": {"at": {"$type": "date"}}},
}


class Interleaved(EmbeddedCollection):
    """Runs `rival` after each step of the first search."""

    rival = None

    def _match_steps(self, filter, wanted=None):
        rival, self.rival = self.rival, None
        if rival is None:
            yield from super()._match_steps(filter, wanted)
            return
        for step in Stream(self, filter, (), 0, 100).headers(100):  # a short first step
            assert len(step) < COUNT
            rival()
            yield step


def sessions(db):
    c = db.create_collection("sessions")
    c.create_index(["tenant", "seen"])
    c.put_many((f"k{n}", {"tenant": n % 2, "seen": n, "done": 0}) for n in range(2 * COUNT))
    return c


def interleaved(**settings):
    return velocity.VelocityDB(backend=EmbeddedBackend(velocity.Config(**settings), Interleaved))


def random_writes(c, rng, count, unstable):
    for _ in range(count):
        id, kind = f"k{rng.randrange(2 * COUNT + 50)}", rng.random()
        if kind < 0.8 and id in c:
            c.update(id, {"seen": rng.choice([-1, 5000]) * rng.random()})  # behind or ahead
            continue
        unstable.add(id)
        if kind < 0.87:
            c.delete(id)
        else:
            c.put(id, {"tenant": rng.randrange(2), "seen": -1, "done": 0})


@pytest.mark.parametrize("batch_size", [None, 100])
@pytest.mark.parametrize("update", UPDATES.values(), ids=UPDATES)
@pytest.mark.parametrize("writes", [20, 800], ids=["few changes", "more than are remembered"])
def test_each_match_is_updated_once(writes, update, batch_size):
    rng, unstable = random.Random(writes), set()
    with interleaved(max_memory=2 << 20) as db:
        c = sessions(db)
        c.rival = lambda: random_writes(c, rng, writes, unstable)
        count = c.update_where(TENANT, update, batch_size=batch_size)
        assert unstable and count == c.count(TENANT)
        assert [each.id for each in c.scan() if each["done"] != each["tenant"]] == []


@pytest.mark.parametrize("batch_size", [None, 100])
@pytest.mark.parametrize("limit", [None, 300])
def test_deletes_replace_the_matches_that_are_gone(limit, batch_size):
    rng = random.Random(1)
    with interleaved() as db:
        c, sizes = sessions(db), []

        def rival():
            random_writes(c, rng, 100, set())
            sizes.append((c.count(TENANT), c.count({"tenant": 0})))

        c.rival = rival
        count = c.delete_where(TENANT, limit=limit, batch_size=batch_size)
        matches, others = sizes[-1]
        assert count == (limit or matches)
        assert (c.count(TENANT), c.count({"tenant": 0})) == (matches - count, others)


def test_each_batch_gets_only_its_part_of_a_list_of_ids():
    filters = []

    class Recording(EmbeddedCollection):
        def delete_where(self, filter, **options):
            if options.keys().isdisjoint({"batch_size", "limit"}):  # one batch
                filters.append(filter)
            return super().delete_where(filter, **options)

    with velocity.VelocityDB(backend=EmbeddedBackend(velocity.Config(), Recording)) as db:
        ids = [f"k{n}" for n in range(100, 700)]
        assert sessions(db).delete_where({"_id": {"$in": ids}}, batch_size=200) == 600
        assert filters == [{"_id": {"$in": ids[at : at + 200]}} for at in (0, 200, 400)]


def test_upsert_finds_a_match_that_moves_behind_the_search():
    with interleaved() as db:
        c, last = sessions(db), f"k{2 * COUNT - 1}"
        c.update(last, {"mark": 1})
        c.rival = lambda: c.update(last, {"seen": -1})
        assert c.update_where({**TENANT, "mark": 1}, {"done": 1}, upsert=True) == 1
        assert [each.id for each in c.find({"done": 1})] == [last]


@pytest.mark.parametrize("update", UPDATES.values(), ids=UPDATES)
def test_update_finishes_beside_constant_writers(update):
    with velocity.open() as db:
        c, done = sessions(db), threading.Event()

        def work(number):
            if number == 0:
                try:
                    return [c.update_where(TENANT, update) for _ in range(3)]
                finally:
                    done.set()
            rng, writes = random.Random(number), 0
            while not done.is_set():
                c.update(f"k{rng.randrange(2 * COUNT)}", {"$inc": {"visits": 1, "seen": -3000}})
                writes += 1
            return writes

        counts, *writes = run_threads(work, 3)
        assert counts == [COUNT] * 3 and c.count({"done": 3}) == COUNT
        assert sum(each.get("visits", 0) for each in c.scan()) == sum(writes)


def test_call_that_always_conflicts_finishes_under_the_lock():
    with velocity.open() as db, ThreadPoolExecutor(1) as pool:
        c, rivals = db.create_collection("c"), []
        c.put("a", {"n": 0})

        def before_write(document):
            write = c.update_where, {}, {"$inc": {"n": 1}}
            rivals.append(pool.submit(*write, timeout=None if len(rivals) < 3 else 0.01))
            rivals[-1].exception(DEADLINE)
            return document

        assert take(c, {}, None, before_write)["n"] == 3
        assert isinstance(rivals[3].exception(DEADLINE), velocity.QueryTimeoutError)


REPEATED = {
    "update_where": lambda c, n: c.update_where({"tenant": 1, "seen": n}, {"$inc": {"done": 1}}),
    "delete_where": lambda c, n: c.delete_where({"tenant": 1, "seen": n}),
    "find_one_and_delete": lambda c, n: c.find_one_and_delete({"tenant": 1, "seen": n}),
    "upsert": lambda c, n: c.update(f"new{n}", {"$inc": {"done": 1}}, upsert=True),
}


@pytest.mark.parametrize("call", REPEATED.values(), ids=REPEATED)
def test_repeated_call_stays_in_the_core(call):
    with velocity.open() as db, velocity.open() as other, other.transaction():
        c = sessions(db)
        assert call(c, 1)
        called = []
        sys.setprofile(lambda frame, event, _: event == "call" and called.append(frame.f_code))
        try:
            assert call(c, 3)
        finally:
            sys.setprofile(None)
        assert called == [call.__code__]


@pytest.mark.parametrize("mask", [2**64 - 1, 0xFF << 56], ids=["distinct", "colliding"])
def test_cold_matches_are_written_from_their_own_records(mask, tmp_path):
    engine.hash_mask_set(mask)
    try:
        with velocity.open(tmp_path, storage_mode="persistent", cache_size=1) as db:
            c = db.create_collection("c")
            c.put_many((f"k{n}", {"n": n, "text": f"{n:>9}" * 1000}) for n in range(400))
            assert c.update_where({"n": {"$gte": 100}}, {"$inc": {"n": 1000}}) == 300
            assert c.delete_where({"n": {"$mod": [2, 0]}}) == 200
            assert {each.id: (each["n"] % 1000, int(each["text"][:9])) for each in c.scan()} == {
                f"k{n}": (n, n) for n in range(1, 400, 2)
            }
    finally:
        engine.hash_mask_set(2**64 - 1)


def test_spool_sorts_more_ids_than_it_keeps(monkeypatch):
    monkeypatch.setattr(id_spool, "RUN_BYTES", 1000)
    monkeypatch.setattr(id_spool, "MERGED_MAX", 3)
    rng, spool = random.Random(1), id_spool.IdSpool()
    ids = [rng.choice("aé\0😀") + str(rng.randrange(2000)) for _ in range(9000)]
    spool.add(ids)
    assert len(spool._runs) > 9 and list(spool.distinct()) == sorted(set(ids))
    spool.close()


def test_batches_fail_before_any_write_without_a_temporary_file(monkeypatch, tmp_path):
    monkeypatch.setattr(id_spool, "RUN_BYTES", 1000)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "missing"))
    with velocity.open() as db:
        c = sessions(db)
        with pytest.raises(velocity.StorageError, match="temporary file.*Nothing was changed"):
            c.delete_where({}, batch_size=10)
        assert len(c) == 2 * COUNT
