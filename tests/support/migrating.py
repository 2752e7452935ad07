"""A legacy collection to migrate, and the two states that it may have afterwards."""

from decimal import Decimal

TYPES = {"net": "decimal"}


def legacy_orders(db, count: int = 300):
    orders = db._create_legacy("orders")
    orders.create_index("net", unique=db.capabilities.unique_indexes)
    orders.put_many((f"o{n:05}", {"net": f"{n}.50"}) for n in range(count))
    return orders


def is_migrated(db, types=TYPES, count: int = 300) -> bool:
    """Assert that the collection is entirely old or entirely new, and return which."""
    orders = db["orders"]
    kind = Decimal if orders.native_types and types else str
    assert [each["net"] for each in orders.scan()] == [kind(f"{n}.50") for n in range(count)]
    assert len(orders.indexes) == 1 and orders.count({"net": kind("7.50")}) == 1
    return orders.native_types
