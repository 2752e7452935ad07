"""Decimals, dates and naive datetimes on MongoDB, with Python as the oracle."""

import operator
import random
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from itertools import product

import pytest
from bson import Decimal128, Timestamp

import velocity
from support.numbers import boundary_numbers
from support.seeds import SEED
from support.waiting import DEADLINE
from velocity.py.mongodb.definitions.catalog import CATALOG

pytestmark = pytest.mark.filterwarnings("ignore::velocity.UsageWarning")  # types are mixed

DAY, MIDNIGHT = date(2026, 3, 1), datetime(2026, 3, 1)
AWARE = MIDNIGHT.replace(tzinfo=timezone(timedelta(hours=2)))
ORDER = {
    "net": Decimal("19.90"),
    "day": DAY,
    "mixed": [MIDNIGHT, {"at": AWARE, "$d": date.min}, datetime.max, Decimal("0E+127"), date.max],
}
COMPARISONS = {
    "$eq": operator.eq, "$gt": operator.gt, "$gte": operator.ge, "$lt": operator.lt,
    "$lte": operator.le,
}  # fmt: skip
MISREAD = Decimal("9007199254740993.5")


@pytest.fixture
def orders(db):
    return db.create_collection("orders")


def ids(documents):
    return sorted(each.id for each in documents)


def is_misread(number):
    return 2**53 + 1 < number < 2**53 + 2 or -(2**53) - 2 < number < -(2**53) - 1


def test_the_stored_form(db, orders):
    db._create_legacy("legacy")
    orders.put("a", ORDER)
    assert repr(orders["a"].to_dict()) == repr(ORDER)
    stored = orders._source.documents.find_one()
    midnight = Timestamp(*divmod(2**62 + (DAY.toordinal() + 1) * 86_400_000_000, 2**32))
    assert (stored["net"], stored["day"]) == (Decimal128("19.90"), midnight)
    assert stored["_v"]["z"] == {"day": [1], "mixed": [0, 7_200_000_000, 1, 0, 1]}
    entries = db._backend.connection.collection(CATALOG).find()
    assert {each["name"]: each["format"] for each in entries} == {"orders": 2, "legacy": 1}
    with pytest.raises(velocity.SchemaError, match="migrate_types"):
        db["legacy"].put("a", ORDER)


def test_an_equal_value_of_another_type_replaces_the_stored_one(orders):
    orders.put("a", {"x": None})
    old = None
    for value in (DAY, MIDNIGHT, AWARE, MIDNIGHT, DAY, Decimal("2.0"), Decimal("2.00"), 2):
        assert orders.compare_and_swap("a", {"x": old}, {"x": value})
        assert repr(old := orders["a"]["x"]) == repr(value)


@pytest.mark.parametrize("index", [None, "n", "-n"])
def test_boundary_numbers_compare_as_in_python(orders, index):
    rng = random.Random(SEED)
    operands = boundary_numbers(rng, 1)
    numbers = {str(at): n for at, n in enumerate(operands) if not is_misread(n)}
    if index:
        orders.create_index(index)
    orders.put_many((id, {"n": n}) for id, n in numbers.items())
    assert [each["n"] for each in orders.find(sort="n")] == sorted(numbers.values())
    assert orders.distinct("n") == sorted(set(numbers.values()))
    for operand in [MISREAD, -MISREAD, 2**53 + 1, *rng.sample(operands, 100)]:
        for name, holds in COMPARISONS.items():
            expected = sum(holds(n, operand) for n in numbers.values())
            assert orders.count({"n": {name: operand}}) == expected, (name, operand)
    for size in (2, 10, 300):
        some = {MISREAD, *rng.sample(operands, size)}
        found = orders.find({"n": {"$in": list(some)}})
        assert ids(found) == sorted(id for id, n in numbers.items() if n in some)


def test_no_write_stores_a_decimal_that_would_abort_the_server(db, orders):
    orders.put("a", {"n": MISREAD - 1})
    for write in (
        lambda: orders.put("a", {"n": [{"x": -MISREAD}]}),
        lambda: orders.put_many({"b": {}, "c": {"n": MISREAD}}),
        lambda: orders.update("a", {"n": MISREAD}),
        lambda: orders.update("a", {"$inc": {"n": 1}}),
        lambda: orders.update_where({}, {"$inc": {"n": 1}}),
        lambda: orders.find_one_and_update({}, {"$max": {"n": MISREAD}}),
    ):
        with pytest.raises(velocity.SchemaError, match="its indexes misread"):
            write()
    assert [each.version for each in orders.scan()] == [1]
    with velocity.open() as embedded:
        embedded.create_collection("copied").put("odd", {"n": MISREAD})
        with pytest.raises(velocity.ConfigError, match="'odd'.*misread"):
            velocity.copy(embedded, db)
    assert db.list_collections() == ["orders"]


@pytest.mark.parametrize("indexed", [False, True])
def test_a_range_stays_in_its_class_of_times(orders, indexed):
    times = [each + timedelta(days) for each in (DAY, AWARE) for days in (-1, 0, 1)]
    values = [*times, *map(list, product(times[::2] + times[3::2], repeat=2)), [[AWARE, DAY]], None]
    objects = [{"b": each} for each in values]
    values += objects + [[{"b": time}, each] for time in times[2:4] for each in objects]
    with velocity.open() as embedded:
        oracle = embedded.create_collection("orders")
        for collection in (oracle, orders):
            collection.put_many((str(at), {"a": each}) for at, each in enumerate(values))
        for path in ("a", "a.b") if indexed else ():
            orders.create_index(path)
        for path, name, bound in product(("a", "a.b"), COMPARISONS, (DAY, MIDNIGHT, AWARE)):
            one = {name: bound}
            for condition in (one, {"$lt": AWARE} | one, {"$not": one}, {"$elemMatch": one}):
                filter = {path: condition}
                assert ids(orders.find(filter)) == ids(oracle.find(filter)), filter


def test_a_range_of_dates_reads_only_its_index_entries(orders):
    orders.create_index("day")
    orders.put_many((str(n), {"day": DAY + timedelta(n)}) for n in range(-200, 200))
    plan = orders.explain({"day": {"$gte": DAY, "$lt": date(2026, 4, 1)}}, sort="day")
    assert (plan["plan"], plan["order"], plan["documents_examined"]) == ("index", "index", 31)


def test_arithmetic_is_exact(orders):
    large, small = Decimal("1E+33"), Decimal("1E-34")
    amounts = [large, small, -large]
    orders.put_many((str(at), {"n": n, "day": DAY}) for at, n in enumerate(amounts))
    for key, expected in (("$day", DAY), (None, None)):
        [row] = orders.aggregate([{"$group": {"_id": key, "n": {"$sum": "$n"}}}])
        assert repr(row) == repr({"_id": expected, "n": small})
    [row] = orders.aggregate([{"$group": {"_id": None, "n": {"$sum": Decimal("0.10")}}}])
    assert str(row["n"]) == "0.30"
    assert orders.distinct("day") == [DAY]
    with pytest.raises(velocity.QueryError):
        orders.update("1", {"$inc": {"n": 1}})
    orders.put("a", {"n": 1})
    for amount in (Decimal("0.10"), 0.1, 1):
        orders.update("a", {"$inc": {"n": amount}})
    assert str(orders["a"]["n"]) == "2.20"


def test_unique_keys_compare_by_value(orders):
    orders.put_many({"a": {"k": Decimal("19.90")}, "b": {"k": DAY}, "c": {"k": 2}})
    orders.create_index("k", unique=True, where={"k": {"$ne": Decimal("0.1")}})
    for taken in (Decimal("19.9"), MIDNIGHT, Decimal("2.00")):
        with pytest.raises(velocity.UniqueError):
            orders.put("d", {"k": taken})
    for free in (19.9, AWARE, Decimal("0.1"), Decimal("0.10")):
        orders.add({"k": free})


def test_watches_claims_and_queues(db, orders):
    filter = {"day": {"$lte": DAY}, "net": Decimal("19.9")}
    with orders.watch(filter) as changes:
        orders.put("other", {**ORDER, "day": AWARE})
        orders.put("a", ORDER)
        assert repr(changes.next(DEADLINE).document.to_dict()) == repr(ORDER)
    assert orders.find_one_and_update(filter, {"$set": {"paid": DAY}}, sort="day").id == "a"
    queue = db.queue("jobs")
    queue.put(ORDER)
    assert repr(queue.claim().body) == repr(ORDER)


def test_copies_and_backups_keep_the_types(db, tmp_path):
    def state(db):
        orders = db["orders"]
        filters = [each.where for each in orders.indexes]
        return orders.native_types, orders.schema, filters, repr(orders["a"].to_dict())

    with velocity.open() as source:
        schema = {"fields": {"net": {"type": "decimal", "default": Decimal("0.00")}}}
        source.create_collection("orders", schema).put("a", ORDER)
        source["orders"].create_index("net", unique=True, where={"day": {"$gte": DAY}})
        velocity.copy(source, db)
        assert state(db) == state(source)
    velocity.copy(db, tmp_path / "copied")
    db.backup(tmp_path / "backup")
    velocity.restore(tmp_path / "backup", tmp_path / "restored")
    for name in ("copied", "restored"):
        with velocity.open(tmp_path / name) as back:
            assert state(back) == state(db)
