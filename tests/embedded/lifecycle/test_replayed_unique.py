"""Writes and indexes that were committed are never rejected for uniqueness afterwards."""

import random
import signal
import time
from contextlib import closing, contextmanager

import pytest

import velocity
from support.crash.files import image
from support.processes.owner import Owner
from support.waiting import eventually
from velocity import BatchOperation, UniqueError
from velocity._core.engine import CollectionBase, Engine
from velocity.py.api.definitions.indexes import index_definition
from velocity.py.embedded import indexes
from velocity.py.values.clock import fixed_time

SECOND = 10**9
UNIQUE = index_definition("mail", True, None, None)
# The owner's clock minus that of the process that replays its writes, in seconds. If the owner's is
# ahead, a document that has expired for the owner is still live for the other process.
with_each_clock = pytest.mark.parametrize("skew", [-60, 3600], ids=["expired", "live again"])

HAS_MAILS = """
def has_mails(mails, values):
    db.refresh()
    users = db["users"]
    assert db.health().ok, db.health()
    assert [index.unique for index in users.indexes] == [True]
    assert {each.id: each["mail"] for each in users.scan()} == mails
    holders = {mail: id for id, mail in mails.items()}
    for mail in range(values):
        found = users.find_one({"mail": mail})
        assert (found and found.id) == holders.get(mail), mail
        assert users.count({"mail": mail}) == (mail in holders), mail
"""


@pytest.fixture
def data(tmp_path):
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("users")
    return tmp_path / "data"


@contextmanager
def lagging(reader):
    reader.pause()
    try:
        yield
    finally:
        reader.stop(signal.SIGCONT)


@contextmanager
def unreaped_users(data):
    """Yield the collection in an engine that never removes expired documents."""
    with closing(Engine(str(data), deterministic=True)) as engine:
        yield CollectionBase(engine, "users")


def reuse_expired_value(users, skew, index_first=True):
    start = time.time_ns() + skew * SECOND
    with fixed_time(start):
        if index_first:
            indexes.create(users, UNIQUE)
        users.put("old", {"mail": 1}, ttl=1)
    with fixed_time(start + 2 * SECOND):
        users.put("new", {"mail": 1})
        indexes.create.__wrapped__(users, UNIQUE)  # in this thread, whose clock is fixed
    users._engine.flush()


def check_holders(db, skew):
    users, holders = db["users"], ["new"] if skew < 0 else ["new", "old"]
    assert db.health().ok, db.health()
    assert [index.unique for index in users.indexes] == [True]
    for _ in range(2):  # the second time with cached plans
        assert sorted(each.id for each in users.find({"mail": 1})) == holders
        assert users.find_one({"mail": 1}).id in holders
        assert users.count({"mail": 1}) == len(holders)


def swap(db, first, second):
    users = db["users"]
    mails = {first: users[second]["mail"], second: users[first]["mail"]}
    puts = [BatchOperation("put", "users", id, {"mail": mail}) for id, mail in mails.items()]
    db.batch([BatchOperation("delete", "users", second), *puts])


def discard_log(db):
    """Compact until the segments that a lagging reader needs are gone."""
    for n in range(3):
        db.create_collection("filler", if_not_exists=True).put("a", {"n": n})
        db.compact()


@with_each_clock
def test_a_reader_follows_the_reuse_of_an_expired_value(data, skew):
    with unreaped_users(data) as users:
        indexes.create(users, UNIQUE)
        with velocity.open(data, read_only=True) as reader:
            reuse_expired_value(users, skew)
            reader.refresh()
            check_holders(reader, skew)
            with fixed_time(time.time_ns() + (skew + 3) * SECOND):
                users.put("old", {"mail": 2})
            reader.refresh()
            assert [reader["users"].find_one({"mail": n}).id for n in (1, 2)] == ["new", "old"]
            assert reader["users"].indexes[0].entries == 2


@with_each_clock
def test_a_reader_builds_an_index_over_an_expired_holder(data, skew):
    with unreaped_users(data) as users, velocity.open(data, read_only=True) as reader:
        reuse_expired_value(users, skew, index_first=False)
        reader.refresh()
        check_holders(reader, skew)


@with_each_clock
@pytest.mark.parametrize("read_only", [False, True])
def test_recovery_with_an_expired_holder(data, tmp_path, skew, read_only):
    with unreaped_users(data) as users:
        reuse_expired_value(users, skew)
        crashed = image(data, tmp_path / "crashed")
    with velocity.open(crashed, read_only=read_only) as db:
        check_holders(db, skew)
        if not read_only:
            with pytest.raises(UniqueError):
                db["users"].put("third", {"mail": 1})


def test_a_reader_skips_over_a_swap_that_was_compacted(data):
    with velocity.open(data) as db:
        db["users"].create_index("mail", unique=True)
        db["users"].put_many([("a", {"mail": 0}), ("b", {"mail": 1})])
        with Owner(data, read_only=True) as reader:
            reader.do(HAS_MAILS)
            with lagging(reader):
                discard_log(db)
                swap(db, "a", "b")
                discard_log(db)
            reader.do("has_mails({'a': 1, 'b': 0}, 2); db.close()")


def test_an_incremental_backup_of_a_swap_is_restored(data, tmp_path):
    files = [tmp_path / "full.vdb", tmp_path / "next.vdb"]
    with velocity.open(data) as db:
        db["users"].create_index("mail", unique=True)
        db["users"].put_many([("a", {"mail": 0}), ("b", {"mail": 1})])
        db.backup(files[0])
        swap(db, "a", "b")
        db.backup(files[1], since=files[0])
    velocity.restore(files, tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as db:
        assert [db["users"].find_one({"mail": n}).id for n in (0, 1)] == ["b", "a"]


def write_randomly(db, rng, mails, values):
    """Make one change to the collection and to `mails`, which holds its live documents."""
    users, id = db["users"], f"u{rng.randrange(values - 2)}"
    free = rng.choice(sorted(set(range(values)) - set(mails.values())))
    kind = rng.choice(["put", "put", "expire", "swap", "delete"])
    if kind == "put":
        users.put(id, {"mail": free}, ttl=rng.choice([None, 3600]))
        mails[id] = free
    elif kind == "swap" and len(mails) > 1:
        first, second = rng.sample(sorted(mails), 2)
        swap(db, first, second)
        mails[first], mails[second] = mails[second], mails[first]
    elif kind == "expire":
        users.put(id, {"mail": free}, ttl=1e-6)
        eventually(lambda: id not in users, every=0)
        mails.pop(id, None)
    elif mails.pop(id, None) is not None:
        users.delete(id)


@pytest.mark.parametrize(("seed", "mode"), [(0, "memory-first"), (1, "persistent")])
def test_a_lagging_reader_under_swaps_expiry_and_compaction(data, seed, mode):
    rng, mails, values = random.Random(seed), {}, 10
    with velocity.open(data, storage_mode=mode) as db:
        db["users"].create_index("mail", unique=True)
        with Owner(data, read_only=True) as reader:
            reader.do(HAS_MAILS)
            for _ in range(8):
                with lagging(reader):
                    compacts = rng.random() < 0.5
                    for step in range(40):
                        write_randomly(db, rng, mails, values)
                        if compacts and step % 20 == 19:
                            discard_log(db)
                reader.do(f"has_mails({mails}, {values})")
            reader.do("db.close()")  # a debug build checks the indexes
