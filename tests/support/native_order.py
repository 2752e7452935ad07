"""A document with each native type, and an exact comparison with it."""

from datetime import date, datetime
from decimal import Decimal

PRICE, DAY = Decimal("19.90"), date(2026, 3, 1)
ORDER = {
    "price": PRICE,
    "day": DAY,
    "at": datetime(2026, 3, 1, 12, 30, 0, 5),
    "lines": [{"net": Decimal("-12345678901234567890.12345678901234")}],
}


def is_order(fields) -> bool:
    """Unlike `==`, this compares the types and the scales."""
    return repr(dict(fields)) == repr(ORDER)


def create_orders(db, name="orders", **options):
    orders = db.create_collection(name, **options)
    orders.create_index("price", where={"day": {"$gte": DAY}})
    orders.put("a", ORDER)
    return orders


def assert_orders(orders) -> None:
    """Assert that this is what `create_orders` has made."""
    assert orders.native_types and is_order(orders["a"])
    assert [index.where for index in orders.indexes] == [{"day": {"$gte": DAY}}]
    assert orders.find_one({"price": Decimal("19.9"), "day": DAY}).id == "a"
