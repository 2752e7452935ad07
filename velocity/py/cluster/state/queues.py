"""Applies the calls of queues and locks, which entries carry from protocol version 3 on.

The core executes them (queue/replicated.h). A call may write several batches, each at a time of its
own and with the call's progress in its marker.
"""

from collections.abc import Callable, Iterable
from typing import Any

from velocity._core.engine import (
    Marker,
    ReplicaQueue,
    queue_call_jobs,
    use_old_queue_rules,
    written_collections,
)
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import METHODS
from velocity.py.api.queue.documents import KEY_INDEX, SETTINGS
from velocity.py.api.queue.store import VERBS
from velocity.py.cluster.raft import capabilities
from velocity.py.cluster.raft.members import REPLICA_META
from velocity.py.cluster.state.catalog_cursor import CatalogCursor, find_collection
from velocity.py.cluster.state.operations import EFFECTS, LOADED
from velocity.py.embedded.backend import engine_of
from velocity.py.embedded.collection import direct
from velocity.py.embedded.queue import mark_rules
from velocity.py.rpc.session import handle_of

QUICK_JOBS = 1024  # limit on an entry that is applied within a tick
PART_WRITES = 1 << 19  # a part of EFFECTS has fewer
_SETTINGS = SETTINGS.encode()
QUEUE_CALLS: dict[str | None, Callable[..., Any]] = {
    VERBS["enable"].wire: lambda queue: mark_rules(queue.jobs),
    VERBS["take"].wire: lambda queue, *request: queue.claim_jobs(request),
    VERBS["put"].wire: ReplicaQueue.put,
    VERBS["apply"].wire: ReplicaQueue.apply,
    # No node proposes these, but an old log may have them.
    "_queue_change": ReplicaQueue.change,
    "_queue_renew": ReplicaQueue.renew,
}


def is_of_queue(call: bytes) -> bool:
    return call.find(b"_queue_", 0, 20) >= 0  # every call begins with its method


def sequences_of(call: dict[str, Any], payload: bytes, version: int) -> int:
    """Return a bound on the times after its own that a commit gives to jobs as their sequences."""
    is_commit = call["method"] in (METHODS["commit"].wire, EFFECTS)
    if not (is_commit and capabilities.QUEUE_OPERATIONS.is_in(version)):
        return 0
    parts = len(call["args"][2]) if call["method"] == EFFECTS else 0
    return len(payload) + parts * PART_WRITES if parts or b"enqueue" in payload else 0


class Queues:
    """The queues of one open replica. Only the thread that applies the log may use them.

    Attributes:
        progress: That of the next call, if it was interrupted.
    """

    def __init__(self, db: VelocityDB, marker: Marker, progress: bytes | None) -> None:
        self._db, self._engine, self._marker, self.progress = db, engine_of(db), marker, progress
        self._catalog = CatalogCursor(self._engine)
        self._opened: dict[str, ReplicaQueue] = {}  # by name
        self._keyed: dict[int, ReplicaQueue] = {}  # those with keys, by number
        # The numbers of the queues that may have jobs to unblock, apart from writes after `_frame`.
        self._unexamined: set[int] = set()
        self._frame = 0
        self._used: set[ReplicaQueue] = set()  # since they were last found without large jobs
        self._meta = db[REPLICA_META]
        self._version: int | None = None  # of the latest entry

    def follow_version(self, version: int) -> None:
        """Select the rules for an entry of this protocol version."""
        if version != self._version:
            use_old_queue_rules(self._engine, not capabilities.CURRENT_QUEUE_RULES.is_in(version))
            self._version = version
            self._unexamined.update(self._keyed)

    def is_quick(self, entry: bytes, version: int, calls: Iterable[bytes]) -> bool:
        """Whether the calls of an entry, other than its writes by id, take little time.

        All keys are examined after an open, and may be after a change of the settings or version.
        """
        if version != self._version:
            return False
        if not self._catalog.is_current or _SETTINGS in entry:
            return False
        jobs = [*map(queue_call_jobs, calls)]
        return not (jobs and (-1 in jobs or sum(jobs) > QUICK_JOBS or self._has_large_jobs()))

    def _has_large_jobs(self) -> bool:
        self._used = set(filter(ReplicaQueue.may_have_large_jobs, self._used))
        return bool(self._used)

    def _follow_catalog(self) -> None:
        if self._catalog.is_current:
            return
        with self._catalog.advancing(self._opened) as names:
            for name in names:  # first, because a renamed queue keeps its number
                if (queue := self._opened.pop(name, None)) is not None:
                    self._keyed.pop(queue.jobs._number, None)
                    self._used.discard(queue)
            for name in names:
                if find_collection(self._engine, name) is not None:
                    self._open_if_keyed(name)

    def _open_if_keyed(self, name: str) -> None:
        jobs = direct(self._db.collection(name))
        if any(index.name == KEY_INDEX["name"] for index in jobs.indexes):
            self._keyed[jobs._number] = self._opened[name] = ReplicaQueue(jobs, self._marker)
            self._unexamined.add(jobs._number)

    def have_keys(self, version: int) -> bool:
        """Whether an entry of this version must end with `unblock`."""
        self._follow_catalog()
        return bool(self._keyed) and capabilities.QUEUE_OPERATIONS.is_in(version)

    def unblock(self) -> None:
        """Unblock each job whose turn has come. All nodes take the queues in order of name."""
        self._frame, written = written_collections(self._engine, self._frame)
        numbers = self._unexamined.union(written)
        keyed = [self._keyed[number] for number in numbers if number in self._keyed]
        due = sorted(filter(ReplicaQueue.may_unblock, keyed), key=lambda queue: queue.jobs.name)
        self._unexamined = {queue.jobs._number for queue in due}
        for queue in due:
            if not self._is_loading(queue.jobs._number):
                queue.unblock()

    def _is_loading(self, number: int) -> bool:
        """A copy stores the jobs of a key in any order, so it lasts until the queue's next call."""
        loaded = self._meta.get(f"{LOADED}{number}")
        return loaded is not None and "used" not in loaded

    def run(self, call: dict[str, Any], marker: dict[str, Any]) -> Any:
        """Return the result of a decoded call, and advance `clock` in the marker's fields."""
        self._follow_catalog()
        name, number = call["collection"]
        queue = self._opened.get(name)
        if queue is None or queue.jobs._number != number:
            queue = ReplicaQueue(direct(handle_of(self._db, name, number)), self._marker)
            self._opened[name] = queue
        if number in self._keyed:
            self._unexamined.add(number)
        progress, self.progress = self.progress, None
        self._used.add(queue)
        queue.begin(marker, progress)
        try:
            if self._is_loading(number):
                self._meta.update(f"{LOADED}{number}", {"used": True})
            return QUEUE_CALLS[call["method"]](queue, *call["args"])
        finally:
            marker["clock"] = queue.end()
