"""Fill a small file system with documents, and remove them again in an order unlike the log's.

test_full_disk.py runs this script in a process that has the file system to itself.
"""

import random
import shutil
import sys
from itertools import count

import pytest
from shared_disk import DATA, DISK

import velocity
from support.waiting import eventually
from velocity._core import engine

HOUR = 3600
rng = random.Random(1)


def fill(db, size: int) -> list[str]:
    items, ids = db.create_collection("items", if_not_exists=True), []
    items.create_index("n")
    with pytest.raises(velocity.StorageError, match="No space left"):
        for n in count():
            batch = {rng.randbytes(8).hex(): {"n": n, "x": rng.randbytes(size)} for _ in range(50)}
            items.put_many(batch.items(), ttl=rng.uniform(HOUR, 2 * HOUR))
            ids += batch
    assert (DATA / "RESERVE").stat().st_size < shutil.disk_usage(DISK).total / 16 + 32_768
    rng.shuffle(ids)
    return ids


def expired(db, ids: list[str]) -> None:
    engine.clock_shift(3 * HOUR)
    eventually(lambda: db.stats().expired == len(ids))


def compacted(db, ids: list[str]) -> None:
    engine.clock_shift(3 * HOUR)
    db.compact()
    assert shutil.disk_usage(DISK).used < 2 << 20, db.stats()


def deleted(db, ids: list[str]) -> None:
    with pytest.raises(velocity.StorageError):
        db["items"].put("large", {"x": bytes(4 << 20)})
    assert all(map(db["items"].delete, ids))


def cleared(db, ids: list[str]) -> None:
    db["items"].clear()


def watched(db, ids: list[str]) -> None:
    with db["items"].watch(since=0) as stream:
        assert db["items"].delete_where({}, batch_size=500) == len(ids)
        db.create_collection("other").put("large", {"x": bytes(4 << 20)})
        with pytest.raises(velocity.HistoryLostError):
            stream.next(timeout=0)
    db.drop_collection("other")


if __name__ == "__main__":
    scenario, mode, size = sys.argv[1:]
    database = velocity.open(DATA, storage_mode=mode)
    before = fill(database, int(size))
    if mode == "persistent":
        database.close()
        database = velocity.open(DATA, storage_mode=mode)
    with database:
        globals()[scenario](database, before)
        assert not len(database["items"])
        assert len(fill(database, int(size))) > 0.7 * len(before)
    assert velocity.verify(DATA).ok
