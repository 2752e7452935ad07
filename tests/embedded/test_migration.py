"""What goes on in an engine during a migration, and how other processes see it."""

import sys
import tracemalloc
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from decimal import Decimal
from threading import Event

import pytest

import velocity
from support.migrating import TYPES, is_migrated, legacy_orders
from support.processes.programs import Program
from support.waiting import DEADLINE, wait_until_set
from velocity import NotFoundError
from velocity.py.embedded.backend import engine_of
from velocity.py.embedded.copies import COPY_PREFIX
from velocity.py.schema.migration import TypeMigration

either_way = pytest.mark.parametrize("types", [TYPES, {}], ids=["copy", "flag"])


@pytest.fixture
def db(tmp_path):
    with velocity.open(tmp_path / "db") as db:
        legacy_orders(db)
        yield db


@contextmanager
def halfway(db):
    """Pause a migration in the middle of its copy, and complete it after the block."""
    reached, resume = Event(), Event()

    def pause(frame, *_):
        if frame.f_code is TypeMigration.convert.__code__ and frame.f_locals["id"] == "o00200":
            reached.set()
            wait_until_set(resume)

    with ThreadPoolExecutor(1, initializer=sys.setprofile, initargs=[pause]) as pool:
        migration = pool.submit(db["orders"].migrate_types, TYPES)
        wait_until_set(reached)
        try:
            yield
        finally:
            resume.set()
        migration.result(DEADLINE)


def migrate_elsewhere(path, types):
    pairs = [f"{field}={name}" for field, name in types.items()]
    command = [sys.executable, "-m", "velocity", "migrate-types", "-d", path, "orders", *pairs]
    assert Program(command).wait(DEADLINE) == 0


def test_only_writes_to_the_collection_wait(db):
    other = db.create_collection("other")
    with ThreadPoolExecutor(1) as pool:
        older = db._backend.lock_collections([other])  # its holder would pass an ordinary lock
        pool.submit(older.__enter__).result(DEADLINE)
        with halfway(db):
            write = pool.submit(db["orders"].put, "z", {})
            assert not is_migrated(db) and list(db) == ["orders", "other"]
            assert db.stats().documents == 300
            db.create_collection("new", {"fields": {"n": "int"}}).put("a", {"n": 1})
            db["new"].create_index("n")
            db.compact()
            assert not wait([write], 0.05).done
        assert isinstance(write.exception(DEADLINE), NotFoundError) and is_migrated(db)


def test_a_concurrent_change_of_the_schema_is_kept(db):
    with halfway(db):
        db["orders"].evolve({"fields": {"n": {"type": "int", "default": 1}}})
    assert is_migrated(db) and db["orders"].count({"n": 1}) == 300 and "n" in db["orders"].schema
    assert not engine_of(db).list_collections(copies=True)


@pytest.mark.parametrize("name", [None, "archive"], ids=["drop", "rename"])
def test_a_concurrent_drop_or_rename_wins(db, name):
    with pytest.raises(NotFoundError), halfway(db):
        db.rename_collection("orders", name) if name else db.drop_collection("orders")
        db._create_legacy("orders")
    assert not db["orders"].native_types and not engine_of(db).list_collections(copies=True)


def test_a_chain_of_backups_through_a_migration(db, tmp_path):
    files = [tmp_path / f"{n}.backup" for n in range(3)]
    db.backup(files[0])
    with halfway(db):
        db.backup(files[1], since=files[0])
    db.backup(files[2], since=files[1])
    for end in 2, 3:
        assert velocity.restore(files[:end], tmp_path / f"to{end}") == 300
        with velocity.open(tmp_path / f"to{end}") as restored:
            assert is_migrated(restored) == (end == 3)


@either_way
def test_an_incremental_backup_has_the_new_state(db, types, tmp_path):
    files = [tmp_path / "full", tmp_path / "later"]
    db.backup(files[0])
    db["orders"].migrate_types(types).update("o00001", {"tax": Decimal("0.19")})
    db.backup(files[1], since=files[0])
    velocity.restore(files, tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as restored:
        assert is_migrated(restored, types)
        assert restored["orders"]["o00001"]["tax"] == Decimal("0.19")


def test_a_follower_that_opens_during_the_copy(db, tmp_path):
    with halfway(db):
        follower = velocity.open(tmp_path / "db", read_only=True)
        assert list(follower) == ["orders"] and not is_migrated(follower)
    with follower:
        assert is_migrated(follower)


@either_way
@pytest.mark.parametrize("setting", ["read_only", "share"])
def test_a_migration_by_another_process(db, tmp_path, types, setting):
    db.close()
    with velocity.open(tmp_path / "db", **{setting: True}) as here:
        old = here["orders"]
        with old.watch() as changes:
            migrate_elsewhere(tmp_path / "db", types)
            here.refresh()
            for call in lambda: old.get("o00001"), lambda: changes.next(DEADLINE):
                with pytest.raises(NotFoundError):
                    call()
        assert is_migrated(here, types)


def test_only_setting_the_flag_writes_no_document(db):
    before = db.stats().sequence
    db["orders"].migrate_types({})
    assert db.stats().sequence == before


def test_the_names_of_copies_are_reserved(db):
    for call in db.create_collection, lambda name: db.rename_collection("orders", name):
        with pytest.raises(velocity.SchemaError, match="reserved"):
            call(f"{COPY_PREFIX}1")


def test_a_copy_that_exceeds_max_memory_is_discarded():
    with velocity.open(max_memory="16MiB") as db:
        orders = legacy_orders(db)
        for id in list(orders):
            orders.update(id, {"data": bytes(30_000)})
        with pytest.raises(velocity.MemoryLimitError):
            orders.migrate_types(TYPES)
        assert not is_migrated(db) and not engine_of(db).list_collections(copies=True)


@pytest.mark.parametrize("count", [500, 1200, 3000])
def test_a_cache_evicts_nothing_for_the_copy(count):
    with velocity.open(max_memory="8MiB", evict=True) as db:
        orders = legacy_orders(db, 0)
        for n in range(count):
            orders.put(str(n), {"net": str(n), "data": bytes(4000)})
        before = len(orders)
        with suppress(velocity.MemoryLimitError):
            orders = orders.migrate_types(TYPES)
        assert len(orders) == before and orders.native_types == (count == 500)


@pytest.mark.slow
def test_memory_does_not_grow_with_the_collection(tmp_path):
    with velocity.open(tmp_path, storage_mode="hybrid", cache_size=4) as db:
        orders = legacy_orders(db, 3000)
        for id in list(orders):
            orders.update(id, {"data": bytes(30_000)})
        tracemalloc.start()
        try:
            orders.migrate_types(TYPES)
            assert tracemalloc.get_traced_memory()[1] < 16 << 20
        finally:
            tracemalloc.stop()
        assert is_migrated(db, count=3000)
