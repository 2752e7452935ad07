"""migrate_types on MongoDB, with other clients and with failures."""

import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from decimal import Decimal
from itertools import count

import pymongo
import pytest

import velocity
from support.mongodb import TIMEOUT, connect_impatiently
from support.mongodb_relay import Fault, Relay, nth
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually, wait_until_set
from velocity.py.external import leases
from velocity.py.mongodb.definitions import catalog, ddl

TYPES = {"net": "decimal"}
with_and_without_copy = pytest.mark.parametrize("types", [TYPES, {}], ids=["copy", "flag"])


def filled(db, name="orders"):
    orders = db._create_legacy(name, {"fields": {"net": {"type": "string", "unique": True}}})
    orders.put("a", {"net": "19.90"}, ttl=3600)
    orders.put("b", {"net": "5"})
    return orders


def nets(collection):
    return [each["net"] for each in collection.scan()]


def stored_collections(db):
    names = db._backend.connection.database.list_collection_names(filter={"type": "collection"})
    return {name.removesuffix(".keys") for name in names} - {catalog.CATALOG, "system.views"}


@contextmanager
def paused_migration(collection, monkeypatch):
    """Yield the future of a migration that waits before its swap until the block ends."""
    arrived, resume = threading.Event(), threading.Event()
    swap = catalog.Catalog.swap

    def paused(*arguments):
        arrived.set()
        wait_until_set(resume)
        return swap(*arguments)

    monkeypatch.setattr(catalog.Catalog, "swap", paused)
    with ThreadPoolExecutor() as pool:
        future = pool.submit(collection.migrate_types, TYPES)
        try:
            wait_until_set(arrived)
            yield future
        finally:
            resume.set()


@with_and_without_copy
def test_the_documents_stay_and_old_handles_fail(db, other, types):
    orders, old = filled(db), other["orders"]
    before = [(each.id, each.version, each._times) for each in old.scan()]
    with old.watch() as changes:
        new = orders.migrate_types(types)
        for call in (lambda: old.put("c", {}), lambda: old.get("a"), orders.count):
            with pytest.raises(velocity.NotFoundError):
                call()
        with pytest.raises(velocity.NotFoundError):
            changes.next(DEADLINE)
    assert new.native_types and other["orders"].native_types
    assert [(each.id, each.version, each._times) for each in new.scan()] == before
    assert nets(new) == ([Decimal("19.90"), 5] if types else ["19.90", "5"])
    with pytest.raises(velocity.UniqueError):
        new.put("c", {"net": "19.90"})
    assert new.migrate_types(types).number == new.number
    assert len(stored_collections(db)) == 1


@pytest.mark.parametrize(
    ("net", "error"),
    [
        ("much", velocity.SchemaError),
        ("9007199254740993.5", velocity.SchemaError),
        ("19.9", velocity.UniqueError),
    ],
)
def test_a_rejected_migration_changes_nothing(db, net, error):
    orders = filled(db)
    orders.put_many((f"c{n}", {"net": f"{n}.01"}) for n in range(300))  # several pages
    orders.put("z", {"net": net})
    with pytest.raises(error):
        orders.migrate_types(TYPES)
    [entry] = db._backend.connection.collection(catalog.CATALOG).find()
    assert (entry["format"], {entry["stored_name"]}) == (1, stored_collections(db))
    assert orders.delete("z")
    assert len(orders.migrate_types(TYPES)) == 302


def test_no_acknowledged_write_is_lost(db, other):
    orders, old = filled(db), other["orders"]

    def increment(write):
        with suppress(velocity.NotFoundError):
            for done in range(10**6):  # noqa: B007
                write({"$inc": {"n": 1}})
        return done

    writes = (
        lambda update: old.update("a", update),
        lambda update: old.update_where({"_id": "b"}, update),
    )
    with ThreadPoolExecutor() as pool:
        futures = [pool.submit(increment, write) for write in writes]
        try:
            eventually(lambda: orders.count({"n": {"$gt": 2}}) == 2)
            new = orders.migrate_types(TYPES)
            assert [each.result(DEADLINE) for each in futures] == [new["a"]["n"], new["b"]["n"]]
        finally:
            other.close()


def test_the_replaced_collection_never_reads_as_empty(db, other, monkeypatch):
    orders, old, run, reads = filled(db), other["orders"], ddl._run, []

    def read_after_drop(connection, command, **options):
        result = run(connection, command, **options)
        if "collectionUUID" in command:
            reads.append(pytest.raises(velocity.NotFoundError, old.get, "a"))
        return result

    with paused_migration(orders, monkeypatch) as future:
        assert old.get("a")
        monkeypatch.setattr(catalog, "CACHE_MAX", DEADLINE)
        monkeypatch.setattr(ddl, "_run", read_after_drop)
    assert len(future.result(DEADLINE)) == 2 and reads


def test_a_write_that_is_delayed_across_the_copy_is_not_acknowledged(db, other, monkeypatch):
    orders, run = db._create_legacy("orders"), ddl._run
    orders.put("a", {"net": "1"})
    old, insert = other["orders"], pymongo.collection.Collection.insert_one
    arrived, dropped = threading.Event(), threading.Event()

    def delayed(collection, document, **options):
        if document["_id"] == "late":
            arrived.set()
            wait_until_set(dropped)
        return insert(collection, document, **options)

    def pause_after_drop(connection, command, **options):
        result = run(connection, command, **options)
        if "collectionUUID" in command and not dropped.is_set():
            dropped.set()
            write.exception(DEADLINE)
        return result

    monkeypatch.setattr(pymongo.collection.Collection, "insert_one", delayed)
    monkeypatch.setattr(ddl, "_run", pause_after_drop)
    with ThreadPoolExecutor() as pool:
        write = pool.submit(old.insert, "late", {})
        wait_until_set(arrived)
        assert list(orders.migrate_types(TYPES)) == ["a"]
    with pytest.raises(velocity.UnavailableError, match="migrated during the write") as raised:
        write.result(DEADLINE)
    assert raised.value.outcome == "unknown" and len(stored_collections(db)) == 1


def test_writes_wait_and_reads_continue(db, url, monkeypatch):
    with paused_migration(filled(db), monkeypatch) as future, connect_impatiently(url) as other:
        old = other["orders"]
        assert nets(old) == ["19.90", "5"]
        for write in (lambda: old.delete("a"), lambda: old.create_index("n")):
            with pytest.raises(velocity.UnavailableError) as raised:
                write()
            assert raised.value.outcome == "not-applied"
    assert nets(future.result(DEADLINE)) == [Decimal("19.90"), 5]


def test_a_stalled_migration_cannot_replace_later_writes(db, other, monkeypatch):
    with paused_migration(filled(db), monkeypatch) as future:
        monkeypatch.setattr(catalog, "PATIENCE", 0)
        monkeypatch.setattr(leases, "DURATION", 0.0)
        other["orders"].put("c", {"net": "7"})
    with pytest.raises(velocity.ConflictError, match="cancelled by another client"):
        future.result(DEADLINE)
    assert nets(db["orders"]) == ["19.90", "5", "7"] and len(stored_collections(db)) == 1


def test_a_drop_during_a_migration_leaves_nothing(db, other, monkeypatch):
    with paused_migration(filled(db), monkeypatch) as future:
        other.drop_collection("orders")
    with pytest.raises(velocity.NotFoundError):
        future.result(DEADLINE)
    assert not db.list_collections() and not stored_collections(db)


def test_a_backup_during_a_migration_is_complete_or_fails(db, other, monkeypatch, tmp_path):
    with ExitStack() as pause:
        pause.enter_context(paused_migration(filled(db), monkeypatch))
        other.backup(tmp_path / "before")
        with pytest.raises(velocity.BackupError, match="migrated during the backup"):
            other.backup(tmp_path / "across", progress=lambda _: pause.close())
    velocity.restore(tmp_path / "before", tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as restored:
        assert nets(restored["orders"]) == ["19.90", "5"]


@with_and_without_copy
def test_a_crash_after_any_command_leaves_the_old_or_the_new_collection(
    db, url, types, monkeypatch
):
    monkeypatch.setattr(catalog, "PATIENCE", 0)
    monkeypatch.setattr(leases, "DURATION", 0.0)
    filled(db)
    outcomes = []
    with Relay(url) as relay:
        for step in count():
            crashed = crash(relay, step, types)
            orders = db["orders"]
            outcomes.append(orders.native_types)
            is_converted = orders.native_types and types
            assert nets(orders) == ([Decimal("19.90"), 5] if is_converted else ["19.90", "5"])
            orders.update("a", {"step": step})
            with pytest.raises(velocity.UniqueError):
                orders.put("c", {"net": "5"})
            assert db.list_collections() == ["orders"] and len(stored_collections(db)) == 1
            if not crashed:
                break
            if orders.native_types:
                db.drop_collection("orders")
                filled(db)
    assert outcomes.count(False) > 3 and outcomes.count(True) > 1


def crash(relay, step, types):
    """Kill a migrating process after a write command. Return False if it has ended before."""
    is_due = nth(step)
    fault = relay.fault = Fault(lambda command: "find" not in command and is_due(0), "now", "hang")
    code = (
        f"import velocity; db = velocity.connect({relay.url!r}, timeout={TIMEOUT});"
        f"db['orders'].migrate_types({types})"
    )
    with Program([sys.executable, "-c", code]) as process:
        try:
            eventually(lambda: fault.command or process.poll() is not None)
        finally:
            process.kill()
    relay.heal()
    assert fault.command or process.returncode == 0
    return fault.command is not None
