"""DocumentLock: the lock under which a write finishes after conflicts (api/writes/attempts.py).

MongoDB's only lock on a document is an uncommitted write. So under this lock, each read first
writes its documents in a transaction, which stays open until the call commits in it. Other writers
of those documents wait. The call keeps its conditions, so the lock may end at any time.

A transaction cannot lock a document that has changed since its first command. It then starts again
with all documents that the call has read, so the next attempt has them from the start.
"""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress

from pymongo.client_session import ClientSession

from velocity._core.errors import NOTHING_CHANGED, ConflictError, SchemaError, UnavailableError
from velocity.py.external.primitives import Record
from velocity.py.mongodb.client import transactions
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.client.errors import AbortedError
from velocity.py.mongodb.client.held_locks import held_locks
from velocity.py.mongodb.reads.projections import Projection
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.reads.source import IDS_MAX, Source
from velocity.py.mongodb.writes.commit import lock_absent, lock_documents

SPARE = 16  # further matches that are locked once rivals have taken those of a page
LEASE_SHARE = 0.5  # of the timeout, so that the writers that wait do not exceed theirs


class _Thread(threading.local):
    lock: DocumentLock | None = None


_thread = _Thread()


def read[T](source: Source, ids: Sequence[str], read: Callable[[Source], T]) -> T:
    """Call `read` for some documents, after locking them if this thread has a lock."""
    lock = current(source)
    return read(source) if lock is None else lock.read(source, ids, read)


def current(source: Source) -> DocumentLock | None:
    """Return the lock under which this thread uses a collection, if any."""
    lock = _thread.lock
    return lock if lock is not None and lock.covers(source) else None


class DocumentLock:
    """The lock of one call, which ends with its commit.

    If other writers abort its transaction until the time limit, it ends with a ConflictError.

    Args:
        connection: The connection of the collections.
        source_of: Returns a collection by its number.
        lease: The seconds after which it ends anyway. None means no limit.
        may_conflict: False for an unconditional write, which raises UnavailableError instead.
    """

    def __init__(
        self,
        connection: Connection,
        source_of: Callable[[int], Source],
        lease: float | None,
        may_conflict: bool = True,
    ) -> None:
        self.connection, self._source_of, self._may_conflict = connection, source_of, may_conflict
        self._lease = lease and min(lease, connection.timeout * LEASE_SHARE)
        self._wanted: dict[int, set[str]] = {}  # the ids in each collection that it covers
        self._held: dict[int, set[str]] = {}
        self._spare = 0
        self._session: ClientSession | None = None
        self._timer: threading.Timer | None = None
        self._guard = threading.RLock()  # of the session, which the timer also uses
        self._owner = threading.get_ident()  # with velocity.aio, other threads make the calls
        self.has_ended = self._needs_snapshot = self._is_snapshot = False

    def covers(self, source: Source) -> bool:
        is_ours = source.connection is self.connection and not self.has_ended
        return is_ours and source.definition.number in self._wanted

    @contextmanager
    def applied(self, ids: Mapping[int, Iterable[str]]) -> Iterator[None]:
        """Cover this thread's calls on some collections. The next read also locks these ids."""
        for number, some in ids.items():
            self._wanted.setdefault(number, set()).update(some)
        outer, _thread.lock = _thread.lock, self
        try:
            yield
        finally:
            _thread.lock = outer

    def require_snapshot(self) -> None:
        """Make the transaction see one state of all shards, as the validation of searches does.

        Otherwise each shard takes its snapshot as late as possible, so that fewer writes conflict.
        """
        self._needs_snapshot = self.connection.is_sharded
        if self._needs_snapshot and not self._is_snapshot:
            self.release()

    # --- reads ---

    def read[T](self, source: Source, ids: Sequence[str], read: Callable[[Source], T]) -> T:
        """Lock documents, and call `read`, within the transaction if the source is tentative."""
        self._wanted[source.definition.number].update(ids)
        if source.definition.unique_indexes:  # a document and its keys may be on different shards
            self.require_snapshot()
        results: list[T] = []

        def work(session: ClientSession) -> bool:
            if not self._acquire(session):
                return False
            if source.is_tentative:
                results.append(read(source._replace(session=session, state=None)))
            return True

        self._extend(work)
        return results[0] if results else read(source)

    def find(self, query: Query, is_repeated: bool) -> list[Record]:
        """Lock the matches of a tentative query, and return its result.

        Unless the commit repeats it, a query for all matches leaves out those that are new.
        """
        if is_repeated:
            self.require_snapshot()
        source, ids = query.source, self._candidates(query)

        def find(source: Source) -> list[Record]:
            again = query.on(source)
            if is_repeated or query.order or query.skip or query.limit is not None:
                return again.find()
            groups = (ids[at : at + IDS_MAX] for at in range(0, len(ids), IDS_MAX))
            return [record for group in groups for record in again.among(group)]

        found = self.read(source, ids, find)
        if others := {record.id for record in found}.difference(ids):
            self._spare = SPARE
            self.read(source, list(others), lambda _: None)
        return found

    def count(self, query: Query) -> int:
        """Count the matches in the state in which the commit counts them again."""
        self.require_snapshot()
        return self.read(query.source, (), lambda source: query.on(source).count())

    def _candidates(self, query: Query) -> list[str]:
        """A search can be slow, so the first runs before its matches are locked."""
        limit = None if query.limit is None else query.limit + self._spare
        search = Query(query.source, query.filter, query.order, query.skip, limit, Projection(()))
        return [record.id for record in search.find()]

    # --- the transaction ---

    def _extend(self, work: Callable[[ClientSession], bool]) -> None:
        """Run `work` in the open transaction, or else in a new one, which stays open."""

        def attempt(session: ClientSession) -> bool:
            try:
                return work(session)
            except AbortedError:
                self._held = {}
                raise

        documents = sum(map(len, self._wanted.values()))
        seconds = transactions.time_limit(self.connection, documents)
        with self._guard, self._contending():
            if self.has_ended:
                return
            held_locks.discard(self)  # a conflict releases only the thread's other locks
            is_open = False
            try:
                session = self._session or self._new_session()
                concern = "snapshot" if self._is_snapshot else "local"
                is_open = transactions.extend(self.connection, session, attempt, seconds, concern)
            finally:
                if not is_open:
                    self.release()
            if is_open:
                self._start_lease()
            if is_open and threading.get_ident() == self._owner:
                held_locks.add(self)

    @contextmanager
    def _contending(self) -> Iterator[None]:
        try:
            yield
        except UnavailableError as error:
            if not (self._may_conflict and transactions.is_contention(error)):
                raise
            self.has_ended = True  # or each further attempt could take as long
            raise ConflictError(
                str(error), effect=NOTHING_CHANGED, remedy="Retry the call"
            ) from error

    def _new_session(self) -> ClientSession:
        self._is_snapshot = self._needs_snapshot
        with self.connection.call():
            self._session = self.connection.client.start_session()
        return self._session

    def _acquire(self, session: ClientSession) -> bool:
        """Lock the wanted documents. Return False if a definition is outdated, or one is full."""
        incomplete = []
        with suppress(SchemaError):
            for number, wanted in sorted(self._wanted.items()):
                if ids := sorted(wanted - self._held.get(number, set())):
                    source = self._source_of(number)._replace(session=session)
                    if (count := lock_documents(source, ids)) is None:
                        return False
                    if count < len(ids):
                        incomplete.append((source, ids))
            self._held = {number: set(ids) for number, ids in self._wanted.items()}
            return all(lock_absent(source, ids) for source, ids in incomplete)
        return False

    def commit(
        self, work: Callable[[ClientSession], bool], seconds: float, needs_snapshot: bool
    ) -> bool:
        """Like `transactions.run`, but the first attempt is in the open transaction."""
        if needs_snapshot:
            self.require_snapshot()
        with self._guard:
            session, self._session = self._session, None
            self.release()
        with self._contending():
            is_committed = transactions.run(self.connection, work, seconds, session=session)
        self.has_ended |= is_committed
        return is_committed

    def release(self) -> None:
        """Let other writers continue. The next read locks the documents again."""
        with self._guard:
            session, self._session, self._held = self._session, None, {}
            held_locks.discard(self)
            if self._timer is not None:
                self._timer.cancel()
                self._timer = None
            if session is not None:
                transactions.abandon(self.connection, session)

    def _start_lease(self) -> None:
        if self._lease is not None and self._timer is None:
            self._timer = threading.Timer(self._lease, self._expire)
            self._timer.name, self._timer.daemon = "velocity-mongodb-lease", True
            self._timer.start()

    def _expire(self) -> None:
        with self._guard:
            if self._timer is threading.current_thread():  # else it was cancelled too late
                self.has_ended = True
                self.release()


@contextmanager
def holding(new: DocumentLock, ids: Mapping[int, Iterable[str]]) -> Iterator[DocumentLock]:
    """Apply this thread's lock to some collections, or else a new one until the block ends."""
    lock = _thread.lock
    if lock is None or lock.has_ended or lock.connection is not new.connection:
        lock = new
    try:
        with lock.applied(ids):
            yield lock
    finally:
        new.release()
