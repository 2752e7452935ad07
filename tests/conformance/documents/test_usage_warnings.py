"""UsageWarning: at the caller's line, on every route of a call, and with unchanged results."""

import asyncio
import warnings
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

import velocity
from support.threads import run_threads
from support.waiting import run_async
from velocity import UsageWarning

ADA = {"name": "Ada", "address": {"city": "London"}}
WRITES = [
    ("put", ("a", {})),
    ("insert", ("b", {})),
    ("add", ({},)),
    ("add_many", ([{}],)),
    ("replace", ("ada", ADA)),
    ("update", ("ada", {"n": 1})),
    ("update", ("ada", {"$inc": {"n": 1}})),
    ("update", ("ada", [{"$set": {"n": 1}}])),
    ("put_many", ({"c": {}},)),
    ("delete", ("a",)),
    ("delete_many", (["b"],)),
    ("pop", ("c",)),
    ("update_where", ({}, {"n": 2})),
    ("find_one_and_update", ({}, {"n": 3})),
    ("compare_and_swap", ("d", None, {})),
]
OUTSIDE = "not part of the open transaction"

pytestmark = pytest.mark.needs("atomic")


@pytest.fixture
def db(scratch):
    db = scratch.open()
    db.create_collection("users").put("ada", ADA)
    return db


@contextmanager
def warns(pattern):
    with pytest.warns(UsageWarning, match=pattern) as caught:
        yield
    assert {each.filename for each in caught} == {__file__}


@contextmanager
def silent():
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        yield


@pytest.mark.needs("synchronous_api")
def test_a_write_that_bypasses_an_open_transaction_warns(db):
    users = db["users"]
    with db.transaction() as tx:
        for name, args in WRITES:
            with warns(OUTSIDE):
                getattr(users, name)(*args)
        with warns(OUTSIDE):
            users["e"] = {}
        with warns(OUTSIDE):
            del users["e"]
        with warns(OUTSIDE):
            db.put("users", "kept", {})
        tx.rollback()
    assert "kept" in users
    with warns(OUTSIDE):
        db.run_transaction(lambda tx: users.put("a", {}))


def test_other_calls_in_and_around_a_transaction_do_not_warn(db):
    users, queue = db["users"], db.queue("jobs")

    with silent(), velocity.open() as other:
        with db.transaction() as tx:
            users.get("ada")
            users.find({})
            tx.enqueue(queue, "job")
            with db.lock("report"):
                queue.counts()
            other.create_collection("users").put("a", {})
            run_threads(lambda n: users.put(f"thread{n}", {}), 2)
            tx.commit()
            users.put("after the commit", {})
        with pytest.raises(KeyError), db.transaction():
            raise KeyError
        users.put("after the blocks", {})


@pytest.mark.needs("synchronous_api")
def test_a_block_in_a_context_manager_counts(db):
    @contextmanager
    def unit_of_work():
        with db.transaction() as tx:
            yield tx

    with unit_of_work(), warns(OUTSIDE):
        db.put("users", "a", {})


@pytest.mark.needs("direct_writes")
def test_the_block_of_another_greenlet_does_not_count(db):
    greenlet = pytest.importorskip("greenlet").greenlet

    def in_block():
        with db.transaction():
            greenlet(lambda: db.put("users", "other greenlet", {})).switch()

    with silent():
        greenlet(in_block).switch()
    assert "other greenlet" in db["users"]


def test_with_asyncio_only_the_task_that_has_the_transaction_is_warned(scratch):
    async def main():
        async with scratch.open_async() as db:
            users = await db.create_collection("users")
            await users.put("ada", ADA)
            async with db.transaction():
                for name, args in WRITES:
                    with warns(OUTSIDE):
                        await getattr(users, name)(*args)
                with silent():
                    await asyncio.create_task(users.put("other task", {}))
            with silent():
                await users.put("after", {})

    run_async(main())


@dataclass
class Mail:
    to: str


def queue_writes(queue, body, jobs):
    """Return the calls that have a counterpart in a transaction."""
    return [
        (queue.put, [body], {}),
        (queue.put, [body], {"id": "named"}),
        (queue.put_many, [[body]], {}),
        (jobs[0].done, [], {}),
        (queue.done_many, [jobs[1:]], {}),
    ]


each_body = pytest.mark.parametrize(("model", "body"), [(None, "ada"), (Mail, Mail("ada"))])


@each_body
@pytest.mark.needs("synchronous_api")
def test_a_queue_call_that_bypasses_an_open_transaction_warns(db, model, body):
    queue = db.queue("jobs", type=model)
    queue.put_many([body] * 2)
    calls = queue_writes(queue, body, queue.claim_many(2))
    with db.transaction() as tx:
        for call, args, kwargs in calls:
            before = queue.counts()
            with silent(), pytest.raises(UsageWarning):
                call(*args, **kwargs)
            assert queue.counts() == before
            with warns("tx.enqueue or tx.done"):
                call(*args, **kwargs)
        tx.rollback()
    assert [job.state for job in queue.list()] == ["ready"] * 3


@each_body
def test_queue_calls_warn_with_asyncio(scratch, model, body):
    async def main():
        async with scratch.open_async() as db:
            queue = await db.queue("jobs", type=model)
            await queue.put_many([body] * 2)
            calls = queue_writes(queue, body, await queue.claim_many(2))
            async with db.transaction():
                for call, args, kwargs in calls:
                    with warns(OUTSIDE):
                        await call(*args, **kwargs)
            assert [job.state for job in await queue.list()] == ["ready"] * 3

    run_async(main())
