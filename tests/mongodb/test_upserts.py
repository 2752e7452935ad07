"""Upserts conflict only with commits that could see or change their key."""

import contextlib
import itertools
import threading
from decimal import Decimal

import pymongo
import pytest

import velocity
from support.interleaving import after, after_snapshot
from support.mongodb import TIMEOUT, new_database
from support.mongodb_traffic import exchanged
from support.threads import run_threads
from velocity import BatchOperation
from velocity.py.mongodb.definitions.catalog import CATALOG
from velocity.py.mongodb.writes import key_locks
from velocity.py.mongodb.writes.key_locks import KeyLocks

CLIENTS, ROUNDS = 12, 4
INC = {"$inc": {"n": 1}}
UPSERTS = [
    lambda db, name, filter: db[name].find_one_and_update(filter, INC, upsert=True),
    lambda db, name, filter: db[name].find_one_and_update(
        filter, INC, sort=None, upsert=True, return_new=False
    ),
    lambda db, name, filter: db[name].update_where(filter, INC, upsert=True),
    lambda db, name, filter: db.batch(
        [BatchOperation("update", name, filter=filter, fields=INC, upsert=True)]
    ),
]


@pytest.fixture(scope="module")
def url():
    with new_database() as url:
        yield url


@pytest.fixture
def items(db):
    items = db.create_collection("items", if_not_exists=True)
    items.clear()
    entries(db).update_one({"name": "items"}, {"$unset": {"keys": ""}})
    return items


def entries(db):
    return db._backend.connection.collection(CATALOG)


def upsert(db, filter, **fields):
    return db["items"].update_where(filter, {**INC, "$set": fields}, upsert=True)


@pytest.mark.slow
@pytest.mark.parametrize("key", ["_id", "unique", "sku", "tenant_and_sku"])
def test_upserts_of_different_keys_do_not_conflict(db, url, key, monkeypatch):
    slots = itertools.cycle(range(key_locks.SLOTS))  # random ones collide now and then
    monkeypatch.setattr(key_locks.secrets, "randbelow", lambda _: next(slots))
    name, common = f"by{key}", {"tenant": 1} if key == "tenant_and_sku" else {}
    items = db.create_collection(name)
    if key == "unique":
        items.create_index(key, unique=True)
    if common:
        UPSERTS[0](db, name, common)  # all documents have this key of another shape

    def work(me):
        with velocity.connect(url, timeout=TIMEOUT) as client:
            for round in range(ROUNDS):
                UPSERTS[round](client, name, {**common, key: f"{me}-{round}"})

    with exchanged() as seen:
        run_threads(work, CLIENTS)
    assert items.count({"n": 1}) == CLIENTS * ROUNDS + len(common)
    assert seen.names.count("abortTransaction") <= 2  # a shard may refresh its routing
    assert len(seen.names) <= 14 * CLIENTS * ROUNDS


OVERLAPPING = [
    ({"sku": 1}, {"sku": 1.0}),
    ({"sku": 1}, {"sku": Decimal("1.00")}),
    ({"sku": 1}, {"sku": 1, "box.size": 2}),
    ({"sku": 1}, {"box.size": {"$in": [2]}}),
    ({"tags": "a"}, {"tags": "b"}),
    ({"box": {"size": 2, "lid": None}}, {"box": {"lid": None, "size": 2}}),
    ({"sku": 1}, {"sku": {"$gte": 1}}),
    ({"sku": 1}, {"box.lid": None}),
]


@pytest.mark.parametrize(("first", "second"), OVERLAPPING + [each[::-1] for each in OVERLAPPING])
def test_upserts_with_overlapping_filters_insert_one_document(db, other, items, first, second):
    fields = {"sku": 1, "box": {"size": 2, "lid": None}, "tags": ["a", "b"]}

    def rival():
        run_threads(lambda _: upsert(other, second, **fields), 1)  # a thread has its own slot

    for _ in ("with new shapes", "with known shapes"):
        with after_snapshot(rival):
            upsert(db, first, **fields)
        assert [each["n"] for each in items.scan()] == [2]
        items.clear()


def test_an_open_upsert_excludes_a_lock_of_the_whole_collection(db, other, items):
    def lock():
        with entries(other).database.client.start_session() as session:
            session.start_transaction()
            with pytest.raises(pymongo.errors.OperationFailure, match="WriteConflict"):
                entries(other).update_one(
                    {"name": "items"}, {"$inc": {"locks": 1}}, session=session
                )

    with after(KeyLocks, "acquire", lock):
        upsert(db, {"sku": 1})


def test_upserts_lock_the_collection_if_the_server_refuses_the_index():
    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as db:
        items = db.create_collection("items")
        entries(db).create_index("other", name="key_locks")
        with after_snapshot(lambda: run_threads(lambda _: upsert(db, {"sku": 1}), 1)):
            upsert(db, {"sku": 1})
        assert [each["n"] for each in items.scan()] == [2]


def test_a_transaction_conflicts_with_one_that_removes_its_key(db, other, items):
    items.put_many({"a": {"team": 1}, "b": {"team": 2}})
    first, second = db.transaction(), other.transaction()
    for tx, mine, theirs in ((first, "a", 2), (second, "b", 1)):
        assert tx.count("items", {"team": theirs}) == 1
        tx.put("items", mine, {})
    with after_snapshot(lambda: run_threads(lambda _: second.commit(), 1)):
        with pytest.raises(velocity.ConflictError):
            first.commit()


@pytest.mark.slow
def test_the_number_of_shapes_is_limited(db, items):
    for n in [*range(key_locks.SHAPES_MAX + 2)] * 2:
        upsert(db, {f"field{n}": 1})
    assert items.distinct("n") == [2]
    assert len(entries(db).find_one({"name": "items"})["keys"]["shapes"]) == key_locks.SHAPES_MAX


@pytest.mark.slow
def test_constant_upserts_starve_neither_a_transaction_nor_a_new_shape(db, other, items):
    done, busy = threading.Event(), threading.Barrier(CLIENTS)

    def work(me):
        upsert(other, {"sku": me})
        busy.wait(TIMEOUT)
        numbers = itertools.count()
        while me and not done.is_set():
            upsert(other, {"sku": f"{me}-{next(numbers)}"})
        if not me:
            with contextlib.ExitStack() as stack:
                stack.callback(done.set)
                upsert(db, {"name": "x"})
                with db.transaction() as tx:
                    tx.put("items", "report", {"negative": tx.count("items", {"n": {"$lt": 0}})})

    run_threads(work, CLIENTS)
    assert items["report"]["negative"] == 0
