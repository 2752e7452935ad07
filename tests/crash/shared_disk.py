"""Use a database on a small file system that another program keeps full.

test_full_disk.py runs this script in a process that has the file system to itself.
"""

import os
import random
import shutil
import signal
import sys
from contextlib import suppress
from pathlib import Path

import pytest

import velocity
from support.processes.serve import ServeProcess
from support.waiting import eventually
from velocity import StorageError
from velocity._core import engine

DISK = Path("/mnt")
DATA, OTHER = DISK / "data", DISK / "other.log"
IDS = [f"u{n:04}" for n in range(2000)]  # 8 MB of documents


def fill_disk() -> None:
    with OTHER.open("ab", buffering=0) as file:
        for size in (1 << 18, 1024):
            with pytest.raises(OSError, match="No space left"):
                for _ in range(100_000):
                    file.write(bytes(size))
            os.fsync(file.fileno())


def fields(id: str) -> dict[str, bytes]:
    return {"x": random.Random(id).randbytes(4000)}


def load(db, ids: list[str]):
    users = db.create_collection("users")
    for at in range(0, len(ids), 10):
        users.put_many((id, fields(id)) for id in ids[at : at + 10])
    return users


def check(db, ids: list[str]) -> None:
    assert {each.id: each.fields for each in db["users"].scan()} == {id: fields(id) for id in ids}


def delete_on_full_disk(db, ids: list[str], count: int) -> None:
    check(db, ids)
    fill_disk()
    with pytest.raises(StorageError, match="No space left"):
        db["users"].put("large", {"x": bytes(4 << 20)})
    for _ in range(count):
        fill_disk()
        assert db["users"].delete(ids.pop())
    db.flush()


def wait_for_space(db) -> None:
    def accepts_a_write():
        with suppress(StorageError):
            return db.create_collection("new", if_not_exists=True).put("a", {"x": bytes(2 << 20)})

    eventually(lambda: shutil.disk_usage(DISK).free > 3 << 20)
    eventually(accepts_a_write)


def reopened(mode: str) -> None:
    ids = IDS.copy()
    with velocity.open(DATA, storage_mode=mode) as db:
        load(db, ids)
    for sync in (False, True, False):
        fill_disk()
        with velocity.open(DATA, storage_mode=mode, sync_writes=sync) as db:
            delete_on_full_disk(db, ids, 100)


def tiny(mode: str) -> None:
    ids = IDS[:3]
    with velocity.open(DATA, storage_mode=mode) as db:
        load(db, ids)
    fill_disk()
    with velocity.open(DATA, storage_mode=mode) as db:
        fill_disk()
        assert db["users"].delete(ids.pop())
        check(db, ids)


def served(mode: str) -> None:
    ids = IDS.copy()
    with ServeProcess(DISK, "unix", f'storage_mode = "{mode}"') as server:
        with velocity.from_url(server.url) as db:
            load(db, ids)
        for stop in (signal.SIGKILL, signal.SIGTERM):
            with velocity.from_url(server.url) as db:
                delete_on_full_disk(db, ids, 100)
            server.stop(stop)
            fill_disk()
            server.start()
        with velocity.from_url(server.url) as db:
            delete_on_full_disk(db, ids, 100)
            db["users"].clear()
            wait_for_space(db)


def dropped(mode: str) -> None:
    with velocity.open(DATA, storage_mode=mode) as db:
        load(db, IDS[:10])
        db.create_collection("old").put_many((id, fields(id)) for id in IDS)
        fill_disk()
        db.drop_collection("old")
        wait_for_space(db)
        check(db, IDS[:10])


def thinned(mode: str) -> None:
    """The reserve holds the live records of one segment, but not those of two."""
    engine.segment_size_set(1 << 20)
    with velocity.open(DATA, storage_mode=mode) as db:
        load(db, IDS)
    with velocity.open(DATA, storage_mode=mode) as db:
        fill_disk()
        db["users"].delete_many(set(IDS) - set(IDS[::4]))
        wait_for_space(db)
        check(db, IDS[::4])
    assert (DATA / "RESERVE").stat().st_size > 200_000


def oversized(mode: str) -> None:
    """A batch that can never fit is no reason to discard the history."""
    with velocity.open(DATA, storage_mode=mode) as db:
        users = db.create_collection("users")
        for _ in range(300):
            users.put("a", fields("a"))
        with pytest.raises(StorageError, match="No space left"):
            users.put_many((id, {"x": bytes(10_000)}) for id in IDS)
        assert users.watch(since=0).next(timeout=0).document.version == 1


def indexed(mode: str) -> None:
    """The last free space goes to documents, not to the runs of their index."""
    rng = random.Random(1)
    OTHER.write_bytes(bytes(2 << 20))
    with velocity.open(DATA, storage_mode=mode) as db:
        users = db.create_collection("users")
        users.create_index("x")
        for first in range(0, 55_000, 100):  # 8 MB of log, and as much of keys
            users.put_many((f"u{first + n}", {"x": rng.randbytes(50).hex()}) for n in range(100))
    with velocity.open(DATA, storage_mode=mode) as db:
        assert db["users"].count({"x": {"$gte": ""}}) == 55_000


def searched(mode: str) -> None:
    """Closing does not fail for a full-text index, which can be rebuilt."""
    schema = velocity.Schema().add_field("text", "string", fulltext=True)
    with velocity.open(DATA, storage_mode=mode) as db:
        db.create_collection("notes", schema).put("a", {"text": "word"})
        assert db["notes"].search("word")
        fill_disk()
    with velocity.open(DATA, storage_mode=mode) as db:
        assert db["notes"].search("word")


if __name__ == "__main__":
    scenario, mode = sys.argv[1:]
    globals()[scenario](mode)
    assert velocity.verify(DATA).ok
