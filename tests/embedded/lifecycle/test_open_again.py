"""Opening a directory twice in one process returns another handle to the same database."""

import asyncio
import gc
import logging
import os
import signal
import threading

import pytest

import velocity
from support.calls import DATABASE_CALLS, DOCUMENT_CALLS
from support.processes.children import run_in_fork
from support.processes.owner import Owner
from support.waiting import DEADLINE, join, run_async
from velocity import ConfigError, DatabaseClosedError, DatabaseLockedError, ReadOnlyError
from velocity.py.embedded import opening

pytestmark = pytest.mark.needs("directory")

READS = {"get", "get_many", "[]", "in", "len", "iter", "scan", "count", "count filter"}
DATABASE_READS = {
    "collection",
    "[]",
    "list_collections",
    "transaction",
    "with",
    "transact",
    "flush",
    "stats",
    "health",
    "get",
}


def test_second_open_returns_the_same_database(durable):
    db = durable.open()
    db.create_collection("users").put("a", {"n": 1})
    db = durable.open()
    db.create_collection("users", if_not_exists=True).put("b", {"n": 2})
    assert sorted(db["users"]) == ["a", "b"]


def test_database_closes_with_its_last_handle(durable):
    one, two = durable.open(), durable.open()
    users = one.create_collection("users")
    one.close()
    one.close()  # counts once
    assert (one.closed, two.closed) == (True, False)
    two["users"].put("a", {})
    with pytest.raises(DatabaseClosedError):
        users.get("a")
    assert run_in_fork(lambda: velocity.open(durable.path)) == "DatabaseLockedError"
    two.close()
    assert run_in_fork(lambda: velocity.open(durable.path).close()) == ""


@pytest.mark.parametrize("name", DOCUMENT_CALLS)
def test_collection_of_a_closed_handle_raises(name, db, store):
    if not store.durable:
        return
    users = db.create_collection("users")
    users.insert("a", {"n": 1})
    with store.open():
        db.close()
        with pytest.raises(DatabaseClosedError):
            DOCUMENT_CALLS[name](users)


@pytest.mark.parametrize("name", DATABASE_CALLS)
def test_closed_handle_raises(name, persistent):
    db = persistent.open()
    db.create_collection("users").insert("a", {"n": 1})
    with persistent.open():
        db.close()
        with pytest.raises(DatabaseClosedError):
            DATABASE_CALLS[name](db)


@pytest.mark.parametrize("name", DOCUMENT_CALLS)
def test_read_only_collection_allows_only_reads(name, persistent):
    persistent.open().create_collection("users").insert("a", {"n": 1})
    users = persistent.open(read_only=True)["users"]
    if name in READS:
        DOCUMENT_CALLS[name](users)
        return
    with pytest.raises(ReadOnlyError):
        DOCUMENT_CALLS[name](users)
    assert users["a"].fields == {"n": 1} and len(users) == 1


@pytest.mark.parametrize("name", DATABASE_CALLS)
def test_read_only_database_allows_only_reads(name, persistent):
    persistent.open().create_collection("users").insert("a", {"n": 1})
    db = persistent.open(read_only=True)
    if name in DATABASE_READS:
        DATABASE_CALLS[name](db)
        return
    with pytest.raises(ReadOnlyError):
        DATABASE_CALLS[name](db)
    assert db.list_collections() == ["users"]


def test_read_only_handle_rejects_query_writes_and_schema_changes(persistent):
    users = persistent.open().create_collection("users")
    users.put("a", {"n": 1})
    db = persistent.open(read_only=True)
    for write in (
        lambda c: c.find_one_and_update({"n": 1}, {"n": 2}),
        lambda c: c.find_one_and_update({"n": 1}, {"$inc": {"n": 2}}),
        lambda c: c.update_where({}, {"n": 2}),
        lambda c: c.delete_where({}),
        lambda c: c.create_index("n"),
        lambda c: c.evolve(velocity.Schema("users").add_field("n", velocity.FieldType.INT)),
        lambda c: c.pop("a"),
        lambda c: c.popitem(),
        lambda c: c.clear(),
    ):
        with pytest.raises(ReadOnlyError):
            write(db["users"])
    with pytest.raises(ReadOnlyError), db.transaction() as tx:
        tx.put("users", "a", {"n": 2})
    with db.transaction() as tx:
        assert tx.get("users", "a").fields == {"n": 1}
    users.put("a", {"n": 3})
    assert db["users"]["a"]["n"] == 3


@pytest.mark.parametrize("ending", ["closed", "forgotten", "shared"])
def test_a_reader_outlives_the_owner_in_its_process(ending, tmp_path):
    db = velocity.open(tmp_path, share=ending == "shared")
    db.create_collection("users").put("a", {"n": 1})
    with velocity.open(tmp_path, read_only=True) as reader:
        users = reader["users"]
        watch = users.watch()
        if ending == "forgotten":
            del db
            gc.collect()
        else:
            db.close()
        assert reader.owner is None and users["a"]["n"] == 1
        with Owner(tmp_path) as owner:
            owner.do("db['users'].put('a', {'n': 2})")
            assert watch.next(DEADLINE).document["n"] == users["a"]["n"] == 2
            assert reader.owner == owner.pid


def test_reader_in_the_owners_process_needs_no_refresh(tmp_path):
    db = velocity.open(tmp_path)
    with velocity.open(tmp_path, read_only=True) as reader:
        for n in range(20):
            users = db.create_collection("users")
            held = reader["users"]
            for id, is_seen in enumerate(
                [
                    lambda c, id: c.get(id),
                    lambda c, id: id in c,
                    lambda c, id: c.get_many([id])[0],
                    lambda c, id: c.find_one({"id": id}),
                    lambda c, id: c.count({"id": id}),
                    lambda c, id: id in list(c),
                    lambda c, id: len(c) == int(id) + 1,
                ]
            ):
                users.put(str(id), {"id": str(id)})
                assert is_seen(held, str(id))
            users.create_index("id")
            assert [index.name for index in held.indexes] == ["id_1"]
            db.drop_collection("users")
            if n % 5 == 0:
                db.close()
                db = velocity.open(tmp_path)
    db.close()


def test_conflicting_settings_are_named_in_the_error(durable):
    durable.open()
    with pytest.raises(
        ConfigError,
        match=r"sync_writes=False \(requested True\).*flush_interval=0.05 \(requested 1",
    ) as caught:
        durable.open(sync_writes=True, flush_interval=1)
    assert isinstance(caught.value, DatabaseLockedError)  # what programs of 0.1.0 catch
    assert caught.value.pid == os.getpid()
    assert velocity.open(durable.path, read_only=True).list_collections() == []


@pytest.mark.needs("same_process")
def test_different_paths_to_one_directory_share_the_database(persistent, monkeypatch):
    persistent.open().create_collection("users")
    link = persistent.path.parent / "current"
    link.symlink_to(persistent.path.name)
    monkeypatch.chdir(persistent.path)
    for path in (link, ".", f"{persistent.path}/../data"):
        with velocity.open(path, storage_mode="persistent", cache_size=1) as db:
            assert db.list_collections() == ["users"]
    link.unlink()


def test_garbage_collected_handles_release_the_lock(persistent):
    one, two = persistent.open(), persistent.open()
    persistent._open.clear()
    document = two.create_collection("users")
    document.put("a", {})
    document = document["a"]
    del one, two
    gc.collect()
    assert run_in_fork(lambda: velocity.open(persistent.path).close()) == ""
    assert document.id == "a"


def test_concurrent_opens_from_threads(tmp_path):
    def run(count, rounds):
        start, errors = threading.Barrier(count), []

        def work(number):
            try:
                for n in range(rounds):
                    start.wait(DEADLINE)
                    with velocity.open(tmp_path / f"d{n % 3}") as db:
                        db.create_collection("users", if_not_exists=True).put(f"{number}.{n}", {})
            except BaseException as error:
                errors.append(error)
                start.abort()

        threads = [threading.Thread(target=work, args=(n,)) for n in range(count)]
        for thread in threads:
            thread.start()
        for thread in threads:
            join(thread)
        assert not errors, errors

    run(6, 30)
    assert sum(len(velocity.open(tmp_path / f"d{n}")["users"]) for n in range(3)) == 180


def test_asyncio_handles_share_the_database(tmp_path):
    async def main():
        one, two = await asyncio.gather(*(velocity.aio.open(tmp_path / "d") for _ in range(2)))
        await one.create_collection("users")
        await one.close()
        await two.put("users", "a", {})
        async with velocity.aio.open(tmp_path / "d", read_only=True) as reader:
            with pytest.raises(ReadOnlyError):
                await reader.put("users", "a", {})
        await two.close()

    run_async(main())


def test_forked_child_does_not_inherit_open_databases(persistent):
    db = persistent.open()
    assert run_in_fork(
        lambda: velocity.open(persistent.path, storage_mode="persistent", cache_size=1)
    ) == ("DatabaseLockedError")
    db.close()

    def own():
        with velocity.open(persistent.path) as db:
            db.create_collection("users")

    assert run_in_fork(own) == ""
    assert persistent.open().list_collections() == ["users"]


def test_a_partial_index_outlives_the_handle_that_made_it(persistent):
    one, two = persistent.open(), persistent.open()
    users = one.create_collection("users")
    users.create_index("n", where={"state": {"$in": ["new", "late"]}}, name="n")
    one.close()
    persistent._open.remove(one)
    del one, users
    gc.collect()
    users = two["users"]
    users.put_many((f"u{n}", {"n": n, "state": "new" if n % 2 else "old"}) for n in range(100))
    assert users.find({"n": {"$lt": 10}, "state": "new"}).total == 5


def test_a_watch_ends_with_its_handle(persistent):
    one, two = persistent.open(), persistent.open()
    watch = one.create_collection("users").watch()
    one.close()
    with pytest.raises(DatabaseClosedError):
        watch.next(60)
    assert two.list_collections() == ["users"]


def test_signal_handler_cannot_open_a_directory_being_opened(tmp_path, monkeypatch):
    """The handler cannot wait for the open that it interrupted, and that open still succeeds."""

    class Interrupts(logging.Handler):
        def emit(self, record):
            signal.raise_signal(signal.SIGUSR1)

    def opens(number, frame):
        with pytest.raises(DatabaseLockedError, match="signal handler"):
            velocity.open(tmp_path, lock_timeout=60)
        met.append(number)

    monkeypatch.setattr(opening, "SLOW_OPEN", 0)  # so that the open logs a warning
    met, logger, interrupts = [], logging.getLogger("velocity"), Interrupts()
    before = signal.signal(signal.SIGUSR1, opens)
    logger.addHandler(interrupts)
    try:
        with velocity.open(tmp_path) as db:
            db.create_collection("users").put("a", {})
    finally:
        logger.removeHandler(interrupts)
        signal.signal(signal.SIGUSR1, before)
    assert met == [signal.SIGUSR1]
