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
DOTTED = {"address.city": "Paris"}
# The method, its arguments, and a part of the warning.
HABITS = [
    ("find", ({}, {"name": 1}), {}, "fields="),
    ("find", ({}, {"name": 1}), {"timeout": 60}, "fields="),
    ("find_one", ({}, {"name": 1}), {}, "fields="),
    ("update", ("ada", DOTTED), {}, r"\$set"),
    ("update", ("ada",), {"fields": {"é.é": 1}}, r"\$set"),
    ("update", ("ada", DOTTED), {"upsert": True}, r"\$set"),
    ("add", ({"_id": "ann"},), {}, r"insert\(id"),
]
COLLECTION_HABITS = [
    ("add_many", ([{}, {"_id": "ann"}],), {}, "insert_many"),
    ("update_where", ({},), {"fields": DOTTED}, r"\$set"),
    ("find_one_and_update", ({}, DOTTED), {}, r"\$set"),
]
CORRECT = [
    ("find", ({},), {"sort": {"name": 1}}),
    ("find", ({},), {"sort": {"name": 1}, "timeout": 60}),
    ("find", ({}, {"name": -1}), {}),
    ("find", ({}, ["-name"]), {}),
    ("find_one", ({},), {"sort": {"name": 1}, "fields": {"name": 1}}),
    ("update", ("ada", {"$set": DOTTED}), {}),
    ("update", ("ada", {"hosts": {"a.example": 1}}), {}),
    ("update", ("new", {"$set": DOTTED}), {"upsert": True}),
    ("put", ("other", {"_id": "x", **DOTTED}), {}),
    ("add", ({"id": 1},), {}),
]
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
def test_habits_warn_on_a_collection_and_on_the_database(db):
    for name, args, kwargs, pattern in HABITS + COLLECTION_HABITS:
        with warns(pattern):
            getattr(db["users"], name)(*args, **kwargs)
        with warns(pattern):
            getattr(db, name)("users", *args, **kwargs)
    with silent():
        for name, args, kwargs in CORRECT:
            getattr(db["users"], name)(*args, **kwargs)
            getattr(db, name)("users", *args, **kwargs)


@pytest.mark.needs("synchronous_api", "queries_in_transactions")
def test_habits_warn_in_a_transaction(db):
    with db.transaction() as tx:
        for name, args, kwargs, pattern in HABITS:
            with warns(pattern):
                getattr(tx, name)("users", *args, **kwargs)
        with silent():
            for name, args, kwargs in CORRECT:
                getattr(tx, name)("users", *args, **kwargs)


def test_habits_warn_with_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            users = await db.create_collection("users")
            await users.put("ada", ADA)
            for name, args, kwargs, pattern in HABITS + COLLECTION_HABITS:
                with warns(pattern):
                    await getattr(users, name)(*args, **kwargs)
                with warns(pattern):
                    await getattr(db, name)("users", *args, **kwargs)
            with warns("insert_many"):
                await users.add_many([{"_id": "ann"}] * 200)
            with silent():
                for name, args, kwargs in CORRECT:
                    await getattr(users, name)(*args, **kwargs)
                    await getattr(db, name)("users", *args, **kwargs)
            async with db.transaction() as tx:
                with warns(r"\$set"):
                    await tx.update("users", "ada", DOTTED)

    run_async(main())


@pytest.mark.needs("synchronous_api")
def test_the_results_are_those_of_earlier_releases(db):
    """A server or a node that made the same call here would raise the warning as an error."""
    users = db["users"]
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        warnings.filterwarnings("ignore", category=UsageWarning, module=__name__)
        assert users.find_one({}, {"name": 1}) == ADA
        users.update("ada", DOTTED, consistency=users.consistency)
        id = users.add({"_id": "ann"})
    assert users["ada"] == {**ADA, **DOTTED}
    assert id != "ann" and users[id] == {"_id": "ann"}


def test_a_warning_that_is_raised_prevents_the_write(db):
    users = db["users"]
    for call in (lambda: users.update("ada", DOTTED), lambda: users.add({"_id": "ann"})):
        with silent(), pytest.raises(UsageWarning):
            call()
    assert [(each.version, each) for each in users.values()] == [(1, ADA)]


def test_sort_cannot_be_passed_twice(db):
    with pytest.raises(TypeError, match="multiple values for argument 'sort'"):
        db["users"].find({}, "a", sort="b")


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
