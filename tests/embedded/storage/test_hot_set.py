"""The hybrid mode saves the keys of its cache, and loads their documents after the next open."""

import errno
import random
import struct
import subprocess
import sys
import threading
from contextlib import contextmanager

import pytest
from xxhash import xxh3_64_intdigest as xxh3

import velocity
from support.faults import fault
from support.pauses import paused
from support.processes.programs import Program
from support.store import contents
from support.waiting import DEADLINE, eventually, join, repeat_until, wait_until_set
from velocity._core import engine

COUNT = 6000
IDS = [f"user-{n:05}" for n in range(COUNT)]
HOT, OTHER = IDS[::10], IDS[5::10]
MEGABYTE = 1 << 20
HEADER = 32  # bytes


def fields(id):
    return {"id": id, "data": id[-1] * 1000}


@pytest.fixture
def path(tmp_path):
    """A database of 6 MB with an index, which has never been opened in hybrid mode."""
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        users = db.create_collection("users")
        users.create_index("id")
        users.insert_many((id, fields(id)) for id in IDS)
    return tmp_path / "data"


@pytest.fixture
def saved(path):
    """The same, with HOT as its hot set."""
    with warm(path) as db:
        heat(db, HOT)
    return path


@contextmanager
def warm(path, cache_size=4, **settings):
    with velocity.open(path, storage_mode="hybrid", cache_size=cache_size, **settings) as db:
        eventually(lambda: not db.stats().extra["hot_set_loading"])
        yield db


def misses(db, ids, name="users"):
    """Read the documents, and return how many came from the disk."""
    before = db.stats().cache_misses
    for id in ids:
        assert db[name][id].fields == fields(id)
    return db.stats().cache_misses - before


def heat(db, ids):
    """Read the documents until all are hits: a read caches nothing during a commit."""
    eventually(lambda: not misses(db, ids), every=0)


def hash_seed(path):
    return struct.unpack_from("<Q", (path / "MANIFEST").read_bytes(), 64 + 16)[0]


def encoded(path, blocks, cache_size=4 * MEGABYTE, version=1):
    """HOTSET as docs/internals/formats.md specifies it. A block is (collection, count, keys)."""
    seed = hash_seed(path)
    data = struct.pack("<8sIIQ", b"VELHOTS1", version, 0, cache_size)
    data += struct.pack("<Q", xxh3(data, seed))
    for collection, count, keys in blocks:
        block = struct.pack(f"<II{len(keys)}I", collection, count, *keys)
        data += struct.pack("<Q", xxh3(block, (seed + len(data)) % 2**64)) + block
    return data


def blocks_of(path):
    data, blocks, at = (path / "HOTSET").read_bytes(), [], HEADER
    while at < len(data):
        collection, count = struct.unpack_from("<II", data, at + 8)
        blocks.append((collection, count, struct.unpack_from(f"<{count}I", data, at + 16)))
        at += 16 + 4 * count
    return blocks


def listed_tags(path):
    if not (path / "HOTSET").exists():
        return set()
    return {key >> 2 for _, _, keys in blocks_of(path) for key in keys}


def tags(path, ids):
    seed = hash_seed(path)
    return {xxh3(id.encode(), seed) >> 34 for id in ids}


def identity(path):
    found = (path / "HOTSET").stat()
    return found.st_ino, found.st_mtime_ns


def test_restart_loads_the_hot_set_and_nothing_else(saved):
    with warm(saved) as db:
        assert (db.stats().cache_hits, db.stats().cache_misses) == (0, 0)
        assert misses(db, HOT) == 0
        assert misses(db, OTHER) >= len(OTHER) - 1  # a tag may be shared
        assert db.health().ok


def test_file_is_as_specified(saved):
    assert listed_tags(saved) == tags(saved, HOT)
    assert (saved / "HOTSET").read_bytes() == encoded(saved, blocks_of(saved))


def test_full_cache_is_restored(path):
    with warm(path, cache_size=2) as db:
        misses(db, IDS)
        heat(db, IDS[-1500:])
        used = db.stats().extra["cache_memory"]
    with warm(path, cache_size=2) as db:
        assert db.stats().extra["cache_memory"] >= 0.99 * used
        assert misses(db, IDS[-1500:]) == 0


@pytest.mark.slow
def test_table_larger_than_the_cache(tmp_path):
    ids = [f"{n}" for n in range(20_000)]
    with warm(tmp_path, cache_size=1) as db:
        db.create_collection("users").insert_many((id, fields(id)) for id in ids)
    (tmp_path / "HOTSET").unlink()
    with warm(tmp_path, cache_size=1) as db:
        heat(db, ids[::41])
    with warm(tmp_path, cache_size=1) as db:
        assert misses(db, ids[::41]) == 0


def test_smaller_cache_gets_the_hottest_documents(path):
    with warm(path, cache_size=16) as db:
        misses(db, IDS)
        heat(db, HOT)
    with warm(path, cache_size=16) as db:  # heat survives a session that does not renew it
        misses(db, HOT[:1])
    with warm(path, cache_size=1) as db:
        assert 0.9 * MEGABYTE < db.stats().extra["cache_memory"] <= MEGABYTE
        assert misses(db, HOT) == 0


def test_loading_evicts_nothing(path):
    with warm(path, cache_size=1) as db:
        heat(db, HOT)
    with paused("open", "HOTSET") as reached:
        db = velocity.open(path, storage_mode="hybrid", cache_size=1)
        wait_until_set(reached)
        assert db.stats().extra["hot_set_loading"] == 1
        heat(db, OTHER)
    with db:
        eventually(lambda: not db.stats().extra["hot_set_loading"])
        assert misses(db, OTHER) == 0
        assert db.stats().extra["cache_memory"] > 0.9 * MEGABYTE


def test_changes_by_other_modes_in_between(saved):
    with velocity.open(saved) as db:
        db["users"].put_many((id, fields(id)) for id in IDS)
        db["users"].delete_many(HOT[:100])
        db.rename_collection("users", "people")
        db.compact()
    with warm(saved) as db:
        assert misses(db, HOT[100:], "people") == 0
        assert db["people"].get(HOT[0]) is None


def test_dropped_collection_is_skipped(path):
    with warm(path) as db:
        db.create_collection("later").insert_many((id, fields(id)) for id in OTHER)
        heat(db, HOT)
    with velocity.open(path, storage_mode="persistent") as db:
        db.drop_collection("users")
        db.create_collection("users").insert_many((id, fields(id)) for id in HOT)
    with warm(path) as db:
        assert misses(db, OTHER, "later") == 0
        assert misses(db, HOT) == len(HOT)


def test_documents_that_share_a_tag(tmp_path):
    engine.hash_mask_set(0xFF << 56 | 0xFFFF)
    try:
        with warm(tmp_path) as db:
            db.create_collection("users").insert_many((id, fields(id)) for id in HOT)
        with warm(tmp_path) as db:
            assert misses(db, HOT) == 0
    finally:
        engine.hash_mask_set(2**64 - 1)


READER = """
import sys, velocity
db = velocity.open(sys.argv[1], storage_mode="hybrid", cache_size=4)
for document in db["users"].get_many(sys.argv[2:]):
    db["users"].put(document.id, document.fields)
sys.stdin.read()
"""


@pytest.mark.slow
def test_hot_set_survives_a_kill(path):
    with Program([sys.executable, "-c", READER, path, *HOT], stdin=subprocess.PIPE) as child:
        eventually(lambda: listed_tags(path) == tags(path, HOT))
        child.kill()
    with warm(path) as db:
        assert misses(db, HOT) == 0


KILLED_IN_SAVE = """
import os, signal, sys, velocity
from velocity._core import engine
def watch(point, path, to, done, error):
    if done and path.endswith("HOTSET.tmp"):
        os.kill(os.getpid(), signal.SIGKILL)
db = velocity.open(sys.argv[1], storage_mode="hybrid")
engine.file_watch(watch, sys.argv[2])
db["users"].get(sys.argv[3])
db.close()
"""


@pytest.mark.parametrize("point", ["open", "write", "sync", "rename"])
def test_kill_during_a_save(saved, point):
    with Program([sys.executable, "-c", KILLED_IN_SAVE, saved, point, OTHER[0]]) as child:
        assert child.wait(DEADLINE) == -9
    with warm(saved) as db:
        assert misses(db, HOT) == 0
    assert not (saved / "HOTSET.tmp").exists()


def test_close_during_loading_keeps_the_old_documents_and_adds_the_new(saved):
    with paused("open", "HOTSET") as reached:
        db = velocity.open(saved, storage_mode="hybrid", cache_size=4)
        wait_until_set(reached)
        heat(db, OTHER + HOT[:10])
        closer = threading.Thread(target=db.close)
        closer.start()
        eventually(lambda: db.closed)
    join(closer)
    assert listed_tags(saved) == tags(saved, HOT + OTHER)
    assert sum(count for _, count, _ in blocks_of(saved)) < len(HOT + OTHER) + 10


@pytest.mark.parametrize("cache_size", [0.25, 4])
def test_short_lived_programs_keep_the_hot_set(saved, cache_size):
    for id in OTHER[:5]:
        with velocity.open(saved, storage_mode="hybrid", cache_size=cache_size) as db:
            heat(db, [id])
        with warm(saved, cache_size=cache_size) as db:
            heat(db, [id])
    with warm(saved) as db:
        assert misses(db, HOT + OTHER[:5]) == 0


def test_list_follows_a_changing_working_set(path):
    for ids in (IDS[:800], IDS[800:1600], IDS[1600:2400]):
        with warm(path, cache_size=1) as db:
            heat(db, ids)
        with warm(path, cache_size=1) as db:
            assert misses(db, ids) == 0
        assert len(listed_tags(path)) < 1000


@pytest.mark.parametrize(
    "settings",
    [
        {"storage_mode": "persistent"},
        {"storage_mode": "hybrid", "read_only": True},
    ],
    ids=["persistent", "read-only"],
)
def test_other_engines_neither_load_nor_save(saved, settings):
    before = identity(saved)
    with velocity.open(saved, **settings) as db:
        assert db.stats().extra["hot_set_loading"] == 0
        assert misses(db, HOT + OTHER) == len(HOT + OTHER)
    assert identity(saved) == before


def test_unused_database_writes_no_list(saved):
    before = identity(saved)
    with warm(saved):
        pass
    assert identity(saved) == before


def test_replaced_owner_writes_no_list(saved):
    before = identity(saved)
    with pytest.raises(velocity.StorageError, match="no longer owns"), warm(saved) as db:
        (saved / "LOCK").unlink()
        misses(db, OTHER)
    assert identity(saved) == before


@pytest.mark.slow
@pytest.mark.parametrize("point", ["open", "write", "sync", "rename"])
def test_failed_save_keeps_the_old_list_and_is_repeated(saved, point, caplog):
    caplog.set_level("INFO", "velocity")
    with warm(saved) as db:
        with fault(point, errno.ENOSPC):
            heat(db, OTHER)
            eventually(lambda: "the hot set was not saved" in caplog.text)
            assert tags(saved, HOT) <= listed_tags(saved)
            eventually(lambda: not (saved / "HOTSET.tmp").exists())
        assert db.health().ok
    with warm(saved) as db:
        assert misses(db, HOT + OTHER) == 0


def test_unreadable_documents_are_skipped(saved):
    [segment] = [file for file in saved.glob("*.seg") if file.stat().st_size > MEGABYTE]
    data = bytearray(segment.read_bytes())
    data[data.index(HOT[-1].encode()) + 100] ^= 1
    segment.write_bytes(data)
    with warm(saved) as db:
        assert misses(db, HOT[:-1]) == 0
        with pytest.raises(velocity.CorruptionError):
            db["users"].get(HOT[-1])


def test_list_of_another_version_or_database_is_ignored(saved, tmp_path):
    velocity.open(tmp_path / "other").close()
    blocks = blocks_of(saved)
    for data in (encoded(saved, blocks, version=2), encoded(tmp_path / "other", blocks), b""):
        (saved / "HOTSET").write_bytes(data)
        with warm(saved) as db:
            assert misses(db, HOT) == len(HOT)
            heat(db, HOT)
        assert listed_tags(saved) == tags(saved, HOT)


def random_file(path, rng, keys):
    """A list with valid checksums and arbitrary contents, which is then corrupted half the time."""
    blocks = []
    for _ in range(rng.randrange(5)):
        chosen = rng.choices(keys, k=rng.choice([0, 1, 50, 4096, 4097]))
        chosen = [rng.choice([key ^ rng.randrange(4), rng.getrandbits(32)]) for key in chosen]
        count = rng.choice([len(chosen)] * 6 + [0, 4096, 2**32 - 1])
        blocks.append((rng.choice([1, 1, 1, 0, 2, 2**32 - 1]), count, chosen))
    data = bytearray(encoded(path, blocks, rng.choice([0, MEGABYTE, MEGABYTE, 2**64 - 1])))
    if rng.random() < 0.25:
        data[rng.randrange(len(data))] ^= 1 << rng.randrange(8)
    return data[: rng.randrange(len(data))] if rng.random() < 0.25 else data


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1], indirect=True)
def test_no_list_changes_a_result(saved, seed):
    rng = random.Random(seed)
    keys = [key for _, _, keys in blocks_of(saved) for key in keys]
    loaded = set()
    for _ in range(100):
        (saved / "HOTSET").write_bytes(random_file(saved, rng, keys))
        with warm(saved, cache_size=rng.choice([0.25, 4])) as db:
            loaded.add(db.stats().extra["cache_memory"] > 0)
            misses(db, HOT)
            assert db.health().ok
    assert loaded == {False, True}
    assert velocity.verify(saved).ok


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1], indirect=True)
def test_loading_races_with_writes_drops_and_compaction(path, seed):
    rng = random.Random(seed)
    model = {id: fields(id) for id in IDS}
    for turn in range(10):
        with velocity.open(path, storage_mode="hybrid", cache_size=rng.choice([2, 16])) as db:
            compactor = threading.Thread(target=db.compact)
            compactor.start()
            if turn:
                db.drop_collection("doomed")
            for _ in repeat_until(lambda: not db.stats().extra["hot_set_loading"]):
                id = rng.choice(IDS)
                if rng.random() < 0.1:
                    db["users"].delete(id)
                    model.pop(id, None)
                else:
                    model[id] = fields(id) | {"turn": turn}
                    db["users"].put(id, model[id])
            join(compactor)
            assert {id: found for id, (_, found) in contents(db["users"]).items()} == model
            db.create_collection("doomed").insert_many((id, fields(id)) for id in HOT)


def test_backup_cannot_replace_the_list(saved):
    with warm(saved) as db, pytest.raises(ValueError, match="HOTSET"):
        db.backup(saved / "HOTSET")


def test_compact_leaves_no_id_in_the_list(saved):
    with warm(saved) as db:
        db["users"].delete_many(HOT)
        db.compact()
        assert b"user-" not in (saved / "HOTSET").read_bytes()
    assert not listed_tags(saved)
