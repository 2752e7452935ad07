"""Empty a full file system whose segments are too large to be rewritten there.

test_full_disk.py runs this script in a process that has the file system to itself.
"""

import random
import shutil
import sys
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from shared_disk import DATA, OTHER, fill_disk, wait_for_space

import velocity
from support.waiting import eventually
from velocity._core import engine
from velocity._core.testing.storage import manifest_load

HOUR = 3600
rng = random.Random(1)
IDS = [rng.randbytes(12).hex() for _ in range(20_000)]


def load(mode: str, ttl: float | None = None) -> list[str]:
    """Write two batches that share some ids, fill the disk, and return the ids in random order."""
    with velocity.open(DATA, storage_mode=mode) as db:
        items = db.create_collection("items", if_not_exists=True)
        items.create_index("n")
        for n, ids in enumerate([IDS[:10_500], IDS[10_000:]]):
            batch = [(id, {"n": n, "x": rng.randbytes(rng.randrange(300))}) for id in ids]
            items.put_many(batch, ttl=ttl)
    fill_disk()
    return rng.sample(IDS, len(IDS))


def delete(db, ids: list[str], count: int) -> None:
    for _ in range(count):
        assert db["items"].delete(ids[-1])
        ids.pop()


def has_bitmap() -> bool:
    return any("bitmap" in segment for segment in manifest_load(DATA)["segments"])


def check(db, ids: list[str]) -> None:
    items = db["items"]
    assert {id for id in IDS if id in items} == set(ids)
    assert sorted(items) == sorted(ids)
    assert {each.id for each in items.find({"n": 1})} == set(ids) & set(IDS[10_000:])


def deleted(mode: str) -> None:
    ids = load(mode)
    for _ in range(4):
        with velocity.open(DATA, storage_mode=mode) as db:
            check(db, ids)
            delete(db, ids, len(IDS) // 4)
    with velocity.open(DATA, storage_mode=mode) as db:
        wait_for_space(db)
        db.compact()
    assert not has_bitmap()


def restarted(mode: str) -> None:
    """No process deletes enough to wait for compaction on its own account."""
    ids = load(mode)
    reserve = (DATA / "RESERVE").stat().st_size
    for _ in range(30):
        fill_disk()
        with velocity.open(DATA, storage_mode=mode) as db:
            delete(db, ids, 300)
        assert (DATA / "RESERVE").stat().st_size > reserve / 3


def expired(mode: str) -> None:
    load(mode, HOUR)
    with velocity.open(DATA, storage_mode=mode) as db:
        engine.clock_shift(2 * HOUR)
        eventually(lambda: db.stats().expired == len(IDS))
        wait_for_space(db)


def read_runs() -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in [DATA / "RUNS", *DATA.glob("*.run")]}


def recovered(mode: str) -> None:
    """No deleted document comes back, whichever checkpoint recovery finds."""
    with velocity.open(DATA, storage_mode=mode) as db:
        db.create_collection("items").create_index("n")
        db.create_collection("other").put("a", {})
        db.compact()
    before_load = read_runs()
    ids = load(mode)
    after_load = read_runs()
    with velocity.open(DATA, storage_mode=mode) as db:
        delete(db, ids, 8000)
    assert has_bitmap()
    for runs in ({}, before_load, after_load):
        with TemporaryDirectory() as directory:
            copy = Path(directory, "copy")
            shutil.copytree(DATA, copy, ignore=shutil.ignore_patterns("RUNS*", "*.run"))
            for name, data in runs.items():
                (copy / name).write_bytes(data)
            with velocity.open(copy, storage_mode=mode) as db:
                check(db, ids)
    with TemporaryDirectory() as repaired:
        assert velocity.repair(DATA, repaired).ok
        with velocity.open(repaired, storage_mode=mode) as db:
            check(db, ids)


def corrupt(mode: str) -> None:
    """A repair loses no document to a corrupt bitmap."""
    ids = load(mode)
    with velocity.open(DATA, storage_mode=mode) as db:
        delete(db, ids, 4000)
    bitmap = manifest_load(DATA)["segments"][0]["bitmap"]
    with TemporaryDirectory() as directory:
        copy, repaired = Path(directory, "copy"), Path(directory, "repaired")
        manifest = shutil.copytree(DATA, copy) / "MANIFEST"
        manifest.write_bytes(manifest.read_bytes().replace(bitmap, bytes(len(bitmap))))
        assert not velocity.repair(copy, repaired).ok
        with velocity.open(repaired, storage_mode=mode) as db:
            assert set(db["items"]) >= set(ids)


def followed(mode: str) -> None:
    ids = load(mode)
    with (
        velocity.open(DATA, storage_mode=mode) as db,
        velocity.open(DATA, storage_mode=mode, read_only=True) as follower,
    ):
        for _ in range(16):
            delete(db, ids, 500)
            follower.refresh()
        assert has_bitmap()
        check(follower, ids)
        OTHER.unlink()
        db.compact()
        follower.refresh()
        assert not has_bitmap()
        check(follower, ids)


def dropped(mode: str) -> None:
    """Dropping remains possible even if the other program wins the race for the freed space."""
    ids = load(mode)
    with velocity.open(DATA, storage_mode=mode) as db:
        with pytest.raises(velocity.StorageError, match="No space left"):
            db["items"].delete_many(ids)
        with suppress(velocity.StorageError):
            for _ in range(100):
                fill_disk()
                delete(db, ids, 50)
        assert len(ids) < len(IDS) - 500
    with velocity.open(DATA, storage_mode=mode, history_size=0) as db:
        check(db, ids)
        fill_disk()
        db.drop_collection("items")
        eventually(lambda: not list(DATA.glob("*.seg")))


if __name__ == "__main__":
    scenario, mode = sys.argv[1:]
    globals()[scenario](mode)
    assert velocity.verify(DATA).ok
