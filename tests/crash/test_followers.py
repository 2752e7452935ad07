"""Read-only processes only observe states that existed.

The tests cover rapid overwrites with compaction, dropped collections, a full disk, killed owners
and paused readers.
"""

import signal

import pytest

import velocity
from support.processes.owner import Owner
from support.waiting import repeat_until

pytestmark = pytest.mark.slow

DOCUMENTS = 50

# Each round writes all documents in the same order. Every 20th replaces a collection.
OVERWRITE = """
import itertools, threading
from velocity._core import engine
engine.segment_size_set(256 << 10)
users = db.create_collection("users", if_not_exists=True)
first = users["0"]["round"] + 1 if "0" in users else 1
stopped = threading.Event()
def overwrite():
    for round in itertools.count(first):
        for n in range(DOCUMENTS):
            users.put(str(n), {"round": round, "x": bytes(2000)})
        if round % 20 == 0:
            db.create_collection(f"c{round}").put("a", {f"field{round}": round})
            for name in db.list_collections():
                if name not in ("users", f"c{round}"):
                    db.drop_collection(name)
        if stopped.is_set():
            break
thread = threading.Thread(target=overwrite, daemon=True)
""".replace("DOCUMENTS", str(DOCUMENTS))


def check_order(db, newest):
    """Read in reverse write order: no document may be older than one written after it.

    Return the last round that all documents have reached, which is at least `newest`.
    """
    users = db["users"]
    for n in reversed(range(DOCUMENTS)):
        round = users[str(n)]["round"]
        assert round >= newest
        newest = round
    for name in db.list_collections():
        if name != "users":
            try:
                documents = list(db[name].values())
            except velocity.NotFoundError:
                continue  # dropped after it was listed
            assert [list(document) for document in documents] in ([], [[f"field{name[1:]}"]])
    return users[str(DOCUMENTS - 1)]["round"]


@pytest.mark.parametrize("mode", ["memory-first", "persistent"])
def test_reader_stays_consistent_across_compaction_and_owner_kills(mode, tmp_path):
    reader, newest = None, 0
    for _ in range(3):
        with Owner(tmp_path / "data", storage_mode=mode) as owner:
            owner.do(OVERWRITE)
            owner.do("thread.start()")
            reader = reader or velocity.open(tmp_path / "data", read_only=True, cache_size=1)
            owner.do("import time\nwhile not users.count() == 50: time.sleep(0.01)")
            reader.refresh(timeout=60)
            begun = reader.stats().sequence
            for _ in repeat_until(
                lambda reader=reader, goal=begun + 10_000: reader.stats().sequence >= goal
            ):
                newest = check_order(reader, newest)
    reader.refresh()
    with velocity.open(tmp_path / "data") as db:
        reader.refresh()
        assert dict(reader["users"]) == dict(db["users"])
        assert reader.list_collections() == db.list_collections()
    reader.close()


def test_paused_reader_catches_up(tmp_path):
    with Owner(tmp_path / "data") as owner, Owner(tmp_path / "data", read_only=True) as reader:
        owner.do(OVERWRITE)
        for round in range(3):
            reader.do("db.refresh()")
            reader.stop()
            owner.do(
                f'[users.put(str(n % 60), {{"n": n, "x": bytes(2000)}}) for n in range({round}, 3000)]'
            )
            owner.do(f'users.delete("{round}"); db.create_collection("c{round}"); db.compact()')
            reader.stop(signal.SIGCONT)
            reader.do("db.refresh()")
            reader.do(
                f'assert sorted(d["n"] for d in db["users"].values()) == [n for n in range(2940, 3000) if n % 60 != {round}]'
            )
            reader.do(
                f'assert db.list_collections() == [*(f"c{{n}}" for n in range({round} + 1)), "users"]'
            )


READ_UNTIL_NEW = """
from support.waiting import repeat_until
users, ids = db["users"], [str(n) for n in range(0, 20_000, 1999)]
for _ in repeat_until(lambda: all(users[id]["round"] for id in ids)):
    rounds = [users[id]["round"] for id in ids + ids]
    assert rounds == sorted(rounds), rounds
"""


def test_catch_up_after_compaction_is_atomic(tmp_path):
    """This also holds on free-threaded builds, where no GIL excludes the readers."""
    write = 'db["users"].put_many((str(n), {"round": %d}) for n in range(20_000))'
    with Owner(tmp_path) as owner:
        owner.do('db.create_collection("users"); ' + write % 0)
        with Owner(tmp_path, read_only=True) as reader:
            reader.pause()
            # It can still read the segments that it has open, and applies their batches gradually.
            for round in (0, 0, 1, 1):
                owner.do(write % round + "; db.compact()")
            reader.start(READ_UNTIL_NEW)
            reader.stop(signal.SIGCONT)
            reader.ended()


def test_reader_keeps_up_while_the_disk_is_full(tmp_path):
    with Owner(tmp_path / "data", flush_interval=10) as owner:
        owner.do(OVERWRITE)
        owner.do("from crash.test_full_disk import SmallDisk; from pathlib import Path")
        with velocity.open(tmp_path / "data", read_only=True) as reader:
            owner.do(
                f"disk = SmallDisk(Path({str(tmp_path / 'data')!r}), 3 << 20); disk.__enter__()"
            )
            for begin in range(0, 2000, 500):
                owner.do(
                    f'[users.put(f"u{{n % 50}}", {{"n": n, "x": bytes(5000)}}) for n in range({begin}, {begin} + 500)]'
                )
                reader.refresh()
                assert sorted(d["n"] for d in reader["users"].values()) == list(
                    range(begin + 450, begin + 500)
                )
            owner.do("assert disk.met")
