"""Change streams under SIGKILL and disk errors deliver only committed changes, and can resume."""

import errno

import pytest

from support.faults import fault
from support.processes.children import spawn
from support.store import contents
from support.watching import drain, places, plain, replay, take
from velocity import CorruptionError, StorageError


@pytest.mark.slow
@pytest.mark.parametrize("sync_writes", [False, True])
def test_killed_consumer_resumes_without_gaps(sync_writes, durable):
    """One process writes and consumes, and is killed repeatedly.

    It acknowledges each event after receiving it, and its successor resumes there. The counts show
    that every change was consumed exactly once.
    """
    settings = durable.settings(sync_writes=sync_writes)
    consumed = 0
    for _ in range(6):
        child = spawn("write_and_watch", settings, consumed)
        acks = child.read_until(60) + child.kill()
        assert acks == list(range(consumed + 1, consumed + len(acks) + 1))
        consumed += len(acks)
    users = durable.open(sync_writes=sync_writes)["users"]
    events = drain(users.watch(since=0))
    places(events)
    # Each put increments n, so a gap would be a lost write before a consumed one.
    assert [event.document["n"] for event in events] == list(range(1, len(events) + 1))
    assert len(events) >= consumed
    assert replay(events) == contents(users)


def test_rolled_back_write_is_never_delivered(durable):
    db = durable.open(sync_writes=True)
    users = db.create_collection("users")
    users.put("a", {"n": 1})
    watch = users.watch(since=0)
    with fault("commit", errno.EIO):
        with pytest.raises(StorageError):
            users.put("a", {"n": "undone"})
        assert plain(drain(watch)) == [("insert", "a", {"n": 1}, 1)]
        assert watch.next(0.05) is None
    assert plain(drain(users.watch(since=0))) == [("insert", "a", {"n": 1}, 1)]
    durable.verified = False
    with pytest.raises(StorageError):
        db.close()


def test_write_is_delivered_once_acknowledged(durable):
    users = durable.open(sync_writes=True).create_collection("users")
    watch = users.watch()
    for n in range(20):
        users.put("a", {"n": n})
        assert [event.document["n"] for event in drain(watch)] == [n]


def test_expiry_is_delivered_with_sync_writes(durable):
    users = durable.open(sync_writes=True).create_collection("users")
    watch = users.watch()
    users.put("a", {}, ttl=0.01)
    assert [event.kind for event in take(watch, 2)] == ["insert", "expire"]


def test_failed_read_can_be_retried(durable):
    users = durable.open().create_collection("users")
    watch = users.watch()
    users.put_many((f"u{n}", {"n": n}) for n in range(500))
    with fault("read", errno.EIO):
        with pytest.raises(StorageError):
            watch.next(0)
    assert [event.document["n"] for event in drain(watch)] == list(range(500))


@pytest.mark.parametrize("after", [1, 2])
def test_a_read_that_fails_halfway_loses_nothing(after, durable):
    """The events read before the failure are delivered first, then the error is raised."""
    db = durable.open()
    users, other = db.create_collection("users"), db.create_collection("other")
    watch = users.watch()
    users.put("a", {})
    other.put("large", {"text": "x" * 100_000})  # skipping it takes another read
    users.put("b", {})
    with fault("read", errno.EIO, after):
        assert watch.next(0).id == "a"
        with pytest.raises(StorageError):
            watch.next(0)
    assert [event.id for event in drain(watch)] == ["b"]


def test_corruption_error_names_the_segment(persistent):
    db = persistent.open()
    users = db.create_collection("users")
    users.put("a", {"text": "needle"})
    users.put("b", {"n": 2})
    db.flush()
    (path,) = persistent.path.glob("*.seg")
    data = path.read_bytes()
    with open(path, "r+b") as file:
        file.seek(data.index(b"needle"))
        file.write(b"N")
    watch = users.watch(since=0)
    with pytest.raises(CorruptionError, match=path.name):
        watch.next(0)
    with open(path, "r+b") as file:
        file.seek(data.index(b"needle"))
        file.write(b"n")
    assert [event.id for event in drain(watch)] == ["a", "b"]
