"""Change streams on a sharded cluster: their events, order and positions."""

import asyncio
import os
import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime, timedelta, timezone

import pytest

import velocity
import velocity.aio
from support.mongodb import TIMEOUT
from support.store import contents
from support.waiting import DEADLINE, eventually, run_async, waitpid
from support.watching import drain, places, plain, replay
from velocity.py.mongodb.streams.sequences import RANKS

IDS = [f"u{n}" for n in range(16)]  # both shards have some


@pytest.fixture
def users(db):
    return db.create_collection("users")


def write_randomly(db, seed, count):
    chance, users = random.Random(seed), db["users"]
    for n in range(count):
        id, fields, kind = chance.choice(IDS), {"writer": seed, "n": n}, chance.random()
        if kind < 0.7:
            users.put(id, fields)
        elif kind < 0.85:
            users.delete(id)
        else:
            users.put_many((id, fields) for id in chance.sample(IDS, 3))


@pytest.mark.parametrize("count", [5, pytest.param(25, marks=pytest.mark.slow)])
def test_concurrent_writes_resume_from_every_event_on_another_client(count, url, db, other, users):
    start = db.stats().sequence
    with users.watch() as watch, ThreadPoolExecutor(8) as pool:
        writers = [pool.submit(write_randomly, (db, other)[n % 2], n, count) for n in range(4)]
        events = []
        while not all(writer.done() for writer in writers):
            events += drain(watch)
        assert [writer.result(DEADLINE) for writer in writers] == [None] * 4
        events += drain(watch)
        places(events)
        assert replay(events) == contents(users)

        def rest(since):
            with other["users"].watch(since=since) as resumed:
                return drain(resumed)

        for n, found in enumerate([pool.submit(rest, since) for since in (start, *events)]):
            assert found.result(DEADLINE) == events[n:]


def test_writes_with_one_cluster_time_have_positions_of_their_own(db, other, users):
    """Without a transaction, the shards often log their parts of a bulk write at the same time."""
    watch, events = users.watch(), []

    def sharing_a_time():
        with velocity.open() as source:
            documents = source.create_collection("users")
            documents.put_many((id, {}) for id in IDS)
            db._backend.load(users, list(documents.scan()))
        events[:] = drain(watch)
        return any(event.sequence % RANKS for event in events)

    eventually(sharing_a_time)
    assert sorted(event.id for event in events) == sorted(IDS)
    places(events)
    n = next(n for n, event in enumerate(events) if event.sequence % RANKS)
    for since in (events[n - 1], events[n - 1].sequence):
        with other["users"].watch(since=since) as resumed:
            assert drain(resumed) == events[n:]


def test_a_batch_over_several_shards_resumes_in_its_middle(db, other, users):
    with users.watch() as watch:
        users.insert_many((f"u{n}", {"n": n}) for n in range(2500))
        events = drain(watch)
    assert all(db.stats().extra["shard_documents"].values())
    assert sorted(event.document["n"] for event in events) == list(range(2500))
    places(events)
    for n in (0, 1300, 2499):
        with other["users"].watch(since=events[n]) as resumed:
            assert drain(resumed) == events[n + 1 :]


def test_an_acknowledged_write_is_visible_although_a_shard_is_idle(db, other):
    queue = db.create_collection("queue", shard=False)
    with other["queue"].watch() as watch:
        for n in range(5):
            queue.put("a", {"n": n})
            assert watch.next(timeout=0).document["n"] == n
        assert watch.next(timeout=0) is None


def test_the_sequence_of_stats_separates_the_past_from_the_future(db, other, users):
    users.put_many((id, {"past": True}) for id in IDS)
    sequence = other.stats().sequence
    users.put_many((id, {"past": False}) for id in IDS)
    with users.watch(since=sequence) as watch:
        assert [event.document["past"] for event in drain(watch)] == [False] * len(IDS)
    with pytest.raises(velocity.HistoryLostError, match="beyond the end"):
        users.watch(since=2**63 - 1)


def test_internal_writes_have_no_events(db, users):
    users.put("a", {"n": 1})
    with users.watch() as watch:
        with db.transaction() as transaction:
            transaction.get("users", "a")
            transaction.get("users", "absent")
            transaction.count("users", {"n": 1})
            transaction.put("users", "b", {"n": 2})
        assert not users.compare_and_swap("a", {"n": 0}, {"n": 3}).success
        users.create_index("n", unique=True)
        users.evolve(velocity.Schema().add_field("n", "int"))
        with pytest.raises(velocity.UniqueError):
            users.put("c", {"n": 1})
        users.put("a", {"n": 1})
        assert plain(drain(watch)) == [("insert", "b", {"n": 2}, 1), ("update", "a", {"n": 1}, 2)]


@pytest.mark.parametrize("size", [9 << 20, pytest.param((16 << 20) - 400, marks=pytest.mark.slow)])
def test_a_large_document_does_not_break_the_stream(size, users):
    with users.watch() as watch:
        users.insert("a", {"text": "a" * size})
        users.update("a", {"text": "b" * size})
        users.update("a", {"n": 1})
        users.delete("a")
        events = drain(watch)
    assert [event.kind for event in events] == ["insert", "update", "update", "delete"]
    counts = [event.document["text"].count(each) for event, each in zip(events, "abb")]
    assert counts == [size] * 3


def test_the_offsets_of_many_times_do_not_break_the_stream(users):
    times = [datetime(2020, 1, 1, tzinfo=timezone(timedelta(hours=2)))] * 20_000
    users.put("a", {"text": "a" * ((16 << 20) - 700_000), "times": times})
    with users.watch() as watch:
        users.update("a", {"n": 1})
        assert [(event.kind, event.version) for event in drain(watch)] == [("update", 2)]


def test_a_batch_has_one_event_for_each_id_whose_kind_agrees_with_its_version(db, users):
    with users.watch() as watch:
        users.put_many(("a", {"n": n}) for n in range(3))
        insert = velocity.BatchOperation("insert", "users", id="b", fields={})
        db.batch([insert, velocity.BatchOperation("delete", "users", id="b")])
        assert plain(drain(watch)) == [("update", "a", {"n": 2}, 3)]


def test_filtered_events_equal_those_of_the_embedded_engine(db):
    filters = [None, {"n": {"$gte": 2}}, {"_id": {"$in": IDS[:2]}}, {"~odd": {"$exists": True}}]

    def events_of(db):
        users, chance = db.create_collection("users"), random.Random(1)
        watches = [users.watch(filter) for filter in filters]
        for _ in range(60):
            id, n = chance.choice(IDS[:4]), chance.randrange(4)
            calls = [
                (users.put, {"n": n, "~odd": {"a.b": [n]}}),
                (users.insert, {"n": n, "_v": n}),
                (users.replace, {"n": n}),
                (users.update, {"$inc": {"n": 1}}),
                (users.update, {"$push": {"list": n}}),
                (users.delete,),
            ]
            write, *arguments = chance.choice(calls)
            with suppress(velocity.NotFoundError, velocity.DuplicateKeyError):
                write(id, *arguments)
        return [plain(drain(watch)) for watch in watches]

    with velocity.open() as embedded:
        expected = events_of(embedded)
    assert all(expected) and events_of(db) == expected


def test_a_drop_ends_the_watches_of_that_collection_only(db, other, users):
    kept = db.create_collection("kept", shard=False)
    dropped, continued = users.watch(), kept.watch()
    users.put("a", {})
    last = dropped.next(DEADLINE)
    other.drop_collection("users")
    again = other.create_collection("users", shard=False)
    again.put("b", {})
    kept.put("c", {})
    for _ in range(2):
        with pytest.raises(velocity.NotFoundError, match="'users' was dropped"):
            dropped.next(0)
    with pytest.raises(velocity.NotFoundError):
        users.watch(since=last)
    assert [event.id for event in drain(continued)] == ["c"]


def test_a_document_of_another_program_fails_only_its_own_watch(db, users):
    kept = db.create_collection("kept", shard=False)
    failing, continued = users.watch(), kept.watch()
    users._source.documents.insert_one({"_id": "a", "_v": 1}, bypass_document_validation=True)
    kept.put("b", {})
    with pytest.raises(velocity.CorruptionError, match="not written by VelocityDB"):
        failing.next(0)
    assert [event.id for event in drain(continued)] == ["b"]


def test_asyncio_waits_resumes_and_loses_nothing_to_a_cancellation(url, users):
    async def main():
        async with velocity.aio.connect(url, timeout=TIMEOUT) as db:
            events = []
            async with db.watch("users") as watch:
                for id in IDS[:4]:
                    waiting = asyncio.create_task(watch.next())
                    await asyncio.sleep(0)
                    waiting.cancel()
                    await db["users"].put(id, {})
                    events.append(await watch.next(timeout=0))
                waiting = asyncio.create_task(watch.next())
                await db["users"].delete(IDS[0])
                events.append(await waiting)
                waiting = asyncio.create_task(watch.next())
                await asyncio.sleep(0)
            assert await waiting is None
            assert [event.id for event in events] == [*IDS[:4], IDS[0]]
            async with db.watch("users", since=events[1]) as watch:
                assert [await anext(watch) for _ in range(3)] == events[2:]

    run_async(main())


def test_a_watch_continues_in_both_processes_after_a_fork(users):
    watch = users.watch()
    users.put("before", {})
    assert watch.next(DEADLINE).id == "before"
    if (pid := os.fork()) == 0:
        status = 1
        try:
            users.put("child", {})
            status = int([event.id for event in drain(watch)] != ["child"])
        finally:
            os._exit(status)
    assert waitpid(pid)[1] == 0
    assert [event.id for event in drain(watch)] == ["child"]
