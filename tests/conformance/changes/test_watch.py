"""collection.watch in each storage mode: event order, blocking, closing and filters."""

import asyncio
import threading

import pytest

import velocity
from support.store import contents
from support.waiting import DEADLINE, join, run_async
from support.watching import drain, places, plain, replay, take
from velocity import BatchOperation, ChangeEvent, DatabaseClosedError, NotFoundError, QueryError
from velocity._core.usage import unchecked

pytestmark = pytest.mark.needs("watch")


@pytest.fixture
def comparable(backend):
    """Makes a list of the results of batches, sorted if the backend does not keep their order."""
    return sorted if "ordered_batches" in backend.lacks else list


@pytest.mark.needs("atomic")
def test_each_write_method_emits_an_event(db, users, comparable):
    other = db.create_collection("other")
    with users.watch() as watch:
        users.insert("a", {"n": 1})
        other.insert("a", {"n": "other"})
        users.put("a", {"n": 2})
        users.update("a", {"m": 1})
        users.update("a", {"$inc": {"n": 1}})
        users.replace("a", {"n": 9})
        users.compare_and_swap("a", {"n": 9}, {"n": 10})
        users.compare_and_swap("a", {"n": 9}, {"n": 11})
        users.delete("a")
        users.delete("a")
        users.put("a", {})
        with db.transaction() as tx:
            tx.put("users", "b", {"n": 1})
            tx.put("other", "b", {})
            tx.delete("users", "a")
        events = drain(watch)
    assert plain(events[:-2]) == [
        ("insert", "a", {"n": 1}, 1),
        ("update", "a", {"n": 2}, 2),
        ("update", "a", {"n": 2, "m": 1}, 3),
        ("update", "a", {"n": 3, "m": 1}, 4),
        ("update", "a", {"n": 9}, 5),
        ("update", "a", {"n": 10}, 6),
        ("delete", "a", None, 6),
        ("insert", "a", {}, 1),
    ]
    transaction = [("insert", "b", {"n": 1}, 1), ("delete", "a", None, 1)]
    assert comparable(plain(events[-2:])) == comparable(transaction)
    places(events)
    assert events[0].document.created == events[0].document.modified


@pytest.mark.needs("atomic", "ordered_batches")
def test_events_of_a_transaction_share_one_sequence_number(db, users):
    db.create_collection("other")
    users.put("a", {})
    with users.watch() as watch:
        with db.transaction() as tx:
            tx.put("users", "b", {"n": 1})
            tx.put("other", "b", {})
            tx.delete("users", "a")
        first, second = places(drain(watch))
    assert first[0] == second[0]


@pytest.mark.needs("atomic", "sequence_numbers")
def test_stats_sequence_matches_the_last_event(db, users):
    with users.watch() as watch:
        users.put("a", {})
        with db.transaction() as tx:
            tx.put("users", "b", {})
        assert drain(watch)[-1].sequence == db.stats().sequence


@pytest.mark.needs("sequence_numbers")
def test_events_of_a_large_batch_share_one_sequence_number(db, users):
    watch = users.watch()
    before = db.stats().sequence
    users.insert_many((f"u{n}", {"n": n, "text": "x" * 500}) for n in range(3000))
    events = drain(watch)
    assert [event.document["n"] for event in events] == list(range(3000))
    assert {event.sequence for event in events} == {before + 1}
    places(events)


@pytest.mark.needs("space")
def test_large_document_is_delivered(users):
    watch = users.watch()
    users.put("large", {"text": "x" * 3_000_000})
    users.put("small", {})
    assert [(e.id, len(e.document.get("text", ""))) for e in drain(watch)] == [
        ("large", 3_000_000),
        ("small", 0),
    ]


@pytest.mark.needs("timely_expiry")
def test_expiry_emits_an_expire_event(users):
    watch = users.watch()
    users.insert("short", {"n": 1}, ttl=0.05)
    users.insert("kept", {"n": 1}, ttl=1000)
    users.delete("kept")
    events = take(watch, 4)
    assert sorted(event.kind for event in events) == ["delete", "expire", "insert", "insert"]
    expired = next(event for event in events if event.kind == "expire")
    assert (expired.id, expired.document, expired.version) == ("short", None, 1)


def test_failed_batch_emits_no_events(db, users):
    users.insert("there", {})
    watch = users.watch()
    with pytest.raises(velocity.DuplicateKeyError):
        db.batch(
            [
                BatchOperation("insert", "users", id="new", fields={}),
                BatchOperation("insert", "users", id="there", fields={}),
            ]
        )
    assert drain(watch) == []


def test_watch_omits_earlier_changes(users):
    users.insert("before", {})
    watch = users.watch()
    users.insert("after", {})
    assert [event.id for event in drain(watch)] == ["after"]


def test_event_is_an_immutable_snapshot(users):
    watch = users.watch()
    users.put("a", {"n": 1})
    users.put("a", {"n": 2})
    first = watch.next(0)
    users.put("a", {"n": 3})
    assert first.document["n"] == 1
    assert isinstance(first, ChangeEvent)
    with pytest.raises(AttributeError):
        first.kind = "other"


def test_next_blocks_until_a_change_or_the_timeout(users):
    watch = users.watch()
    assert watch.next(0) is None
    assert watch.next(0.02) is None
    heard = []
    thread = threading.Thread(target=lambda: heard.append(watch.next()))  # no deadline: joined
    thread.start()
    users.put("a", {})
    join(thread)
    assert [event.id for event in heard] == ["a"]


def test_close_wakes_a_waiting_thread(users):
    watch = users.watch()
    ended = []
    thread = threading.Thread(target=lambda: ended.append(list(watch)))
    thread.start()
    watch.close()
    join(thread)
    watch.close()
    assert ended == [[]] and watch.closed
    users.put("a", {})
    assert watch.next(DEADLINE) is None and list(watch) == []


@pytest.mark.parametrize("waiting", [False, True])
def test_next_raises_when_the_database_closes(waiting, store):
    db = store.open()
    watch = db.create_collection("users").watch()
    errors = []

    def wait():
        try:
            watch.next()  # no deadline: joined with one
        except DatabaseClosedError as error:
            errors.append(error)

    thread = threading.Thread(target=wait)
    if waiting:
        thread.start()
    db.close()
    if not waiting:
        thread.start()
    join(thread)
    assert len(errors) == 1
    watch.close()


def test_next_raises_when_the_collection_is_dropped(db, users):
    watch = users.watch()
    errors = []

    def wait():
        try:
            watch.next()  # no deadline: joined with one
        except NotFoundError as error:
            errors.append(error)

    thread = threading.Thread(target=wait)
    thread.start()
    db.drop_collection("users")
    join(thread)
    assert len(errors) == 1
    again = db.create_collection("users")
    assert drain(again.watch()) == []
    with pytest.raises(NotFoundError):
        users.watch()


@pytest.mark.parametrize("since", ["1", 1.5, True, -1, 2**63, [1]])
def test_invalid_since_is_rejected(since, users):
    with pytest.raises(QueryError, match="since"):
        users.watch(since=since)


def test_database_watch_takes_a_collection_name(db, users):
    watch = db.watch("users", None, since=None)
    users.put("a", {})
    assert [event.id for event in drain(watch)] == ["a"]
    with pytest.raises(NotFoundError):
        db.watch("absent")


def test_concurrent_watches_get_the_same_replayable_events(db, users):
    watches = [users.watch() for _ in range(10)]
    for n in range(200):
        users.put(f"u{n % 30}", {"n": n})
        if n % 7 == 0:
            users.delete(f"u{n % 11}")
    first = drain(watches[0])
    assert replay(first) == contents(users)
    assert all(drain(watch) == first for watch in watches[1:])


# --- filters ----------------------------------------------------------------------------------


def test_filter_applies_to_the_document_after_the_change(users):
    watch = users.watch({"n": {"$gte": 10}, "kind": "a"})
    users.put("x", {"n": 10, "kind": "a"})
    users.update("x", {"n": 9})
    users.update("x", {"n": 11})
    users.update("x", {"kind": "b"})
    users.put("y", {"n": 10})
    users.delete("x")
    users.delete("y")
    assert plain(drain(watch)) == [
        ("insert", "x", {"n": 10, "kind": "a"}, 1),
        ("update", "x", {"n": 11, "kind": "a"}, 3),
        ("delete", "x", None, 4),
        ("delete", "y", None, 1),
    ]


def test_filter_matches_fields_first_written_later(users):
    watch = users.watch({"later.deep": 1})
    users.put("a", {"n": 1})
    users.put("b", {"later": {"deep": 1}})
    assert [event.id for event in drain(watch)] == ["b"]


def test_selective_filter_skips_other_changes(users):
    watch = users.watch({"n": {"$in": [7, 4321]}})
    for n in range(5000):
        users.put("a", {"n": n})
    assert [event.document["n"] for event in drain(watch)] == [7, 4321]
    assert watch.next(0.01) is None


def test_id_filter_also_applies_to_deletes(users, comparable):
    """Delete events are delivered only for the ids that the filter specifies."""
    users.put("kept", {"n": 1})
    watch = users.watch({"_id": {"$in": ["a", "kept"]}, "n": {"$gte": 1}})
    either = users.watch({"$or": [{"_id": "b"}, {"n": 5}]})
    unchecked(users.put_many, [("a", {"n": 1, "_id": "b"}), ("b", {"n": 1}), ("c", {"n": 5})])
    users.update("a", {"n": 0})
    users.delete_many(["a", "b", "kept"])
    seen = [(event.kind, event.id) for event in drain(watch)]
    assert comparable(seen) == comparable([("insert", "a"), ("delete", "a"), ("delete", "kept")])
    seen = [(event.kind, event.id) for event in drain(either)]
    deletes = [("delete", id) for id in ("a", "b", "kept")]
    assert comparable(seen) == comparable([("insert", "b"), ("insert", "c"), *deletes])
    with pytest.raises(QueryError):
        users.watch({"_id": {"$nonsense": 1}})


def test_regex_filter(users, comparable):
    watch = users.watch({"name": {"$regex": "^an+"}})
    users.put_many((name, {"name": name}) for name in ("ann", "bob", "anna", "man"))
    assert comparable(event.id for event in drain(watch)) == ["ann", "anna"]


@pytest.mark.parametrize("filter", [{"$nonsense": 1}, {"n": {"$gt": 1, "x": 2}}, 5, "n"])
def test_invalid_filter_is_rejected(filter, users):
    with pytest.raises(QueryError):
        users.watch(filter)


@pytest.mark.slow
@pytest.mark.parametrize("also", [{}, {"_id": {"$ne": "x"}}], ids=["", "with ids"])
def test_filter_error_is_raised_without_skipping_the_change(also, persistent):
    """A regex timeout is raised for that change, after the earlier changes are delivered."""
    users = persistent.open().create_collection("users")
    watch = users.watch({**also, "text": {"$regex": "^(a|a|aa)*$"}})
    users.put("before", {"text": "aa"})
    users.put("evil", {"text": "a" * 60 + "b"})
    assert watch.next(0).id == "before"
    for _ in range(2):
        with pytest.raises(QueryError):
            watch.next(0)


# --- asyncio ----------------------------------------------------------------------------------


def test_async_for(store):
    async def main():
        async with store.open_async() as db:
            users = await db.create_collection("users")

            async def write():
                for n in range(500):
                    await users.put(f"u{n}", {"n": n})

            async with users.watch() as watch:
                writer = asyncio.create_task(write())
                events = []
                async for event in watch:
                    events.append(event)
                    if len(events) == 500:
                        break
                await writer
                assert await watch.next(timeout=0.01) is None
            assert watch.closed
            assert [event async for event in watch] == []
            return events

    events = run_async(main())
    assert [event.document["n"] for event in events] == list(range(500))
    places(events)


@pytest.mark.parametrize(
    "timeout", [pytest.param(0, marks=pytest.mark.needs("same_process")), DEADLINE]
)
def test_a_cancelled_wait_loses_nothing(store, timeout):
    """On a client, a change may still be in flight to the thread of the cancelled wait."""

    async def main():
        async with store.open_async() as db:
            users = await db.create_collection("users")
            watch = db.watch("users")
            heard = []
            for n in range(50):
                waiting = asyncio.create_task(watch.next())
                await asyncio.sleep(0)
                await users.put("a", {"n": n})
                waiting.cancel()
                try:
                    heard.append(await waiting)
                except asyncio.CancelledError:
                    pass
                while len(heard) <= n:
                    heard.append(await watch.next(timeout=timeout))
            assert await watch.next(timeout=0) is None
            return [event.document["n"] for event in heard]

    assert run_async(main()) == list(range(50))
