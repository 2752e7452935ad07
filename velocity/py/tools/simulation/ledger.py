"""Counters whose correct values are known, although replicas that agree may all be wrong.

They reveal lost and repeated writes, stale reads, and upserts that insert twice.
"""

import random
import threading
from collections import Counter
from collections.abc import Callable
from typing import Any

from velocity._core.errors import ConflictError, MemoryLimitError, UnavailableError
from velocity.py.api.database import VelocityDB
from velocity.py.records.operation import BatchOperation
from velocity.py.tools.simulation.disks import InvariantViolation

LEDGER, COUNTER = "ledger", "counter"
INCREMENTS_PER_KEY = 3  # after these, the upserts compete to insert the next key

_OPERATOR = {"$inc": {"n": 1}}
_PIPELINE = [{"$set": {"n": {"$add": [{"$ifNull": ["$n", 0]}, 1]}}}]


def _in_transaction(db: VelocityDB, key: Any, update: Any) -> None:
    with db.transaction() as transaction:
        counter: Any = transaction.get(LEDGER, COUNTER)
        transaction.put(LEDGER, COUNTER, {"n": counter["n"] + 1})


def _after_a_query(db: VelocityDB, key: Any, update: Any) -> None:
    with db.transaction() as transaction:
        if (counter := transaction.find_one(LEDGER, key)) is None:
            transaction.add(LEDGER, {**key, "n": 1})
        else:
            transaction.update(LEDGER, counter.id, {"n": counter["n"] + 1})


# Each adds 1 to one document, given the database, a filter for the current key, and an update.
_INCREMENTS: tuple[Callable[[VelocityDB, Any, Any], object], ...] = (
    _in_transaction,
    _after_a_query,
    lambda db, key, update: db[LEDGER].update(COUNTER, update),
    lambda db, key, update: db[LEDGER].find_one_and_update({}, update, sort="n"),
    lambda db, key, update: db[LEDGER].find_one_and_update(key, update, upsert=True),
    lambda db, key, update: db[LEDGER].update_where(key, update, upsert=True),
    lambda db, key, update: db.batch(
        [BatchOperation("update", LEDGER, fields=update, filter=key, upsert=True)]
    ),
)


class Ledger:
    """Creates a collection of counters, and tracks their increments. Thread-safe."""

    def __init__(self, db: VelocityDB) -> None:
        db.create_collection(LEDGER, consistency="strong").put(COUNTER, {"n": 0})
        self._lock = threading.Lock()
        self.acknowledged = 0
        self._possible = 0  # increments that have begun, and are not known to have failed

    def increment(self, db: VelocityDB, rng: random.Random) -> None:
        """Add 1 to the sum of the counters, in one of several ways."""
        with self._lock:
            self._possible += 1
            key = {"key": self.acknowledged // INCREMENTS_PER_KEY}
        try:
            rng.choice(_INCREMENTS)(db, key, rng.choice([_OPERATOR, _PIPELINE]))
        except (ConflictError, MemoryLimitError, UnavailableError) as error:
            with self._lock:
                self._possible -= getattr(error, "outcome", None) != "unknown"
        else:
            with self._lock:
                self.acknowledged += 1

    def check(self, db: VelocityDB) -> None:
        """Raise InvariantViolation unless a read finds every acknowledged increment once."""
        least = self.acknowledged
        counters = db[LEDGER].find().documents
        total, most = sum(each["n"] for each in counters), self._possible
        if not least <= total <= most:
            raise InvariantViolation(
                f"the counters must sum to between {least} and {most}, got {total}"
            )
        [(key, count)] = Counter(each.get("key") for each in counters).most_common(1)
        if count > 1:
            raise InvariantViolation(f"upserts have inserted key {key} {count} times")
