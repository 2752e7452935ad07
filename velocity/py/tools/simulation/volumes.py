"""Modelled volumes for real replicas, and calls that fill them.

Only one collection of large documents takes space. An entry needs space for itself and for all
documents that it stores, before those that it replaces are freed.
"""

import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from velocity._core.errors import (
    ConflictError,
    MemoryLimitError,
    NotFoundError,
    StorageError,
    UnavailableError,
)
from velocity.py.api.database import VelocityDB
from velocity.py.cluster.state.replica import Replica
from velocity.py.records.operation import BatchOperation
from velocity.py.tools.simulation.disks import InvariantViolation

BULK = "bulk"
SPACIOUS = 1 << 40  # bytes
SIZES = 300_000, 400_000, 600_000  # bytes of the volumes while they are being filled
IDS = [str(number) for number in range(200)]


class ModelledVolume:
    def __init__(self, node: str, replica: Callable[[], Replica]) -> None:
        self._node, self._replica = node, replica
        self.size = SPACIOUS

    def _records(self) -> dict[tuple[str, int], int]:
        """Return the sizes of the documents, by id and timestamp."""
        db = self._replica().db
        documents = db[BULK].scan() if self.size < SPACIOUS and BULK in db else ()
        return {(it.id, it._stamp): sum(map(len, it.fields.values())) for it in documents}

    @property
    def used(self) -> int:
        return sum(self._records().values())

    @contextmanager
    def applying(self, index: int, entry: bytes) -> Iterator[None]:
        """Raise InvariantViolation if the entry that the block applies does not fit."""
        before = self._records()
        yield
        needed = len(entry) + sum((before | self._records()).values())
        if needed > self.size:
            raise InvariantViolation(
                f"entry {index} is committed, but {self._node} cannot apply it: that takes "
                f"{needed} bytes of a volume of {self.size}"
            )


class BulkWorkload:
    """Writes of every size and kind, most of which add data."""

    def __init__(self, db: VelocityDB, rng: random.Random) -> None:
        db.create_collection(BULK, consistency="strong")
        self._random = rng
        self.refused = 0

    def call(self, db: VelocityDB) -> None:
        rng, bulk = self._random, db[BULK]
        ids = rng.sample(IDS, rng.choice([1, 4, 12, 40]))
        data, field = bytes(rng.choice([10, 1000, 5000])), rng.choice("abc")
        updates = [BatchOperation("update", BULK, id, {field: b""}) for id in sorted(bulk)]
        calls: list[Callable[[], object]] = [
            lambda: bulk.put(ids[0], {"data": data}),
            lambda: bulk.put_many({id: {"data": data} for id in ids}),
            lambda: bulk.put_many({id: {"data": data} for id in ids}),
            lambda: bulk.update_where({}, {"$set": {field: data}}),
            lambda: bulk.update_where({}, {"$set": {field: b""}}, limit=len(IDS)),
            lambda: bulk.find_one_and_update({"_id": ids[0]}, {"$set": {field: data}}),
            lambda: db.batch(updates),
        ]
        try:
            with suppress(ConflictError, MemoryLimitError, NotFoundError, UnavailableError):
                rng.choice(calls)()
        except StorageError:
            self.refused += 1
            with suppress(UnavailableError):
                self._without_refusal(lambda: bulk.delete_many(ids), "a delete")

    def free(self, db: VelocityDB) -> None:
        """Delete all documents. Raises InvariantViolation if that is refused."""
        self._without_refusal(lambda: db[BULK].delete_where({}), "a delete")

    def check_room(self, db: VelocityDB) -> None:
        """Raise InvariantViolation unless a cluster accepts data again after `free`."""
        self._without_refusal(lambda: db[BULK].put("0", {"data": bytes(5000)}), "a later put")

    @staticmethod
    def _without_refusal(call: Callable[[], object], what: str) -> None:
        try:
            call()
        except StorageError as error:
            raise InvariantViolation(f"a full cluster has refused {what}: {error}") from error
