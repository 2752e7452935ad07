"""A collection keeps its native types on every backend, and in queues, caches, backups and copies."""

from datetime import date, datetime
from decimal import Decimal
from fractions import Fraction

import pytest

import velocity
from support.native_order import DAY, ORDER, PRICE, assert_orders, create_orders, is_order
from support.queues import HOUR
from support.waiting import DEADLINE, run_async
from velocity import BatchOperation, Compare, SchemaError

pytestmark = pytest.mark.needs("native_types")

GIVEN = {"price": PRICE, "day": DAY, "share": Fraction(1, 3)}
STORED = {
    "orders": {"price": PRICE, "day": DAY, "share": "1/3"},
    "users": {"price": "19.90", "day": "2026-03-01", "share": "1/3"},
}


@pytest.fixture
def converting(store):
    """A database with `default=str`, and a collection of each kind."""
    db = store.open(default=str)
    db.create_collection("orders")
    db.create_collection("users")
    return db


def test_only_an_explicit_option_conflicts_with_an_existing_collection(db, users):
    create_orders(db)
    for name, flag in ("orders", True), ("users", False):
        assert db.create_collection(name, if_not_exists=True).native_types is flag
        assert db.create_collection(name, if_not_exists=True, native_types=flag) is db[name]
        with pytest.raises(SchemaError, match=f"already exists with native_types={flag}"):
            db.create_collection(name, if_not_exists=True, native_types=not flag)
    with pytest.raises(velocity.ConfigError, match="native_types must be"):
        db.create_collection("jobs", native_types="yes")


def test_the_option_survives_changes_of_the_definition_and_a_restart(durable):
    orders = create_orders(durable.open())
    orders.drop_index(orders.create_index("at"))
    orders.evolve(velocity.Schema().add_field("price", "decimal", default=Decimal("0.00")))
    orders = durable.reopen()["orders"]
    assert_orders(orders)
    assert str(orders.setdefault("b")["price"]) == "0.00"


@pytest.mark.needs("atomic")
def test_a_name_can_pass_between_both_kinds_of_collection(db):
    create_orders(db, "users")
    db.rename_collection("users", "orders")
    assert_orders(db["orders"])
    assert not db.create_collection("users").native_types


@pytest.mark.parametrize("value", [PRICE, DAY, ORDER["at"]], ids=repr)
def test_a_collection_without_the_option_rejects_the_values(db, users, value):
    orders, fields = create_orders(db), {"value": [value]}
    users.put("a", {})
    for write in (
        lambda: users.put("a", fields),
        lambda: users.update_where({}, {"$set": fields}),
        lambda: db.batch([BatchOperation("put", name, "a", fields) for name in STORED]),
    ):
        with pytest.raises((SchemaError, velocity.QueryError), match="native_types"):
            write()
    assert users["a"].version == orders["a"].version == 1


@pytest.mark.parametrize("text", ["NaN", "sNaN", "-Infinity", "1" * 35, "1E+400"])
def test_an_invalid_decimal_is_rejected_and_not_converted(converting, text):
    fields = {"price": Decimal(text)}
    with pytest.raises(SchemaError, match="price"):
        converting["orders"].put("a", fields)
    with pytest.raises(SchemaError, match="price"):
        converting.batch([BatchOperation("put", "orders", "a", fields)])


@pytest.mark.parametrize("name", STORED)
def test_default_sees_the_values_only_without_the_option(converting, name):
    collection = converting[name]
    collection.put("a", GIVEN)
    collection.put_many([("b", GIVEN), ("c", {}), ("d", {})])
    collection.update("c", {"$set": GIVEN})
    collection.update_where({"_id": "d"}, GIVEN)
    assert [each.fields for each in collection.find(GIVEN)] == [STORED[name]] * 4
    assert len(list(collection.cursor(GIVEN))) == 4


def test_default_follows_each_collection_of_a_batch(converting):
    converting.batch(BatchOperation("put", name, "a", GIVEN) for name in STORED)
    assert {name: converting[name]["a"].fields for name in STORED} == STORED
    deletes = [BatchOperation("delete", name, filter=GIVEN) for name in STORED]
    assert converting.batch(deletes) == [1, 1]


@pytest.mark.needs("atomic", "queries_in_transactions")
def test_default_follows_each_collection_of_a_transaction(converting):
    with converting.transaction() as tx:
        for name in STORED:
            tx.put(name, "a", GIVEN)
            assert tx.count(name, GIVEN) == 1
    conditions = [Compare(name, "a", GIVEN) for name in STORED]
    conditions += [{"collection": name, "id": "a", "fields": GIVEN} for name in STORED]
    converting.transact(conditions, [BatchOperation("put", name, "b", GIVEN) for name in STORED])
    for name, stored in STORED.items():
        assert converting[name].compare_and_swap("a", GIVEN, GIVEN)
        assert converting[name].find_one_and_update(GIVEN, {"$set": GIVEN})
        assert [each.fields for each in converting[name].scan()] == [stored, stored]


@pytest.mark.parametrize("first, second", [("orders", "users"), ("users", "orders")])
def test_default_follows_each_collection_of_a_pipeline(converting, first, second):
    for name in STORED:
        converting[name].put("a", GIVEN)
    stages = [{"$match": GIVEN}, {"$project": {"_id": 0}}]
    pipeline = [*stages, {"$unionWith": {"coll": second, "pipeline": stages}}]
    for run in converting[first].aggregate, converting[first].aggregate_cursor:
        assert list(run(pipeline)) == [STORED[first], STORED[second]]


@pytest.mark.needs("watch")
def test_changes_have_the_values(db):
    orders = create_orders(db)
    with orders.watch({"price": {"$gt": Decimal("19.89")}}) as watch:
        orders.put("cheap", {"price": Decimal("19.89")})
        orders.put("b", ORDER)
        assert is_order(watch.next(DEADLINE).document)


@pytest.mark.needs("atomic")
@pytest.mark.parametrize("default", [None, str])
def test_a_queue_keeps_bodies_and_results(store, default):
    db = store.open(default=default)
    level = db.create_collection("users").consistency
    queue = db.queue("jobs", lease=HOUR, keep=None, consistency=level)
    ids = [queue.put(ORDER), *queue.put_many([ORDER])]
    with db.transaction() as tx:
        ids.append(tx.enqueue(queue, ORDER))
        tx.put("users", "a", {})
    first, second, third = jobs = queue.claim_many(3)
    assert all(is_order(job.body) for job in jobs)
    assert first.done(ORDER) and queue.done_many([second], [ORDER]) == [True]
    with db.transaction() as tx:
        tx.done(third, result=ORDER)
        tx.put("users", "b", {})
    assert all(is_order(queue.get(id).result) for id in ids)


@pytest.mark.needs("atomic")
def test_a_queue_without_the_option_rejects_the_values(db):
    with pytest.raises(SchemaError, match="native_types"):
        db.queue("jobs").put(PRICE)
    with pytest.raises(SchemaError, match="already exists with native_types=False"):
        db.queue("jobs")


@pytest.mark.needs("queue_rules")
def test_a_schedule_keeps_its_body(db):
    queue = db.queue("jobs", lease=HOUR)
    for _ in range(2):
        queue.schedule("often", ORDER, every=0.1)
    assert is_order(queue.claim(wait=DEADLINE).body) and db["jobs"].native_types


@pytest.mark.needs("synchronous_api")
def test_memoize_tells_equal_arguments_apart_and_keeps_results(converting):
    echo = converting.memoize(collection="orders")(lambda value: value)
    values = [Decimal(2), Decimal("2.0"), 2, date(2026, 3, 1), datetime(2026, 3, 1)] * 2
    assert repr([echo(each) for each in values]) == repr(values)
    assert echo.cache_info()[:2] == (5, 5)


def test_asyncio_has_the_option(store):
    async def run():
        async with store.open_async() as db:
            orders = await db.create_collection("orders")
            await orders.put("a", ORDER)
            await db.batch([BatchOperation("put", "orders", "b", ORDER)])
            assert orders.native_types and is_order(await orders.get("a"))
            assert await orders.count({"price": PRICE}) == 2

    run_async(run())


@pytest.mark.needs("backup", "all_permissions")
def test_a_backup_keeps_the_option(db, users, tmp_path):
    create_orders(db)
    db.backup(tmp_path / "backup")
    assert velocity.verify(tmp_path / "backup").ok
    velocity.restore(tmp_path / "backup", tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as restored:
        assert_orders(restored["orders"])
        assert not restored["users"].native_types


@pytest.mark.needs("all_permissions", "lasting_handles", "synchronous_api")
def test_a_copy_keeps_the_option_in_both_directions(db, users):
    with velocity.open() as source, velocity.open() as target:
        create_orders(source, consistency=users.consistency)
        velocity.copy(source, db)
        velocity.copy(db, target, collections=["orders", "users"])
        assert_orders(target["orders"])
        assert not target["users"].native_types


@pytest.mark.parametrize("default", [None, str])
def test_a_numpy_time_follows_each_collection_of_a_batch(store, default):
    given = {"at": pytest.importorskip("numpy").datetime64("2026-03-01T12:00")}
    db = store.open(default=default)
    orders, users = create_orders(db), db.create_collection("users")
    db.batch([BatchOperation("put", name, "a", given) for name in STORED])
    assert orders["a"]["at"].tzinfo is None and users["a"]["at"].tzinfo is not None
    assert all(each.aggregate([{"$match": given}]) for each in (orders, users))
