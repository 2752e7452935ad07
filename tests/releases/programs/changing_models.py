"""Model changes: fill_defaults, migrate_types, patches, partial instances and memoize(type=)."""

from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from importlib.util import find_spec

import velocity


@dataclass
class Order:
    net: Decimal
    due: date | None = None
    copies: int = 1


def raises(kind, call, *arguments):
    try:
        call(*arguments)
    except kind:
        return True


with velocity.open("data", storage_mode="persistent") as db:
    orders = db.create_collection("orders", type=Order)
    orders.put("new", Order(Decimal("100.00"), date(2026, 3, 1), 2))
    orders.untyped.put("old", {"net": "19.90", "due": None, "fax": "555 0100"})
    assert [orders.fill_defaults(), orders.fill_defaults(), orders.count({"copies": 1})] == [
        1,
        0,
        1,
    ] and "fax" in orders.untyped["old"]
    orders = orders.migrate_types()
    assert (
        orders.native_types
        and orders.untyped["new"].fields
        == {"net": Decimal("100.00"), "due": date(2026, 3, 1), "copies": 2}
        and orders.untyped["old"].version == 2
    )
    found = orders.migrate_types().find({"net": {"$gt": 9.5}}, sort="net")
    assert (
        [str(order.net) for order in found] == ["19.90", "100.00"]
        and found[0] == found.documents[0]
        and found.total == len(found) == 2
    )
    assert raises(velocity.SchemaError, orders.update, "new", {"$set": {"copies": None}})
    assert (
        raises(
            velocity.SchemaError, orders.put, "new", orders.find_one({"_id": "new"}, fields=["net"])
        )
        and orders["new"].copies == 2
    )

    rows = db.create_collection("rows")
    rows["a"] = {
        "lines": [{"net": "0.10"}],
        "by": {"x": 0.1},
        "at": "2026-03-01T12:00:00",
        "utc": "2026-03-01T12:00:00Z",
        "took": "PT1M30S",
        "word": "no",
    }
    assert (
        raises(velocity.SchemaError, rows.migrate_types, {"word": "date"})
        and not db["rows"].native_types
    )
    rows = rows.migrate_types(
        types={
            "lines.net": "decimal",
            "by.*": "decimal",
            "at": "naive_time",
            "utc": "time",
            "took": "duration",
        }
    )
    assert rows["a"].fields == {
        "lines": [{"net": Decimal("0.10")}],
        "by": {"x": Decimal("0.1")},
        "at": datetime(2026, 3, 1, 12),
        "utc": datetime(2026, 3, 1, 12, tzinfo=UTC),
        "took": 90,
        "word": "no",
    }

    calls = []

    @db.memoize(collection="quotes", type=Order)
    def quote(copies):
        calls.append(copies)
        return Order(Decimal("1.50"), copies=copies)

    assert quote(3) == quote(3) == Order(Decimal("1.50"), None, 3) and calls == [3]

    if find_spec("pydantic"):
        from pydantic import BaseModel, computed_field

        class Line(BaseModel):
            count: int = 1
            price: int = 0

            @computed_field
            @property
            def total(self) -> int:
                return self.count * self.price

        lines = db.create_collection("lines", type=Line)
        lines.put("a", Line(count=2, price=5))
        lines.update("a", Line(price=7), exclude_unset=True)
        assert lines["a"] == Line(count=2, price=7) and lines.count({"total": 14}) == 1
    else:
        print("not checked, pydantic is not installed: patches")
