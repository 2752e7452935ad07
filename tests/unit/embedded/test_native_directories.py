"""Read-only handles, incremental backups and repairs keep native types."""

import pytest

import velocity
from support.native_order import ORDER, PRICE, assert_orders, create_orders, is_order
from support.waiting import DEADLINE


def test_a_read_only_handle_follows_the_first_native_collection(tmp_path):
    with velocity.open(tmp_path) as db, velocity.open(tmp_path, read_only=True) as reader:
        create_orders(db)
        for change in db.flush, db.compact:
            change()
            reader.refresh(DEADLINE)
            assert_orders(reader["orders"])


def test_an_incremental_backup_adds_the_first_native_collection(tmp_path):
    files = [tmp_path / name for name in "abc"]
    with velocity.open(tmp_path / "data") as db:
        db._create_legacy("users").put("a", {})
        db.backup(files[0])
        orders = create_orders(db)
        db.backup(files[1], since=files[0])
        orders.put("b", {"order": ORDER})
        db.backup(files[2], since=files[1])
    velocity.restore(files, tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as db:
        assert_orders(db["orders"])
        assert is_order(db["orders"]["b"]["order"]) and not db["users"].native_types


@pytest.mark.parametrize("has_manifest", [True, False])
def test_a_repair_keeps_the_types(tmp_path, has_manifest):
    with velocity.open(tmp_path / "data") as db:
        create_orders(db)
        db._create_legacy("users").put("a", {"n": 1})
    if not has_manifest:
        (tmp_path / "data/MANIFEST").write_bytes(b"corrupt")
    velocity.repair(tmp_path / "data", tmp_path / "repaired")
    assert velocity.verify(tmp_path / "repaired").ok
    with velocity.open(tmp_path / "repaired") as db:
        orders, users = map(db.collection, db)
        assert orders.native_types and users.native_types is not has_manifest  # like a new one
        assert is_order(orders.find_one({"price": PRICE}))
