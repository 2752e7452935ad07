"""A write that bypasses the caller's open transaction raises, and writes nothing."""

import asyncio
import json
import threading
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

import velocity
from support.threads import run_threads
from support.waiting import run_async
from velocity import BatchOperation, VelocityError

HOUR = 3600
INC = {"$inc": {"n": 1}}
PUT = [BatchOperation("put", "users", id="new", fields={})]
WRITES = [
    ("put", ("new", {"n": 1}), {}),
    ("insert", ("new", {"n": 1}), {}),
    ("add", ({"n": 1},), {}),
    ("add_many", ([{"n": 1}],), {}),
    ("replace", ("ada", {"n": 1}), {}),
    ("update", ("ada", {"n": 1}), {}),
    ("update", ("ada", INC), {}),
    ("update", ("ada", [{"$set": {"n": 1}}]), {}),
    ("update", ("new", INC), {"upsert": True}),
    ("put_many", ({"new": {"n": 1}},), {}),
    ("insert_many", ([("new", {"n": 1})],), {"timeout": HOUR}),
    ("delete", ("ada",), {}),
    ("delete_many", (["ada"],), {}),
    ("pop", ("ada",), {}),
    ("popitem", (), {}),
    ("setdefault", ("new", {"n": 1}), {}),
    ("clear", (), {}),
    ("update_where", ({}, INC), {}),
    ("update_where", ({}, INC), {"batch_size": 1}),
    ("delete_where", ({},), {}),
    ("find_one_and_update", ({}, INC), {}),
    ("find_one_and_delete", ({},), {}),
    ("compare_and_swap", ("new", None, {"n": 1}), {}),
    ("aggregate", ([{"$set": {"n": 1}}, {"$merge": {"into": "users"}}],), {}),
]

pytestmark = pytest.mark.needs("atomic")
in_this_thread = pytest.mark.needs("synchronous_api")


@dataclass
class Counter:
    n: int = 0


each_model = pytest.mark.parametrize("model", [None, Counter])


@pytest.fixture
def db(scratch):
    db = scratch.open()
    db.create_collection("users").put("ada", {"n": 0})
    return db


@contextmanager
def rejected():
    with pytest.raises(VelocityError, match="not part of the open transaction") as caught:
        yield
    assert caught.value.code == "write_in_transaction"


def states(documents):
    return [(each.id, each.version) for each in documents]


def queue_writes(queue, body, job):
    return [
        lambda: queue.put(body),
        lambda: queue.put(body, id="named"),
        lambda: queue.put_many([body]),
        lambda: queue.claim(),
        lambda: queue.claim(wait=HOUR),
        lambda: queue.claim_many(2),
        lambda: queue.done_many([job]),
        lambda: queue.cancel("ready"),
        lambda: queue.revive("ready"),
        lambda: queue.schedule("daily", body, every=HOUR),
        lambda: queue.unschedule("daily"),
        lambda: queue.configure(lease=1),
        lambda: queue.jobs.delete("ready"),
        queue.purge,
        queue.pause,
        queue.resume,
        job.done,
        job.retry,
        job.fail,
        job.release,
    ]


@each_model
@in_this_thread
def test_writes_to_a_collection(db, model, tmp_path):
    users = db.collection("users", model)
    (path := tmp_path / "users.jsonl").write_text(json.dumps({"n": 1}))
    with db.transaction():
        for name, args, kwargs in [*WRITES, ("import_file", (path,), {"auto_id": True})]:
            with rejected():
                getattr(users, name)(*args, **kwargs)
        with rejected():
            users["new"] = {"n": 1}
        with rejected():
            del users["ada"]
    assert states(db.scan("users")) == [("ada", 1)]


@in_this_thread
def test_writes_to_the_database(db):
    queue = db.queue("jobs", consistency=db["users"].consistency)
    queue.put("work")
    job = queue.claim()
    with db.transaction() as tx:
        tx.put("users", "outer", {})
        for write in (
            lambda: db.put("users", "new", {}),
            lambda: db.batch(PUT),
            lambda: db.transact(then=PUT),
            lambda: db.run_transaction(lambda inner: inner.put("users", "new", {})),
            lambda: db.run_transaction(lambda inner: inner.enqueue(queue, "more")),
            lambda: db.run_transaction(lambda inner: inner.done(job)),
        ):
            with rejected():
                write()
        inner = db.transaction()
        inner.delete("users", "ada")
        with rejected():
            inner.commit()
    assert list(db["users"]) == ["ada", "outer"]
    assert [each.state for each in queue.list()] == ["held"]


@in_this_thread
def test_run_transaction_does_not_retry_the_error(db):
    calls = []

    def withdraw(tx):
        calls.append(tx.update("users", "ada", INC))
        db.update("users", "ada", INC)

    with rejected():
        db.run_transaction(withdraw)
    assert len(calls) == 1 and db.get("users", "ada") == {"n": 0}


@each_model
@in_this_thread
def test_writes_to_a_queue(db, model):
    queue, body = db.queue("jobs", type=model, lease=HOUR), {"n": 1}
    queue.put_many([body] * 3)
    queue.put(body, id="ready")
    job, before = queue.claim(), states(db.scan("jobs"))
    with db.transaction():
        for write in queue_writes(queue, body, job):
            with rejected():
                write()
        with rejected():
            queue.work(print, stop=threading.Event())
    assert states(db.scan("jobs")) == before and job.done()


@in_this_thread
def test_the_block_of_a_job_does_not_hide_its_exception(db):
    queue = db.queue("jobs")
    queue.put("work")
    job = queue.claim()
    with pytest.raises(ZeroDivisionError), db.transaction(), job:
        raise ZeroDivisionError
    assert "ZeroDivisionError" in queue.get(job.id).error


@each_model
def test_with_asyncio(scratch, model):
    async def main():
        async with scratch.open_async() as db:
            users = await db.create_collection("users", type=model)
            queue, body = await db.queue("jobs", type=model, lease=HOUR), {"n": 1}
            await users.put("ada", body)
            await queue.put_many([body] * 3)
            await queue.put(body, id="ready")
            job, before = await queue.claim(), states(await db.values("jobs"))
            writes = [
                lambda: db.put("users", "new", {}),
                lambda: db.batch(PUT),
                lambda: db.transact(then=PUT),
                lambda: db.run_transaction(lambda inner: inner.put("users", "new", {})),
                *queue_writes(queue, body, job),
            ]
            async with db.transaction():
                for name, args, kwargs in WRITES:
                    with rejected():
                        await getattr(users, name)(*args, **kwargs)
                for write in writes:
                    with rejected():
                        await write()
                assert states(await db.values("jobs")) == before
                assert await job.extend()
                async with db.lock("report"):
                    await asyncio.create_task(users.put("other task", body))
            await users.put("after", body)
            assert states(await db.values("users")) == [("ada", 1), ("after", 1), ("other task", 1)]

    run_async(main())


def test_exempt_calls(db):
    users, level = db["users"], db["users"].consistency
    db.queue("jobs", consistency=level).put("work")
    job = db.queue("jobs").claim()
    double = db.memoize(collection="results")(lambda n: 2 * n)
    with velocity.open() as other:
        with db.transaction() as tx:
            assert users.aggregate([{"$count": "n"}]) == [{"n": 1}]
            assert db.run_transaction(lambda inner: inner.get("users", "ada")) == users["ada"]
            tx.enqueue(db.queue("new", consistency=level), "work")
            with db.lock("report") as lock:
                assert lock.extend() and job.extend()
            assert double(2) == 4 and len(db["results"]) == 1
            double.cache_clear()
            other.create_collection("users").put("a", {})
            other.batch(PUT)
            run_threads(lambda n: users.put(f"thread {n}", {}), 2)
            tx.commit()
            users.put("after the commit", {})
        with pytest.raises(KeyError), db.transaction():
            raise KeyError
        users.put("after the blocks", {})
    assert len(users) == 5


def test_a_read_may_fill_a_temporary_collection(db):
    pytest.importorskip("pyarrow")
    with db.transaction():
        assert db["users"].to_arrow().to_pylist() == [{"_id": "ada", "n": 0}]


@in_this_thread
def test_definitions_can_change(db):
    def change(_):  # the main thread would pass the changes on to another
        with db.transaction():
            users = db["users"]
            users.drop_index(users.create_index("n"))
            users.evolve(velocity.Schema().add_field("m", velocity.FieldType.INT, default=1))
            db.rename_collection("users", "people")
            assert db.get("people", "ada") == {"n": 0, "m": 1}
            with rejected():
                db.delete("people", "ada")
            db.drop_collection("people")

    run_threads(change, 1)


@in_this_thread
def test_a_block_in_a_context_manager_counts(db):
    @contextmanager
    def unit_of_work():
        with db.transaction() as tx:
            yield tx

    with unit_of_work(), rejected():
        db.put("users", "new", {})


@pytest.mark.needs("direct_writes")
def test_the_block_of_another_greenlet_does_not_count(db):
    greenlet = pytest.importorskip("greenlet").greenlet

    def in_block():
        with db.transaction():
            greenlet(lambda: db.put("users", "other greenlet", {})).switch()

    greenlet(in_block).switch()
    assert "other greenlet" in db["users"]
