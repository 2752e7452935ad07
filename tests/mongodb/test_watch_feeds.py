"""The streams behind the watches of one client: sharing, memory and closing."""

import threading
import tracemalloc
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.waiting import DEADLINE, eventually, join
from support.watching import drain, places, take
from velocity.py.mongodb.streams import feeds, subscription


def cursors(db):
    """The change streams that the router has open for a database."""
    connection = db._backend.connection
    pipeline = [
        {"$currentOp": {"localOps": True, "idleCursors": True}},
        {"$match": {"ns": {"$regex": rf"^{connection.database.name}\."}, "cursor.tailable": True}},
    ]
    return {each["cursor"]["cursorId"] for each in connection.client.admin.aggregate(pipeline)}


def running(db):
    return list(db._backend.watches._feeds.running)


def collections(db, count):
    return [db.create_collection(f"c{n}", shard=False) for n in range(count)]


def test_many_watches_share_one_stream(db):
    start, all_of = db.stats().sequence, collections(db, 3)
    for collection in all_of:
        collection.put("before", {})
    watches = [(each, each.watch(since=since)) for each in all_of for since in [start, *[None] * 5]]
    for collection in all_of:
        collection.put(collection.name, {})
    for n, (collection, watch) in enumerate(watches):
        expected = [collection.name] if n % 6 else ["before", collection.name]
        assert [event.id for event in take(watch, len(expected))] == expected

    def share_one():
        assert not any(watch._reader.read() for _, watch in watches)  # keeps them in use
        return len(running(db)) == len(cursors(db)) == 1

    eventually(share_one, every=0.05)


def test_watches_that_come_and_go_miss_nothing_and_starve_no_other(db):
    steady, *others = collections(db, 3)
    done = threading.Event()

    def write_and_read(collection):
        while not done.is_set():
            with collection.watch() as watch:
                version = collection.put("a", {})
                assert [event.version for event in drain(watch)] == [version]

    def only_open(collection):
        while not done.is_set():
            with collection.watch():
                collection.get("a")

    with steady.watch() as watch, ThreadPoolExecutor(4) as pool:
        tasks = [pool.submit(run, each) for each in others for run in (write_and_read, only_open)]
        try:
            for _ in range(5):
                versions = [steady.put("a", {}) for _ in range(10)]
                assert [event.version for event in take(watch, 10)] == versions
        finally:
            done.set()
        for task in tasks:
            task.result(DEADLINE)
        assert watch.next(0) is None


def test_a_slow_watch_queues_little_and_delays_no_other(db, monkeypatch):
    monkeypatch.setattr(subscription, "BACKLOG_MAX", 200_000)
    [users] = collections(db, 1)
    slow, fast, count, text = users.watch(), users.watch(), 100, "x" * 50_000
    tracemalloc.start()
    try:
        for n in range(count):
            users.put("a", {"text": text})
            if n % 20 == 19:
                assert [event.version for event in take(fast, 20)] == list(range(n - 18, n + 2))
        fast.close()
        eventually(lambda: not running(db))
        assert tracemalloc.get_traced_memory()[0] < count * len(text) / 3
    finally:
        tracemalloc.stop()
    events = []
    while event := slow.next(0):
        assert len(slow._reader._subscription.changes) <= 5
        events.append(event)
    assert [event.version for event in events] == list(range(1, count + 1))
    places(events)


def test_an_unused_watch_releases_its_stream_and_continues_later(db, monkeypatch):
    [users] = collections(db, 1)
    watch = users.watch()
    users.put("a", {})
    assert [event.id for event in drain(watch)] == ["a"]
    with monkeypatch.context() as patch:
        patch.setattr(feeds, "LINGER", 0)
        eventually(lambda: not running(db) and not cursors(db))
    users.put("b", {})
    assert [event.id for event in drain(watch)] == ["b"]


def test_closing_the_last_watch_closes_the_stream(db, monkeypatch):
    monkeypatch.setattr(feeds, "LINGER", 2 * DEADLINE)
    [users] = collections(db, 1)
    with users.watch():
        eventually(lambda: cursors(db))
        [feed] = running(db)
    join(feed.thread)
    eventually(lambda: not cursors(db))


def test_closing_the_database_ends_waits_and_threads(db, other):
    [users] = collections(db, 1)
    watch = users.watch()
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(watch.next, DEADLINE)
        eventually(lambda: cursors(other))
        [feed] = running(db)
        db.close()
        with pytest.raises(velocity.DatabaseClosedError):
            waiting.result(DEADLINE)
    join(feed.thread)
    watch.close()


def test_a_watch_continues_after_its_cursor_is_killed(db):
    [users] = collections(db, 1)
    with users.watch() as watch:
        users.put("a", {})
        assert [event.id for event in drain(watch)] == ["a"]
        killed = list(eventually(lambda: watch.next(0) or cursors(db)))
        db._backend.connection.database.command("killCursors", "$cmd.aggregate", cursors=killed)
        users.put("b", {})
        assert [event.id for event in drain(watch)] == ["b"]
        assert not cursors(db) & set(killed)
