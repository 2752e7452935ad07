"""Lock: a lease on a name. It is the only job of its topic, and is released instead of done."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from velocity._core.errors import ConfigError, ConflictError, NotFoundError
from velocity.py.api.queue.arguments import SECONDS_MIN, Seconds, checked_topic, duration
from velocity.py.api.queue.catalog import LOCKS, open_queue
from velocity.py.api.queue.job import Job
from velocity.py.api.queue.queue import Queue

if TYPE_CHECKING:
    from velocity.py.api.database import VelocityDB


class Lock:
    """A lock with a lease and a fencing token, as returned by `VelocityDB.lock`.

    A holder that is stopped or disconnected for longer than its lease loses the lock without
    noticing at once. So a resource that must never see two holders has to check `fence`.

    The object represents one holder, and is not reentrant. Give each thread its own. A `with` block
    acquires the lock, waiting indefinitely, and releases it at the end. If the lease was lost, the
    block then raises `ConflictError`, unless it ends with an exception of its own.

    Examples:
        >>> import velocity
        >>> db = velocity.open()
        >>> with db.lock("report") as lock:
        ...     db.lock("report").acquire(wait=0), lock.lost
        (False, False)
    """

    def __init__(self, db: VelocityDB, name: str, lease: Seconds) -> None:
        duration("lease", lease, SECONDS_MIN, ConfigError)
        self._db, self._name, self._lease = db, checked_topic(name, "name"), lease
        self._job: Job | None = None  # of the latest acquisition
        self._pid = 0  # of the process that made it

    def __repr__(self) -> str:
        return f"<velocity.Lock {self._name!r}>"

    def __enter__(self) -> Lock:
        self.acquire()
        return self

    def __exit__(self, kind: type[BaseException] | None, *exception: object) -> None:
        if self._pid != os.getpid():  # a child that was forked within the block
            return
        self.release()
        if kind is None and self.lost:
            raise ConflictError(
                f"the lease of lock {self._name!r} ended during the block, so another holder may "
                "have run concurrently",
                code="lease_lost",
                remedy="Pass a longer lease, and protect the writes with the lock's fence",
            )

    @property
    def name(self) -> str:
        """The name of the lock."""
        return self._name

    @property
    def fence(self) -> int | None:
        """The fencing token of the latest acquisition, or None before the first.

        It is greater than that of every earlier acquisition of this name, by any process.
        """
        return None if self._job is None else self._job.fence

    @property
    def lost(self) -> bool:
        """Whether the lease of the latest acquisition has ended before it was released.

        It is also True once no renewal has succeeded for the length of the lease. This makes no
        call to the database.
        """
        return self._job is not None and self._job.lost

    def acquire(self, wait: Seconds | None = None, renew: bool = True) -> bool:
        """Acquire the lock. Return False if it was not free in time.

        Args:
            wait: Seconds to wait. None waits indefinitely, and 0 not at all.
            renew: Renew the lease in the background, until the lock is released or this object is
                freed.
        """
        return self._hold(self._queue()._claim(1, self._name, wait, None, renew))

    def _locks(self, create: bool = True) -> Queue:
        return open_queue(self._db, LOCKS, self._lease, create=create)

    def _queue(self) -> Queue:
        """Return the queue of all locks, with this lock's job in it."""
        queue, name = self._locks(), self._name
        if not queue._state.store.has_job(name):  # it stays forever, to preserve the fence
            queue.put(None, topic=name, id=name)
        return queue

    def _hold(self, jobs: list[Job]) -> bool:
        if jobs:
            self._job, self._pid = jobs[0], os.getpid()
        return bool(jobs)

    def release(self) -> bool:
        """Release the lock. Return False if this object did not hold it."""
        if (job := self._job) is None:
            return False
        try:
            return job.release()
        finally:
            job._stop_renewal()  # if that failed, the lock is free when its lease ends

    def extend(self, lease: Seconds | None = None) -> bool:
        """Begin a new lease from now. Return False if this object does not hold the lock.

        Args:
            lease: Its length in seconds, which later renewals also use. None keeps the length.
        """
        return self._job is not None and self._job.extend(lease)

    def locked(self) -> bool:
        """Return whether any holder has the lock at this moment."""
        try:
            job = self._locks(create=False).get(self._name)
        except NotFoundError:  # no lock has been acquired yet
            return False
        return job is not None and job.state == "held"
