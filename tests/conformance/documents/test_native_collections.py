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
STORED = {"price": PRICE, "day": DAY, "share": "1/3"}


@pytest.fixture
def converting(store):
    """A database with `default=str`, and a collection."""
    db = store.open(default=str)
    db.create_collection("orders")
    return db


@pytest.fixture
def users(db):
    return db._create_legacy("users")


def test_the_retired_option_has_no_effect(db, users):
    assert db.create_collection("orders", native_types=True).native_types
    assert not db.create_collection("users", if_not_exists=True, native_types=True).native_types
    for value, message in (False, "Remove native_types=False"), ("yes", "native_types must be"):
        with pytest.raises(velocity.ConfigError, match=message):
            db.create_collection("jobs", native_types=value)


def test_the_types_survive_changes_of_the_definition_and_a_restart(durable):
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
    assert not db._create_legacy("users").native_types


@pytest.mark.parametrize("text", ["NaN", "sNaN", "-Infinity", "1" * 35, "1E+400"])
def test_an_invalid_decimal_is_rejected_and_not_converted(converting, text):
    fields = {"price": Decimal(text)}
    with pytest.raises(SchemaError, match="price"):
        converting["orders"].put("a", fields)
    with pytest.raises(SchemaError, match="price"):
        converting.batch([BatchOperation("put", "orders", "a", fields)])


def test_default_never_gets_the_values(converting):
    orders = converting["orders"]
    orders.put("a", GIVEN)
    orders.put_many([("b", GIVEN), ("c", {}), ("d", {})])
    orders.update("c", {"$set": GIVEN})
    orders.update_where({"_id": "d"}, GIVEN)
    converting.batch([BatchOperation("put", "orders", "e", GIVEN)])
    assert [each.fields for each in orders.find(GIVEN)] == [STORED] * 5
    assert len(list(orders.cursor(GIVEN))) == 5
    stages = [{"$match": GIVEN}, {"$project": {"_id": 0}}]
    pipeline = [*stages, {"$unionWith": {"coll": "orders", "pipeline": stages}}]
    for run in orders.aggregate, orders.aggregate_cursor:
        assert list(run(pipeline)) == [STORED] * 10
    assert converting.batch([BatchOperation("delete", "orders", filter=GIVEN)]) == [5]


@pytest.mark.needs("atomic", "queries_in_transactions")
def test_default_never_gets_the_values_of_an_atomic_call(converting):
    orders = converting["orders"]
    with converting.transaction() as tx:
        tx.put("orders", "a", GIVEN)
        assert tx.count("orders", GIVEN) == 1
    conditions = [
        Compare("orders", "a", GIVEN),
        {"collection": "orders", "id": "a", "fields": GIVEN},
    ]
    converting.transact(conditions, [BatchOperation("put", "orders", "b", GIVEN)])
    assert orders.compare_and_swap("a", GIVEN, GIVEN)
    assert orders.find_one_and_update(GIVEN, {"$set": GIVEN})
    assert [each.fields for each in orders.scan()] == [STORED, STORED]


@pytest.mark.needs("watch")
def test_changes_have_the_values(db):
    orders = create_orders(db)
    with orders.watch({"price": {"$gt": Decimal("19.89")}}) as watch:
        orders.put("cheap", {"price": Decimal("19.89")})
        orders.put("b", ORDER)
        assert is_order(watch.next(DEADLINE).document)


@pytest.mark.needs("atomic")
@pytest.mark.parametrize("default", [None, str])
@pytest.mark.parametrize("is_legacy", [False, True], ids=["new", "legacy"])
def test_a_queue_keeps_bodies_and_results(store, default, is_legacy):
    db = store.open(default=default)
    level = db.create_collection("users").consistency
    if is_legacy:
        db._create_legacy("jobs")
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


@pytest.mark.needs("atomic", "all_permissions")
def test_a_legacy_queue_keeps_the_values_without_a_migration(durable, tmp_path):
    db = durable.open()
    level = db._create_legacy("jobs").consistency
    id = db.queue("jobs").put(ORDER)
    db = durable.reopen()
    jobs = db["jobs"]
    jobs.update(id, {"$max": {"body.price": PRICE}})
    assert jobs.count({"body.price": PRICE}) == 1 and not jobs.native_types
    jobs.put(id, jobs[id].fields)
    with velocity.open() as target:
        velocity.copy(db, target, collections=["jobs"])
        assert is_order(target.queue("jobs").claim().body)
    if db.capabilities.backup:
        db.backup(tmp_path / "backup")
        velocity.restore(tmp_path / "backup", tmp_path / "restored")
        with velocity.open(tmp_path / "restored") as restored:
            assert is_order(restored.queue("jobs").claim().body)
    assert is_order(db.queue("jobs", consistency=level).claim().body)
    jobs.drop_index("queue_timers")  # so that it is no queue
    with pytest.raises(SchemaError, match="migrate_types"):
        jobs.update_where({}, ORDER)


@pytest.mark.needs("atomic", "all_permissions", "lasting_handles", "synchronous_api")
def test_a_copy_of_a_legacy_queue_keeps_the_values(db):
    with velocity.open() as source:
        source._create_legacy("jobs")
        source.queue("jobs").put(ORDER)
        velocity.copy(source, db)
    assert is_order(db.queue("jobs").claim().body)


@pytest.mark.needs("queue_rules")
@pytest.mark.parametrize("is_legacy", [False, True], ids=["new", "legacy"])
def test_a_schedule_keeps_its_body(db, is_legacy):
    if is_legacy:
        db._create_legacy("jobs")
    queue = db.queue("jobs", lease=HOUR)
    for _ in range(2):
        queue.schedule("often", ORDER, every=0.1)
    assert is_order(queue.claim(wait=DEADLINE).body)


@pytest.mark.needs("synchronous_api")
def test_memoize_tells_equal_arguments_apart_and_keeps_results(converting):
    echo = converting.memoize(collection="orders")(lambda value: value)
    values = [Decimal(2), Decimal("2.0"), 2, date(2026, 3, 1), datetime(2026, 3, 1)] * 2
    assert repr([echo(each) for each in values]) == repr(values)
    assert echo.cache_info()[:2] == (5, 5)


def test_asyncio_keeps_the_values(store):
    async def run():
        async with store.open_async() as db:
            orders = await db.create_collection("orders")
            await orders.put("a", ORDER)
            await db.batch([BatchOperation("put", "orders", "b", ORDER)])
            assert orders.native_types and is_order(await orders.get("a"))
            assert await orders.count({"price": PRICE}) == 2

    run_async(run())


@pytest.mark.needs("backup", "all_permissions")
def test_a_backup_keeps_each_kind_of_collection(db, users, tmp_path):
    create_orders(db)
    db.backup(tmp_path / "backup")
    assert velocity.verify(tmp_path / "backup").ok
    velocity.restore(tmp_path / "backup", tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as restored:
        assert_orders(restored["orders"])
        assert not restored["users"].native_types


@pytest.mark.needs("all_permissions", "lasting_handles", "synchronous_api")
def test_a_copy_keeps_each_kind_in_both_directions(db, users):
    with velocity.open() as source, velocity.open() as target:
        create_orders(source, consistency=users.consistency)
        velocity.copy(source, db)
        velocity.copy(db, target, collections=["orders", "users"])
        assert_orders(target["orders"])
        assert not target["users"].native_types


def test_a_numpy_time_is_a_naive_one(converting):
    given = {"at": pytest.importorskip("numpy").datetime64("2026-03-01T12:00")}
    converting.batch([BatchOperation("put", "orders", "a", given)])
    assert converting["orders"].aggregate([{"$match": given}])[0]["at"] == datetime(2026, 3, 1, 12)
