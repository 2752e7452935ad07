"""Cursors, upserts, run_transaction, renames, id and version fields, and velocity.copy."""

import asyncio
from dataclasses import dataclass

import velocity
import velocity.colonyos


@dataclass
class Order:
    id: str = ""
    version: int = 0
    total: int = 0


async def totals():
    async with velocity.aio.open("copy") as db:
        async with await (await db.collection("sales")).cursor(
            sort="-total", limit=2, batch_size=1
        ) as cursor:
            return [order["total"] async for order in cursor]


with velocity.open("shop") as db:
    typed = db.create_collection(
        "orders",
        velocity.Schema.from_model(Order),
        type=Order,
        id_field="id",
        version_field="version",
        shard=False,
    )
    orders = typed.untyped
    assert (
        isinstance(typed, velocity.TypedCollection)
        and len(typed.add_many(Order(total=n) for n in range(10))) == 10
    )
    assert (
        typed.put(Order("o", total=20)) == 1
        and orders.update("new", {"$inc": {"total": 30}}, upsert=True) == 1
    )
    order = typed["o"]
    assert (
        order == Order("o", 1, 20)
        and typed.compare_and_swap("o", value=order).success
        and typed.compare_and_swap("o", value=order).current_value.version == 2
    )
    assert (
        db.run_transaction(
            lambda tx: typed.in_transaction(tx).put(Order("o", total=21)),
            max_attempts=3,
            timeout=60,
        )
        == 3
    )
    assert (
        typed.find_one_and_update({"id": "o"}, {"$inc": {"total": 1}}) == Order("o", 4, 22)
        and orders["o"].to_dict(id_field="key")["key"] == "o"
    )

    with orders.cursor(
        {"total": {"$lt": 9}},
        sort="total",
        limit=5,
        offset=1,
        fields=["total"],
        batch_size=2,
        timeout=60,
    ) as cursor:
        assert [each.fields for each in cursor.fetchmany(3)] == [
            {"total": n} for n in (1, 2, 3)
        ] and len(list(cursor)) == 2
    assert (
        cursor.closed
        and issubclass(velocity.QueryTimeoutError, velocity.VelocityError)
        and issubclass(velocity.UsageWarning, Warning)
    )
    pipeline = [
        {"$match": {"total": {"$gt": 9}}},
        {"$sort": {"total": 1}},
        {"$project": {"total": 1}},
    ]
    assert (
        list(orders.aggregate_cursor(pipeline, batch_size=1))
        == orders.aggregate(pipeline, timeout=60)
        == [{"_id": "o", "total": 22}, {"_id": "new", "total": 30}]
    )
    assert orders.explain(pipeline=pipeline)

    db.rename_collection("orders", "sales")
    db.create_collection("left out")
    steps = []
    report = velocity.copy(
        db, "copy", collections=["sales"], consistency="strong", progress=steps.append
    )
    assert (report.collections, report.documents, report.written) == (["sales"], 12, 12) and all(
        isinstance(step, velocity.CopyProgress) for step in steps
    )
    with velocity.open("copy") as copy:
        assert copy.list_collections() == ["sales"] and (
            copy["sales"]["o"].version,
            copy["sales"]["o"].modified,
        ) == (4, db["sales"]["o"].modified)
    assert (
        db.backup("shop.vdb").full and velocity.colonyos.ColonyOSAdapter(db).count_processes() == 0
    )
assert asyncio.run(totals()) == [30, 22]
