"""No write starves, however often other clients write its documents."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from importlib import import_module

import pyarrow
import pymongo
import pytest

import velocity
import velocity.aio
from support.mongodb import TIMEOUT, new_database
from support.mongodb_relay import Fault, Relay
from support.queues import HOUR
from support.threads import run_threads
from support.waiting import DEADLINE, run_async
from velocity import BatchOperation, Compare
from velocity.py.api.methods import METHODS, Access
from velocity.py.api.transactions import retries

READS_MAX = 60  # of one call, far fewer than its attempts may take
KINDS = {"plain": {}, "unique": {"consistency": "strong"}}  # the latter has no direct writes
SELL = [{"$set": {"stock": {"$subtract": ["$stock", 1]}}}]  # the client computes a pipeline
DECREMENT, IN_STOCK = {"$inc": {"stock": -1}}, {"stock": {"$gt": 0}}
IN_CLIENT = {"stock": {"$gt": 0, "$not": {"$gt": b""}}}  # MongoDB orders bytes differently
NINE = {"stock": 9, "views": 0, "code": "new"}


@dataclass
class Product:
    stock: int
    views: int
    code: str


@dataclass
class Labelled(Product):
    label: str = "none"


class Rival:
    """Writes all documents of a collection after each read of it, unless they are locked.

    It writes in a transaction, which fails where an ordinary write would wait.
    """

    def __init__(self, relay, client):
        self._relay, self._client = relay, client
        self.writes = self._reads = 0

    @contextmanager
    def against(self, collection, field="views"):
        self._documents = self._client.get_default_database()[collection._source.documents.name]
        self._field, self._has_read = field, False
        self.writes = self._reads = 0
        self._relay.fault = Fault(self._before, "now")
        try:
            yield
        finally:
            self._relay.fault = None
        assert self._reads < READS_MAX

    def _before(self, command):
        if self._has_read and self._reads < READS_MAX:
            self._write()
        self._has_read = self._documents.name in (command.get("find"), command.get("aggregate"))
        self._reads += self._has_read
        return False

    def _write(self):
        with self._client.start_session() as session, suppress(pymongo.errors.OperationFailure):
            with session.start_transaction():
                self._change(session)
            self.writes += 1

    def _change(self, session):
        update = {"$inc": {self._field: 1, "_v.v": 1, "_v.m": 1}}
        self._documents.update_many({}, update, session=session)


class Remover(Rival):
    """Inserts a document after a call has missed it, and deletes it after one has found it.

    A call that fails on a strong collection reads twice, because it confirms its first read.
    """

    def __init__(self, rival, stored):
        super().__init__(rival._relay, rival._client)
        self._stored = stored

    def _write(self):
        if self._reads % 2 == 0:
            super()._write()

    def _change(self, session):
        if not self._documents.delete_many({}, session=session).deleted_count:
            self._documents.insert_one(self._stored, session=session)


@pytest.fixture(scope="module", params=["router", "replica_set"])
def url(request):
    address = request.getfixturevalue("replica_set") if request.param == "replica_set" else None
    with new_database(address) as url:
        with velocity.connect(url, timeout=TIMEOUT) as db:
            for name, options in KINDS.items():
                db.create_collection(name, **options)
            db["unique"].create_index("code", unique=True)
        yield url


@pytest.fixture(scope="module")
def relayed(url):
    with ExitStack() as stack:
        relay = stack.enter_context(Relay(url))
        client = stack.enter_context(pymongo.MongoClient(url, timeoutMS=1000 * TIMEOUT))
        yield (
            stack.enter_context(velocity.connect(relay.url, timeout=TIMEOUT)),
            Rival(relay, client),
        )


def stocked(collection):
    collection.clear()
    collection.put("tea", {"stock": 10, "views": 0, "code": "old"})
    return collection


def typed(db, c, type=Product):
    return db.collection(c.name, type=type)


def sell(tx, name):
    tx.update(name, "tea", {"stock": tx.get(name, "tea")["stock"] - 1})


def sell_found(tx, name):
    tx.update(name, tx.find_one(name, IN_STOCK).id, DECREMENT)


def sell_scanned(tx, name):
    for each in tx.scan(name):
        tx.update(name, each.id, DECREMENT)


def sell_counted(tx, name):
    tx.update(name, "tea", {"stock": 10 - tx.count(name, IN_STOCK)})


def merge(db, c):
    c.aggregate([*SELL, {"$project": {"stock": 1}}, {"$merge": c.name}])


# By method: calls that leave a stock of 9, or delete the document if the method removes any.
CALLS = {
    "put": [lambda db, c: c.put("tea", NINE)],
    "put_many": [lambda db, c: c.put_many({"tea": NINE, "rum": {"code": "rum"}}.items())],
    "put_arrow": [lambda db, c: c.put_arrow(pyarrow.Table.from_pylist([{"_id": "tea", **NINE}]))],
    "__setitem__": [lambda db, c: c.__setitem__("tea", NINE)],
    "replace": [lambda db, c: c.replace("tea", NINE)],
    "update": [
        lambda db, c: c.update("tea", SELL),
        lambda db, c: c.update("tea", SELL, upsert=True, ttl=HOUR),
        lambda db, c: c.update("tea", {"stock": 9, "code": "new"}),
        lambda db, c: typed(db, c).update("tea", DECREMENT),
    ],
    "compare_and_swap": [
        lambda db, c: c.compare_and_swap("tea", {"stock": 10}, {"stock": 9, "code": "new"}),
        lambda db, c: typed(db, c).compare_and_swap("tea", {"stock": 10}, {"stock": 9}),
    ],
    "find_one_and_update": [
        lambda db, c: c.find_one_and_update(IN_STOCK, DECREMENT, sort="stock"),
        lambda db, c: c.find_one_and_update(IN_CLIENT, SELL, upsert=True),
        lambda db, c: typed(db, c).find_one_and_update({"_id": "tea"}, DECREMENT),
    ],
    "update_where": [
        lambda db, c: c.update_where(IN_STOCK, DECREMENT),
        lambda db, c: c.update_where(IN_STOCK, SELL, limit=1),
        lambda db, c: c.update_where(IN_CLIENT, SELL, batch_size=5),
        lambda db, c: typed(db, c).update_where(IN_STOCK, DECREMENT),
    ],
    "delete": [lambda db, c: c.delete("tea")],
    "delete_many": [lambda db, c: c.delete_many(["tea", "rum"])],
    "__delitem__": [lambda db, c: c.__delitem__("tea")],
    "pop": [lambda db, c: c.pop("tea"), lambda db, c: typed(db, c).pop("tea")],
    "popitem": [lambda db, c: c.popitem()],
    "clear": [lambda db, c: c.clear()],
    "find_one_and_delete": [
        lambda db, c: c.find_one_and_delete(IN_STOCK, sort="views"),
        lambda db, c: typed(db, c).find_one_and_delete(IN_STOCK),
    ],
    "delete_where": [
        lambda db, c: c.delete_where(IN_STOCK),
        lambda db, c: c.delete_where(IN_CLIENT),
    ],
    "batch": [
        lambda db, c: db.batch([BatchOperation("put", c.name, "tea", NINE)]),
        lambda db, c: db.batch([BatchOperation("update", c.name, "tea", DECREMENT)]),
        lambda db, c: db.batch([BatchOperation("update", c.name, None, SELL, filter=IN_STOCK)]),
    ],
    "transact": [
        lambda db, c: db.transact(
            [Compare(c.name, "tea", fields={"stock": 10})],
            [BatchOperation("update", c.name, "tea", {"stock": 9})],
        )
    ],
    "run_transaction": [
        lambda db, c, function=function: db.run_transaction(lambda tx: function(tx, c.name))
        for function in (sell, sell_found, sell_scanned, sell_counted)
    ],
    "aggregate": [merge],
}
UNCONTENDED = {
    "add": "its id is new",
    "add_many": "its ids are new",
    "insert": "a rival's document fails it",
    "insert_many": "a rival's document fails it",
    "setdefault": "it returns a rival's document",
    "import_file": "it calls put_many",
    "memoize": "it calls put",
    "transaction": "its caller handles a conflict",
    "queue": "see test_the_calls_of_a_queue_finish",
    "lock": "see test_the_calls_of_a_queue_finish",
}


def test_each_method_that_writes_documents_has_a_call():
    writing = {
        name
        for name, method in METHODS.items()
        if method.access is Access.WRITE and not (method.internal or method.changes_catalog)
    }
    assert writing | {"aggregate"} == CALLS.keys() | UNCONTENDED.keys()


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("method", CALLS)
def test_a_call_finishes_though_a_rival_writes_after_each_read(relayed, method, kind):
    db, rival = relayed
    for call in CALLS[method]:
        products = stocked(db[kind])
        with rival.against(products):
            call(db, products)
        if METHODS[method].removes:
            assert "tea" not in products
        else:
            assert products["tea"]["stock"] == 9
        if method in ("update", "find_one_and_update", "update_where", "run_transaction"):
            assert products["tea"]["views"] == rival.writes


def test_defaults_are_filled_though_a_rival_writes_after_each_read(relayed):
    db, rival = relayed
    products = stocked(db["unique"])
    with rival.against(products):
        assert typed(db, products, Labelled).fill_defaults() == 1
    assert (products["tea"]["label"], products["tea"]["views"]) == ("none", rival.writes)


def test_the_calls_of_a_queue_finish(relayed):
    db, rival = relayed
    db.create_collection("spread", consistency="strong")
    queue = db.queue("spread", lease=HOUR, keep=HOUR)
    queue.put_many(range(3))

    def contended(call, jobs=queue):
        with rival.against(jobs._jobs, "sequence"):
            return call()

    def complete(tx):
        tx.done(third)

    first, second, third = (contended(lambda: queue.claim(renew=False)) for _ in range(3))
    assert contended(first.extend) and contended(first.done) and contended(second.retry)
    contended(lambda: db.run_transaction(complete))
    contended(lambda: queue.put("again", id=second.id, replace=True))
    assert queue.counts()["done"] == 2 and queue.get(second.id).body == "again"
    lock = db.lock("report", lease=HOUR)
    assert lock.acquire(DEADLINE, renew=False) and contended(lock.release, lock._locks())


@pytest.mark.parametrize("is_typed", [False, True])
def test_an_upsert_finishes_though_a_rival_inserts_and_deletes_its_document(relayed, is_typed):
    db, rival = relayed
    products = stocked(db["unique"])
    remover = Remover(rival, products._source.documents.find_one())
    products.clear()
    with remover.against(products):
        (typed(db, products) if is_typed else products).update("tea", [{"$set": NINE}], upsert=True)
    assert products["tea"].to_dict() == NINE and remover.writes


def test_a_member_of_a_huey_chord_is_counted_though_a_rival_writes_the_counter(relayed):
    huey_package = pytest.importorskip("huey")
    rival = relayed[1]
    huey = import_module("velocity.huey").VelocityHuey("app", url=rival._relay.url, lease=HOUR)
    with huey.storage.db as db:
        task = huey.task()(lambda value: value)
        result = huey.enqueue(huey_package.chord([task.s(1), task.s(2)], task))
        huey.execute(huey.dequeue())
        last = huey.dequeue()
        with rival.against(db["huey_app_counters"]):
            huey.execute(last)
        huey.execute(huey.dequeue())
        assert result() == [1, 2] and rival.writes


def test_a_transaction_locks_all_its_collections_at_once(relayed):
    db, rival = relayed
    plain, unique = stocked(db["plain"]), stocked(db["unique"])

    def sell_both(tx):
        assert tx.get("plain", "absent") is None
        sell(tx, "plain")
        sell(tx, "unique")

    with rival.against(unique):
        db.run_transaction(sell_both)
    assert plain["tea"]["stock"] == unique["tea"]["stock"] == 9


def test_an_asynchronous_transaction_finishes(relayed):
    db, rival = relayed

    async def sell(tx):
        await tx.update("plain", "tea", {"stock": (await tx.get("plain", "tea"))["stock"] - 1})

    async def main():
        async with await velocity.aio.connect(rival._relay.url, timeout=TIMEOUT) as theirs:
            await theirs.run_transaction(sell)

    products = stocked(db["plain"])
    with rival.against(products):
        run_async(main())
    assert products["tea"]["stock"] == 9


@pytest.mark.filterwarnings("ignore::velocity.UsageWarning")
def test_a_function_does_not_wait_for_its_own_lock(db, other, monkeypatch):
    monkeypatch.setattr(retries, "APPLICATION_LEASE", None)
    stocked(db["plain"])

    def conflict(tx):
        sell(tx, "plain")
        other["plain"].update("tea", {"$inc": {"views": 1}})

    with pytest.raises(velocity.ConflictError):
        db.run_transaction(conflict, max_attempts=6)
    assert db["plain"]["tea"].to_dict() == {"stock": 10, "views": 6, "code": "old"}


def test_a_function_that_waits_for_another_writer_loses_its_lock(db, other, monkeypatch):
    monkeypatch.setattr(retries, "APPLICATION_LEASE", 0.1)
    stocked(db["plain"])

    def conflict(tx):
        sell(tx, "plain")
        pool.submit(other["plain"].update, "tea", {"$inc": {"views": 1}}).result(DEADLINE / 2)

    with ThreadPoolExecutor(1) as pool, pytest.raises(velocity.ConflictError):
        db.run_transaction(conflict, max_attempts=6)
    assert db["plain"]["tea"].to_dict() == {"stock": 10, "views": 6, "code": "old"}


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_no_write_is_lost_or_starved_beside_threads_that_count(db, other, kind):
    products, counters, finished = stocked(db[kind]), 4, threading.Event()
    sales = [
        lambda: products.update("tea", SELL),
        lambda: typed(db, products).find_one_and_update({"_id": "tea"}, DECREMENT),
        lambda: db.batch([BatchOperation("update", kind, "tea", DECREMENT)]),
        lambda: db.run_transaction(lambda tx: sell(tx, kind), timeout=DEADLINE),
    ]

    def count_views():
        for views in itertools.count():
            if finished.is_set():
                return views
            other[kind].update("tea", {"$inc": {"views": 1}})

    with ThreadPoolExecutor(counters) as pool:
        counted = [pool.submit(count_views) for _ in range(counters)]
        try:
            run_threads(lambda n: [sales[n]() for _ in range(5)], len(sales))
        finally:
            finished.set()
    assert products["tea"]["stock"] == 10 - 5 * len(sales)
    assert products["tea"]["views"] == sum(each.result(DEADLINE) for each in counted)
