"""Resuming a change stream: across restarts, after compaction, and after falling behind."""

from dataclasses import replace

import pytest

import velocity
from support.store import contents
from support.waiting import eventually
from support.watching import drain, places, plain, replay
from velocity import HistoryLostError
from velocity._core.engine import with_commit_lock


def write(users, count=50):
    for n in range(count):
        users.put(f"u{n % 7}", {"n": n})
    users.put_many((f"m{n}", {"n": n}) for n in range(10))
    users.delete("u3")


@pytest.mark.needs("watch")
def test_since_zero_replays_everything_after_a_restart(durable):
    users = durable.open().create_collection("users")
    watch = users.watch()
    write(users)
    first = drain(watch)
    users = durable.reopen()["users"]
    again = drain(users.watch(since=0))
    assert plain(again) == plain(first) and places(again) == places(first)
    assert replay(again) == contents(users)


@pytest.mark.slow
@pytest.mark.needs("single_node", "watch")
@pytest.mark.parametrize("count", [0, 5000])
@pytest.mark.parametrize("restarts", [0, 2])
def test_dropping_a_collection_keeps_the_history_of_others(durable, count, restarts):
    db = durable.open()
    users = db.create_collection("users")
    write(users)
    before = places(drain(users.watch(since=0)))
    db.create_collection("staging").put_many((str(n), {"pad": "x" * 1000}) for n in range(count))
    db.drop_collection("staging")
    for _ in range(restarts):
        users = (db := durable.reopen())["users"]
    for passes in (1, 2, 3):  # of the background thread that also starts compactions
        users.put("timer", {}, ttl=0.05)
        eventually(lambda passes=passes: db.stats().expired >= passes)
    assert places(drain(users.watch(since=0)))[: len(before)] == before
    db.compact()
    assert db.stats().garbage_bytes < 100_000


@pytest.mark.needs("watch")
def test_resume_from_each_event(durable):
    users = durable.open().create_collection("users")
    write(users)
    users = durable.reopen()["users"]
    write(users)
    everything = drain(users.watch(since=0))
    for place, event in enumerate(everything):
        assert places(drain(users.watch(since=event))) == places(everything[place + 1 :])
        rest = [e for e in everything if e.sequence > event.sequence]
        assert places(drain(users.watch(since=event.sequence))) == places(rest)


@pytest.mark.needs("single_node", "watch")
def test_resume_across_segments_and_collections(small_segments, durable):
    db = durable.open()
    users, other = db.create_collection("users"), db.create_collection("other")
    for n in range(400):
        users.put(f"u{n}", {"n": n, "text": "x" * (n * 7 % 900)})
        other.put("a", {"n": n, "text": "y" * 300})
    assert db.stats().segments > 10
    events = drain(users.watch(since=0))
    assert [event.document["n"] for event in events] == list(range(400))
    middle = events[200]
    assert places(drain(users.watch(since=middle.sequence))) == places(events[201:])
    db = durable.reopen(db)
    assert places(drain(db["users"].watch(since=middle))) == places(events[201:])


@pytest.mark.needs("single_node", "watch")
def test_resume_inside_a_batch_larger_than_the_read_window(durable):
    users = durable.open().create_collection("users")
    users.insert_many((f"u{n}", {"n": n, "text": "x" * 1000}) for n in range(2000))
    events = drain(users.watch(since=0))
    for place in (0, 1, 70, 1000, 1998, 1999):
        assert places(drain(users.watch(since=events[place]))) == places(events[place + 1 :])


@pytest.mark.needs("sequence_numbers", "watch")
def test_sequence_beyond_the_log_raises_history_lost(db, users):
    users.put("a", {})
    newest = db.stats().sequence
    with pytest.raises(HistoryLostError, match=rf"beyond the end of the log \(sequence {newest}\)"):
        users.watch(since=newest + 1)
    if db.config.data_dir:
        assert drain(users.watch(since=newest)) == []


@pytest.mark.needs("sequence_numbers", "watch")
def test_event_beyond_the_log_raises_history_lost(db, users):
    """The event was lost in a power failure, so its replacement would be skipped as seen."""
    watch = users.watch()
    users.put("a", {})
    lost = replace(watch.next(0), sequence=db.stats().sequence + 1)
    with pytest.raises(HistoryLostError):
        users.watch(since=lost)


@pytest.mark.needs("sequence_numbers", "watch")
def test_compacted_history_raises_history_lost(durable):
    db = durable.open()
    users = db.create_collection("users")
    write(users)
    db.compact()
    with pytest.raises(HistoryLostError, match="removed by compaction") as caught:
        users.watch(since=0)
    floor = caught.value.floor
    assert 0 < floor <= db.stats().sequence
    watch = users.watch(since=floor)
    users.put("new", {"n": 1})
    assert plain(drain(watch)) == [("insert", "new", {"n": 1}, 1)]
    watch.close()
    db = durable.reopen(db)
    users = db["users"]
    with pytest.raises(HistoryLostError) as caught:
        users.watch(since=floor - 1)
    assert caught.value.floor == floor
    assert plain(drain(users.watch(since=floor))) == [("insert", "new", {"n": 1}, 1)]


@pytest.mark.needs("sequence_numbers", "watch")
def test_history_is_lost_when_compaction_removes_every_record(durable):
    """Compaction leaves no segment at all."""
    db = durable.open()
    users = db.create_collection("users")
    users.insert("a", {})
    users.delete("a")
    db.compact()
    with pytest.raises(HistoryLostError):
        users.watch(since=0)
    db = durable.reopen(db)
    with pytest.raises(HistoryLostError) as caught:
        db["users"].watch(since=0)
    assert caught.value.floor == db.stats().sequence
    watch = db["users"].watch(since=caught.value.floor)
    db["users"].insert("b", {})
    assert [event.id for event in drain(watch)] == ["b"]


@pytest.mark.needs("directory", "watch")
def test_compaction_retains_changes_that_a_stream_has_not_read(small_segments, durable):
    db = durable.open()
    users = db.create_collection("users")
    watch = users.watch()
    for n in range(600):
        users.put(f"u{n % 10}", {"n": n, "text": "x" * 200})
        if n % 100 == 99:
            db.compact()
    before = db.stats().disk_usage
    assert [event.document["n"] for event in drain(watch)] == list(range(600))
    db.compact()
    assert db.stats().disk_usage < before / 3
    users.put("u0", {"n": -1})
    assert [event.document["n"] for event in drain(watch)] == [-1]
    watch.close()


def test_memory_only_history_is_a_bounded_ring_buffer():
    with velocity.open(max_memory=8 << 20) as db:
        users = db.create_collection("users")
        slow, fast = users.watch(), users.watch()
        memory = db.stats().memory_usage
        for n in range(3000):
            users.put("a", {"n": n, "text": "x" * 1000})
            assert fast.next(0).document["n"] == n
        with pytest.raises(HistoryLostError, match="too far behind"):
            slow.next(0)
        assert db.stats().memory_usage < memory + (1 << 20)
        recent = fast.next  # still at the end
        users.put("a", {"n": -1})
        event = recent(0)
        assert event.document["n"] == -1
        late = users.watch(since=event.sequence - 100)
        assert [e.document["n"] for e in drain(late)] == [*range(2901, 3000), -1]
        with pytest.raises(HistoryLostError):
            users.watch(since=event.sequence - 2000)
        users.put_many((f"u{n}", {"text": "x" * 1000}) for n in range(700))  # more than the ring
        for watch in (fast, late):
            with pytest.raises(HistoryLostError):
                watch.next(0)
        fresh = users.watch()
        users.put("z", {})
        assert [e.id for e in drain(fresh)] == ["z"]
        for watch in (slow, fast, late, fresh):
            watch.close()


@pytest.mark.parametrize("during_commit", [False, True])
def test_ring_buffer_is_freed_with_the_last_stream(during_commit):
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put("a", {})
        before = db.stats().memory_usage
        watches = [users.watch()]
        assert db.stats().memory_usage > before
        with_commit_lock(db._backend.engine, watches.clear) if during_commit else watches.clear()
        assert db.stats().memory_usage == before
        with pytest.raises(HistoryLostError):
            users.watch(since=0)


def test_watch_raises_when_the_ring_buffer_exceeds_max_memory():
    with velocity.open(max_memory=4 << 20) as db:
        users = db.create_collection("users")
        with pytest.raises(velocity.MemoryLimitError):
            for n in range(100_000):
                users.put(f"u{n}", {"text": "x" * 1000})
        with pytest.raises(velocity.MemoryLimitError):
            users.watch()
        assert users.delete("u0") is True


@pytest.mark.needs("single_node", "watch")  # a cluster counts the segments of several engines
@pytest.mark.parametrize("id", [str, lambda _: "a"], ids=["inserts", "replacements"])
def test_merging_the_files_of_many_restarts_retains_recent_history(persistent, id):
    since = 0
    for n in range(70):
        with persistent.open(history_size=1000) as db:
            users = db.create_collection("users", if_not_exists=True)
            eventually(lambda db=db: db.stats().segments <= 33 + 6)
            events = drain(users.watch(since=since))
            assert [event.document["n"] for event in events] == [n - 1][:n]
            since = events[-1] if events else 0
            users.put(id(n), {"n": n})


@pytest.mark.needs("sequence_numbers", "watch")
def test_compacting_old_garbage_does_not_merge_the_newest_segments(persistent):
    with persistent.open() as db:
        db.create_collection("users").put("large", {"data": bytes(2 << 20)})
    for n in range(40):
        with persistent.open() as db:
            db["users"].put(str(n), {})
    with persistent.open() as db:
        holding = db["users"].watch(since=0)  # postpones the pass until the next open
        db["users"].put("large", {})
        since = db.stats().sequence
        db["users"].put("missed", {})
    holding.close()
    with persistent.open(history_size=1) as db:
        eventually(lambda: db.stats().segments < 12)
        assert [event.id for event in drain(db["users"].watch(since=since))] == ["missed"]
