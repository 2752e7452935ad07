"""Replicas that apply a given log, without Raft."""

from contextlib import closing
from datetime import UTC, datetime

from velocity._core import engine
from velocity.py.cluster.raft.entries import CallBatch
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.state.replica import Replica
from velocity.py.wire.values import encoded

SECOND = 10**9
THEN = int(datetime(2001, 1, 1, tzinfo=UTC).timestamp()) * SECOND
MEMBERS = Members(("n1",))


def create(name, schema=None):
    kwargs = {"consistency": "strong"}
    return encoded({"method": "_create_collection", "args": [name, schema], "kwargs": kwargs})


def call(method, *args, on=("jobs", 3), **kwargs):
    named = {} if on is None else {"collection": list(on)}
    return encoded(
        {"method": method, **named, "args": list(args)} | ({"kwargs": kwargs} if kwargs else {})
    )


class Follower:
    """A replica that applies a list of entries."""

    def __init__(self, path, **settings):
        self.path, self.replies = path, []
        # A drop starts a compaction, so history is pinned for as long as the replica is open.
        # The first pin has no effect on a new replica, whose directory does not exist yet.
        with closing(engine.HistoryPin(str(path))):
            self.replica = Replica(
                str(path), settings, MEMBERS, 1, lambda _, replies: self.replies.extend(replies)
            )
            self.pin = engine.HistoryPin(str(path))

    def close(self):
        self.replica.close()
        self.pin.close()

    def apply(self, log, version=1, members=MEMBERS):
        """Apply the entries that are missing, and return the checksum after each."""
        checksums = {}
        for index, (seconds, calls) in enumerate(log, 2):
            if index > self.replica.applied[0]:
                batch = CallBatch(1, index, index, THEN + seconds * SECOND, calls, version)
                self.replica.apply(index, 1, batch, members)
                checksums[index] = self.replica.checksum()
        return checksums

    def watch(self, since=None, filter=None):
        return self.replica.db["jobs"].watch(filter, since)

    def events(self, since=0, filter=None):
        with self.watch(since, filter) as watch:
            return list(iter(lambda: watch.next(0), None))

    def install_from(self, other):
        backup = other.path.with_suffix(".backup")
        other.replica.db.backup(backup)
        self.replica.install(str(backup))
        self.pin = engine.HistoryPin(str(self.path))


def described(events):
    return [(e.kind, e.id, e.version, e.sequence, e.position) for e in events]
