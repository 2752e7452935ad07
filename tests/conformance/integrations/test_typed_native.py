"""Typed collections and schemas with native types."""

import dataclasses
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal, localcontext
from functools import partial
from typing import Annotated, Any
from uuid import UUID

import pytest

import velocity.aio
from support.waiting import DEADLINE, run_async
from velocity import QueryError, Schema, SchemaError

msgspec = pytest.importorskip("msgspec")
pydantic = pytest.importorskip("pydantic")

pytestmark = pytest.mark.needs("native_types")

DAY, NOON = date(2026, 3, 1), datetime(2026, 3, 1, 12)
PRICES = [Decimal("9.10"), Decimal("19.99"), Decimal("100.00")]


def pydantic_model(name, fields, **config):
    return pydantic.create_model(name, __config__=config, **{n: (kind, ...) for n, kind in fields})


LIBRARIES = {
    "dataclass": dataclasses.make_dataclass,
    "msgspec": msgspec.defstruct,
    "pydantic": pydantic_model,
    "strict": lambda name, fields: pydantic_model(name, fields, strict=True),
}


@pytest.fixture(params=LIBRARIES)
def define(request):
    return lambda **fields: LIBRARIES[request.param]("Model", list(fields.items()))


@pytest.fixture
def sales(db, define):
    model = define(price=Decimal, day=date, at=datetime, took=timedelta, rate=float)
    sales = db.create_collection("sales", type=model)
    for n, price in enumerate(PRICES):
        later, took = timedelta(days=n), timedelta(seconds=9.5 + n)
        sales.put(str(n), model(price=price, day=DAY + later, at=NOON + later, took=took, rate=0.1))
    return sales


def test_stored_form(sales):
    stored = {"price": PRICES[0], "day": DAY, "at": NOON, "took": Decimal("9.5"), "rate": 0.1}
    assert repr(sales.untyped["0"].fields) == repr(stored)
    assert sales["0"] == sales.type(**stored | {"took": timedelta(seconds=9.5)})
    assert sales.distinct("price") == PRICES
    assert sales.distinct("took") == [each.took for each in sales.values()]


def test_operands_take_the_type_of_the_field(sales):
    operands = {
        "price": [Decimal("19.990"), 19.99, "19.99"],
        "day": [date(2026, 3, 2), "2026-03-02"],
        "at": [datetime(2026, 3, 2, 12), "2026-03-02T12:00:00"],
        "took": [timedelta(seconds=10.5), 10.5],
    }
    for name, values in operands.items():
        assert [each.price for each in sales.find(sort=f"-{name}")] == PRICES[::-1]
        for value in values:
            for condition in (value, {"$in": [value]}, {"$gte": value, "$lte": value}):
                assert sales.find({name: condition}).ids == ["1"], (name, condition)
            assert sales.count({"$expr": {"$eq": [f"${name}", value]}}) == 1
    assert sales.count({"at": {"$gte": DAY, "$lt": date(2026, 3, 3)}}) == 2
    assert sales.count({"price": {"$lt": float("inf")}}) == 3
    assert sales.count({"rate": Decimal("0.1")}) == 3


@pytest.mark.needs("atomic", "synchronous_api")
def test_updates_keep_the_type_of_the_field(db, sales):
    sales.update("0", {"$inc": {"price": 0.1, "took": timedelta(seconds=1), "rate": Decimal(1)}})
    db.run_transaction(lambda tx: sales.in_transaction(tx).update("0", {"$mul": {"took": 2}}))
    sale = sales.find_one_and_update({"price": 9.2}, {"$set": {"day": "2027-01-01", "at": DAY}})
    assert sale == sales["0"] and sale.took == timedelta(seconds=21)
    stored = [Decimal("9.20"), date(2027, 1, 1), datetime(2026, 3, 1), Decimal("21.0"), 1.1]
    assert repr(sales.untyped["0"].values()) == repr(stored)
    sales.update("1", {"price": 5, "took": timedelta(minutes=1)})
    assert [repr(sales.untyped["1"][n]) for n in ("price", "took")] == [
        "Decimal('5')",
        "Decimal('60')",
    ]


@pytest.mark.needs("atomic")
def test_upserts_and_lists(db, define):
    model = define(total=Decimal, fees=list[Decimal])
    days = db.create_collection("days", type=model)
    for fee in (0.1, "0.10", Decimal("0.2")):
        days.update("a", {"$inc": {"total": fee}, "$addToSet": {"fees": fee}}, upsert=True)
    day = days.find_one_and_update({"fees": [0.1, 0.2]}, {"$pull": {"fees": {"$lte": 0.1}}})
    assert day == model(total=Decimal("0.4"), fees=[Decimal("0.2")])


def test_pipelines_compute_with_money(sales):
    total = {"$group": {"_id": None, "sum": {"$sum": "$price"}}}
    assert sales.aggregate([total, {"$match": {"sum": 129.09}}]) == [
        {"_id": None, "sum": sum(PRICES)}
    ]
    buckets = sales.aggregate([{"$bucket": {"groupBy": "$price", "boundaries": [0, 19.99, 200]}}])
    assert buckets == [{"_id": 0, "count": 1}, {"_id": PRICES[1], "count": 2}]


def test_nested_durations_are_exact(db, define):
    step = define(took=timedelta | None)
    model = define(steps=list[step], by_name=dict[str, timedelta], pair=tuple[Decimal, timedelta])
    runs = db.create_collection("runs", type=model)
    for took in (timedelta.max, timedelta.min, -timedelta.resolution, timedelta(0)):
        steps = [step(took=took), step(took=None)]
        run = model(steps=steps, by_name={"a": took}, pair=(PRICES[0], took))
        with localcontext() as context:
            context.prec = 2
            runs.put("a", run)
            assert runs.find_one({"steps.took": took, "by_name.a": took, "pair.1": took}) == run


def test_unvalidated_attributes_are_converted(db):
    model = dataclasses.make_dataclass("Model", [("prices", list[Decimal]), ("day", date)])
    sales = db.create_collection("sales", type=model)
    sales.put("a", model([0, 19.99, "9.10"], "2026-03-01"))
    assert repr(sales.untyped["a"].values()) == repr([[Decimal(0), PRICES[1], PRICES[0]], DAY])
    for invalid in ("many", Decimal("NaN"), float("inf"), True):
        with pytest.raises(SchemaError):
            sales.put("b", model([invalid], DAY))


def test_a_date_can_be_the_id(db, define):
    model = define(day=date, total=Decimal)
    schema = Schema.from_model(model)
    for name, rules in (("free", None), ("checked", schema)):
        days = db.create_collection(name, rules, type=model, id_field="day")
        assert days.add(total := model(day=DAY, total=PRICES[0])) == "2026-03-01"
        assert days[DAY] == days.find_one({"day": {"$gte": DAY}}) == total


def test_a_serializer_keeps_its_form(db):
    model = pydantic_model("Model", [("price", Annotated[Decimal, pydantic.PlainSerializer(str)])])
    sales = db.create_collection("sales", type=model)
    sales.put("a", model(price=PRICES[0]))
    assert sales.untyped["a"]["price"] == "9.10"
    for query in partial(sales.find, sort="price"), partial(sales.count, {"price": PRICES[0]}):
        with pytest.raises(QueryError, match="stored as strings. Store a number"):
            query()


def test_queue_bodies(db, sales):
    queue = db.queue("jobs", type=sales.type)
    id = queue.put(sales["0"])
    assert queue.jobs[id]["body"] == sales.untyped["0"].fields
    with queue.claim() as job:
        assert job.body == sales["0"]


@pytest.mark.needs("atomic")
def test_memoized_results(sales):
    with velocity.open() as db:
        cached = db.memoize(collection="results", type=sales.type)(lambda id: sales.pop(id))
        assert sales["0"] == cached("0") == cached("0")
        assert "Decimal('9.5')" in repr([each.fields for each in db["results"].scan()])


@pytest.mark.needs("atomic")
def test_concurrent_claims_lose_no_cent(sales):
    def add_cents(_):
        claim = partial(sales.find_one_and_update, {"day": DAY}, {"$inc": {"price": 0.01}})
        return [claim().price for _ in range(20)]

    with ThreadPoolExecutor(4) as threads:
        prices = sum(threads.map(add_cents, range(4), timeout=DEADLINE), [])
    assert sorted(prices) == [PRICES[0] + Decimal(n) / 100 for n in range(1, 81)]


@pytest.fixture
def legacy(db, define):
    line = define(sku=str, net=Decimal)
    model = define(name=str, price=Decimal, day=date, lines=list[line])
    lines = [{"sku": "x", "net": "1.0"}]
    old = {"name": "a", "price": "9.10", "day": "2026-03-01", "lines": lines}
    db._create_legacy("legacy", None).put("a", old)
    return db.collection("legacy", type=model)


def test_a_legacy_collection_rejects_each_use_of_its_strings(legacy):
    sale = legacy["a"]
    assert (sale.price, sale.day, sale.lines[0].net) == (PRICES[0], DAY, 1)
    assert list(legacy.find({"lines.sku": "x"}, sort="day")) == [sale]
    assert legacy.aggregate([{"$group": {"_id": "$name"}}]) == [{"_id": "a"}]
    kept = {"$project": {"lines.net": 1}}
    for use in (
        lambda: legacy.put("b", sale),
        lambda: legacy.update("a", {"price": 1}),
        lambda: legacy.update("a", {"$inc": {"price": 1}}),
        lambda: legacy.count({"day": DAY}),
        lambda: legacy.count({"price": {"$gt": 1}}),
        lambda: legacy.find(sort="lines.net"),
        lambda: legacy.distinct("price"),
        lambda: legacy.aggregate([{"$group": {"_id": None, "sum": {"$sum": "$price"}}}]),
        lambda: legacy.aggregate([{"$group": {"_id": "$$ROOT"}}]),
        lambda: legacy.aggregate([kept, {"$sortByCount": "$lines"}]),
        lambda: legacy.create_index("price", unique=True),
        lambda: legacy.column("price"),
        lambda: legacy.to_arrow(["name", "lines"]),
        lambda: legacy.to_pandas(["-name"]),
        lambda: legacy.find().to_pandas(),
        legacy.to_pandas,
        legacy.__arrow_c_stream__,
    ):
        with pytest.raises((QueryError, SchemaError), match="migrate_types"):
            use()
    assert legacy.untyped["a"].version == 1


@pytest.mark.needs("atomic")
def test_a_legacy_collection_keeps_its_strings_until_it_is_migrated(legacy):
    legacy.update("a", {"name": "b"})
    sale = legacy.find_one_and_update({}, [{"$set": {"name": {"$concat": ["$name", "!"]}}}])
    assert sale.name == "b!" and legacy.untyped["a"]["lines"] == [{"sku": "x", "net": "1.0"}]
    with pytest.raises(QueryError, match="'lines.nett' is not a field"):
        legacy.migrate_types({"lines.nett": "decimal"})
    assert list(legacy.migrate_types().find({"price": {"$gt": 9}, "day": DAY})) == [sale]


@pytest.mark.needs("atomic")
def test_migration_of_many_classes_that_contain_each_other(db):
    names = [f"Node{n}" for n in range(14)]
    links = {name.lower(): (f"{name} | None", None) for name in names}
    models = {name: pydantic.create_model(name, price=(Decimal, ...), **links) for name in names}
    for model in models.values():
        model.model_rebuild(_types_namespace=models)

    def nested(price):
        return {"price": price, "node13": {"price": price, "node2": {"node0": {"price": price}}}}

    db._create_legacy("c", None).put("a", nested("9.10"))
    migrated = db.collection("c", type=models["Node0"]).migrate_types()
    assert migrated.untyped["a"] == nested(PRICES[0])


@dataclasses.dataclass
class Sum:
    left: Decimal | Sum
    right: Decimal | Sum
    note: str = ""


@dataclasses.dataclass
class Equation:
    first: Sum
    second: Sum


@pytest.mark.needs("atomic")
def test_migration_of_a_union_that_contains_itself(db):
    def term(number):
        return {"left": number, "right": {"left": {"left": number}, "right": number}, "note": "1"}

    db._create_legacy("c", None).put("a", {"first": term("2"), "second": term("2")})
    migrated = db.collection("c", type=Equation).migrate_types({"first.note": "decimal"})
    converted = term(Decimal(2))
    assert migrated.untyped["a"] == {"first": converted | {"note": 1}, "second": converted}


@pytest.mark.needs("atomic")
def test_migration_of_a_root_model_of_a_list(db):
    model = pydantic.RootModel[list[pydantic_model("Line", [("net", Decimal)])]]
    db._create_legacy("c", None).put("a", {"root": [{"net": "9.10"}]})
    migrated = db.collection("c", type=model).migrate_types()
    assert migrated.untyped["a"] == {"root": [{"net": PRICES[0]}]}


@pytest.mark.parametrize("library", ["dataclass", "pydantic"])
@pytest.mark.parametrize("native", [Decimal(42), DAY, NOON, timedelta(1)], ids=str)
def test_a_native_value_in_one_union_does_not_change_how_another_is_read(db, library, native):
    either, token = str | type(native), UUID(int=1)
    inner = LIBRARIES[library]("Inner", [("items", list[either])])
    fields = [("value", either), ("inner", inner), ("token", UUID | str)]
    model = LIBRARIES[library]("Model", fields)
    cells = db.create_collection("c", type=model)
    for value, other in ("text", native), (native, "text"):
        cell = model(value=value, inner=inner(items=[value, other]), token=token)
        cells.put("a", cell)
        assert cells["a"] == cell
        cells.update("a", {"value": other, "inner": inner(items=[other])})
        assert cells["a"] == model(value=other, inner=inner(items=[other]), token=token)


@pytest.mark.needs("atomic")
@pytest.mark.parametrize("library", ["dataclass", "pydantic"])
def test_the_string_of_a_legacy_date_in_a_union_with_str_reads_as_a_date(db, library):
    model = LIBRARIES[library]("Model", [("due", date | str), ("price", Decimal)])
    stored = {"due": str(DAY), "price": "9.10"}
    db._create_legacy("c", None).put_many({"a": stored, "b": stored | {"foreign": 1}})
    legacy, expected = db.collection("c", type=model), [model(due=DAY, price=PRICES[0])] * 2
    assert list(legacy.values()) == expected
    assert list(legacy.migrate_types().values()) == expected


@pytest.mark.needs("atomic")
@pytest.mark.parametrize("hint", [Any, list, list[Any]], ids=str)
def test_a_tuple_without_a_declared_type_is_rejected(db, define, hint):
    model = define(value=hint, pair=tuple[int, int])
    cells = db.create_collection("c", type=model)
    cells.put("a", model(value=[0], pair=(1, 2)))
    for write in (
        lambda: cells.put("a", model(value=[(1, 2)], pair=(1, 2))),
        lambda: cells.update("a", {"value": [(1, 2)]}),
        lambda: cells.update("a", {"$push": {"value": (1, 2)}}),
    ):
        with pytest.raises(SchemaError, match="the tuple in 'value' would read back as a list"):
            write()
    cells.update("a", {"$push": {"value": {"$each": (1, 2)}}, "$set": {"pair": (3, 4)}})
    assert cells["a"] == model(value=[0, 1, 2], pair=(3, 4))


def test_schema_types_and_defaults(db):
    schema = (
        Schema()
        .add_field("price", "decimal", default="0.00")
        .add_field("day", "date", default=DAY)
        .add_field("at", "naive_time")
    )
    sales = db.create_collection("sales", schema)
    sales.put("a", {"at": "2026-03-01T12:00:00"})
    sales.evolve(schema.add_field("fees", "array", default=PRICES))
    assert repr(sales["a"].values()) == repr([NOON, Decimal("0.00"), DAY, PRICES])
    assert db.create_collection("sales", schema, if_not_exists=True).schema == schema
    for invalid in ({"price": "many"}, {"day": NOON}, {"at": NOON.replace(tzinfo=UTC)}):
        with pytest.raises(SchemaError):
            sales.put("b", invalid)


@pytest.mark.parametrize("field", ["decimal", "date", {"type": "array", "default": [DAY]}])
def test_a_legacy_collection_rejects_native_schema_types(db, field):
    with pytest.raises(SchemaError, match="migrate_types"):
        db._create_legacy("sales", None).evolve({"fields": {"x": field}})


def test_asyncio_with_a_default_function():
    model = dataclasses.make_dataclass("Model", [("price", Decimal), ("day", date)])

    async def main():
        async with velocity.aio.open(default=str) as db:
            native = await db.create_collection("native", type=model)
            await native.put("a", model(PRICES[0], DAY))
            claimed = await native.find_one_and_update({"day": DAY}, {"$inc": {"price": 10.89}})
            assert claimed == await native.get("a") == model(PRICES[1], DAY)

    run_async(main())
