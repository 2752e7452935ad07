"""Writers were blocked while files were truncated or removed, which takes 100 ms per segment on a
disk that discards blocks.

A file observer writes during each such call. If the call held a lock that writers need, the write
would deadlock.
"""

import contextlib

from support.crash.files import segments
from support.waiting import eventually
from velocity._core import engine


@contextlib.contextmanager
def writing_at(wanted, users, directory):
    """Write during each `wanted` operation on an existing segment. Yields the list of
    those calls."""
    paths, calls = [str(path) for path in segments(directory)], []

    def watch(point, path, to, done, error):
        if point == wanted and path in paths:
            users.put("meanwhile", {"calls": len(calls)})
            calls.append(done)

    engine.file_watch(watch)
    yield calls
    engine.file_watch(None)


def test_writes_proceed_while_compaction_removes_segments(small_segments, durable):
    db = durable.open(flush_interval=3600)
    users = db.create_collection("users")
    for n in range(20):
        users.put("a", {"n": n, "data": bytes(4000)})
    with writing_at("remove", users, durable.path) as calls:
        db.compact()
    assert calls and users["a"]["n"] == 19


def test_writes_proceed_while_preallocated_space_is_reclaimed(durable):
    """The space is reclaimed after one second without writes."""
    users = durable.open(flush_interval=0.01).create_collection("users")
    for n in range(500):
        users.put(f"u{n}", {"data": bytes(4000)})
    with writing_at("truncate", users, durable.path) as calls:
        eventually(lambda: len(calls) > 1)
    assert len(users) == 501


def test_the_log_is_synced_while_many_documents_expire(durable):
    """All expired documents were removed before the next sync, so other writes became durable
    seconds later than flush_interval allows. With this interval a sync follows each batch of
    deletes."""
    db = durable.open(flush_interval=1e-9)
    sessions = db.create_collection("sessions")
    left = set()

    def watch(point, path, to, done, error):
        if point == "sync" and path.endswith(".seg"):
            left.add(db.stats().documents)

    engine.file_watch(watch)
    sessions.put_many(((f"s{n}", {}) for n in range(2000)), ttl=0.01)
    eventually(lambda: db.stats().documents == 0)
    engine.file_watch(None)
    assert len(left - {0, 2000}) > 2
