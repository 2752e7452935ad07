"""Decimals, dates and naive times: stored, compared, summed and declared, embedded and through a server."""

from datetime import UTC, date, datetime
from decimal import Decimal
from importlib.util import find_spec

import velocity
from velocity import FieldType, Schema


def use(db, name):
    schema = (
        Schema(name)
        .add_field("net", FieldType.DECIMAL, indexed=True)
        .add_field("day", FieldType.DATE)
        .add_field("at", FieldType.NAIVE_TIME)
    )
    sales = db.create_collection(name, schema)
    sales["a"] = {
        "day": date(2026, 2, 28),
        "net": Decimal("100.00"),
        "at": datetime(2026, 2, 28, 23, 30),
    }
    sales["b"] = {"day": "2026-03-01", "net": "19.90"}
    sales["c"] = {"day": date(2026, 3, 31), "net": 0.1}
    assert sales.native_types and [str(sale["net"]) for sale in sales.find(sort="net")] == [
        "0.1",
        "19.90",
        "100.00",
    ]
    assert type(sales["b"]["day"]) is date and sales["a"]["at"].tzinfo is None
    assert (
        sales.count({"net": 100})
        == sales.count({"net": Decimal("19.9")})
        == sales.count({"at": {"$gt": date(2026, 2, 28)}})
        == 1
    )
    assert sales.count({"day": {"$gte": date(2026, 3, 1), "$lt": date(2026, 4, 1)}}) == 2
    month = {"$dateTrunc": {"date": "$day", "unit": "month"}}
    report = sales.aggregate(
        [{"$group": {"_id": month, "net": {"$sum": "$net"}}}, {"$sort": {"_id": 1}}]
    )
    assert [(row["_id"], str(row["net"])) for row in report] == [
        (date(2026, 2, 1), "100.00"),
        (date(2026, 3, 1), "20.00"),
    ]
    sales.update("b", {"$inc": {"net": Decimal("0.05")}})
    gross = {"$round": [{"$multiply": ["$net", Decimal("1.25")]}, 2]}
    assert sales.aggregate([{"$match": {"_id": "b"}}, {"$project": {"gross": gross}}]) == [
        {"_id": "b", "gross": Decimal("24.94")}
    ]
    plain = db.create_collection(f"plain {name}", native_types=False)
    for collection, fields in (
        (sales, {"at": datetime.now(UTC)}),
        (sales, {"net": "much"}),
        (plain, {"net": Decimal(1)}),
    ):
        try:
            collection.put("refused", fields)
        except velocity.SchemaError:
            continue
        raise AssertionError(fields)
    return sales


with velocity.open("data", native_types=True) as db, velocity.serve(db, "127.0.0.1:0") as server:
    sales = use(db, "embedded")
    with velocity.connect(*server.addresses, native_types=True, timeout=60) as client:
        use(client, "served")
    if find_spec("pyarrow") and find_spec("pandas"):
        table = sales.to_arrow()
        assert sum(table["net"].to_pylist()) == Decimal("120.05") and min(
            table["day"].to_pylist()
        ) == date(2026, 2, 28)
        assert list(sales.find({"net": {"$gt": 1}}, sort="net").to_pandas()["net"]) == [
            Decimal("19.95"),
            100,
        ]
        copies = db.create_collection("copies")
        assert (
            copies.put_arrow(table.select(["net", "day"]), auto_id=True) == 3
            and copies.count({"net": Decimal("19.95")}) == 1
        )
    else:
        print("not checked, pyarrow or pandas is not installed: tables with native types")
with velocity.open("data") as db:
    assert (
        db["served"].native_types
        and not db["plain served"].native_types
        and str(db["served"]["b"]["net"]) == "19.95"
    )
