"""Jobs and locks whose correct outcomes are known, although replicas that agree may all be wrong.

They reveal lost and repeated jobs, jobs of a key that are out of order, and leases that overlap.
"""

import math
import random
from collections import Counter, defaultdict, deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from velocity._core.errors import ConflictError, MemoryLimitError, UnavailableError
from velocity.py.api.database import VelocityDB
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.job import Job
from velocity.py.api.queue.queue import Queue
from velocity.py.tools.simulation.disks import InvariantViolation
from velocity.py.tools.simulation.queue_workload import HELD_MAX, through

ORDERS, EFFECTS, LOCK = "orders", "effects", "lock"
LEASE = 20  # seconds
_FAILURES = ConflictError, MemoryLimitError, UnavailableError


@dataclass
class _Put:
    key: str | None
    began: int
    acknowledged: float = math.inf
    is_rejected: bool = False


@dataclass
class _Lease:
    """`holder`, a Job or a Lock of `db`, certainly has the lease from `granted` to `until`."""

    db: VelocityDB
    holder: Any
    granted: int
    until: int


class JobLedger:
    """Creates a queue and a lock, and tracks their use. `now` returns the cluster's time."""

    def __init__(self, db: VelocityDB, rng: random.Random, now: Callable[[], int]) -> None:
        self._random, self._now = rng, now
        self._puts: list[_Put] = []  # a job's body is its position in this list
        self._leases: defaultdict[str, list[_Lease]] = defaultdict(list)
        self._held: deque[_Lease] = deque(maxlen=HELD_MAX)
        db.create_collection(EFFECTS, consistency="strong")
        _orders(db)

    def call(self, db: VelocityDB) -> None:
        """Take one step of a producer, a worker or the user of a lock."""
        with suppress(*_FAILURES):
            self._random.choice([self._put, self._claim, self._settle, self._settle, self._lock])(
                db
            )

    def _put(self, db: VelocityDB) -> None:
        choice, number = self._random.choice, len(self._puts)
        self._puts.append(put := _Put(choice([None, "k", "l"]), self._now()))
        try:
            _orders(db).put(number, key=put.key, priority=choice([0, 1]), delay=choice([0, 0, 1]))
        except _FAILURES as error:
            put.is_rejected = getattr(error, "outcome", None) != "unknown"
        else:
            put.acknowledged = self._now()

    def _grant(self, name: str, db: VelocityDB, holder: Any, began: int) -> _Lease:
        self._leases[name].append(lease := _Lease(db, holder, self._now(), began + LEASE * SECOND))
        return lease

    def _claim(self, db: VelocityDB) -> None:
        began = self._now()
        for job in _orders(db).claim_many(self._random.randint(1, 3), renew=False):
            self._held.append(self._grant(f"job {job.body}", db, job, began))

    def _settle(self, db: VelocityDB) -> None:
        """The lease may have ended long ago."""
        if not self._held:
            return
        self._held.remove(lease := self._random.choice(self._held))
        job, roll = through(_orders(db), lease.holder), self._random.random()
        if roll < 0.2:
            self._extend(lease, job)
            self._held.append(lease)
            return
        lease.until = min(lease.until, self._now())
        if roll < 0.3:
            job.retry(0.1)
        elif roll < 0.4:
            job.release()
        else:
            _complete(db, job, lease.holder.body)

    def _extend(self, lease: _Lease, holder: Any) -> None:
        began = self._now()
        if holder.extend():
            lease.until = began + LEASE * SECOND
        elif self._now() < lease.until:
            raise InvariantViolation(f"the lease of {holder} has ended early")

    def _lock(self, db: VelocityDB) -> None:
        own = [each for each in self._leases[LOCK][-2:] if each.db is db]
        began, roll = self._now(), self._random.random()
        if own and roll < 0.2:
            self._extend(own[-1], own[-1].holder)
        elif own and roll < 0.7:
            own[-1].until = min(own[-1].until, began)
            own[-1].holder.release()
        elif (lock := db.lock(LOCK, lease=LEASE)).acquire(wait=0, renew=False):
            self._grant(LOCK, db, lock, began)

    def drain(self, db: VelocityDB) -> list[str]:
        """Complete the jobs that are ready, and name the unfinished jobs and a held lock."""
        queue, lock = _orders(db), db.lock(LOCK)
        for _ in self._puts:
            if (job := queue.claim(renew=False)) is None:
                break
            _complete(db, job, job.body)
        is_free = lock.acquire(wait=0, renew=False) and lock.release()
        return [job.id for job in queue.list()] + ([] if is_free else [LOCK])

    def check(self, db: VelocityDB) -> None:
        """Raise InvariantViolation unless each job has had its effect. Requires: it is drained."""
        self._check_leases()
        order = [each["job"] for each in sorted(db[EFFECTS].scan(), key=lambda it: it._stamp)]
        effects = Counter(order)
        for number, put in enumerate(self._puts):
            if not (put.acknowledged < math.inf) <= effects[number] <= (not put.is_rejected):
                raise InvariantViolation(f"job {number} has had {effects[number]} effects: {put}")
        latest: dict[str | None, int] = {}  # by key, when the newest put of a done job began
        for put in (self._puts[number] for number in order):
            latest[put.key] = max(latest.get(put.key, 0), put.began)
            if put.key and put.acknowledged < latest[put.key]:
                raise InvariantViolation(f"a job of key {put.key} has overtaken an earlier one")

    def _check_leases(self) -> None:
        for name, leases in self._leases.items():
            for first, second in pairwise(sorted(leases, key=lambda each: each.holder.fence)):
                if first.holder.fence == second.holder.fence or second.granted < first.until:
                    raise InvariantViolation(
                        f"two leases of {name} overlap, or their fences do not increase"
                    )


def _orders(db: VelocityDB) -> Queue:
    return db.queue(ORDERS, lease=LEASE, max_attempts=None)


def _complete(db: VelocityDB, job: Job, number: int) -> None:
    with db.transaction() as transaction:
        transaction.put(EFFECTS, f"{number}/{job.fence}", {"job": number})
        transaction.done(job)
