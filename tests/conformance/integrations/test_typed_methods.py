"""Typed collections have the methods of a collection, with the same atomicity."""

import pickle
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from uuid import UUID, uuid4

import pytest

import velocity
from support.waiting import DEADLINE, run_async
from velocity import NotFoundError, QueryError, SchemaError

pytestmark = pytest.mark.needs("atomic")


@dataclass
class Job:
    n: int
    state: str = "open"
    id: str = ""


@dataclass(frozen=True)
class Counted:
    tries: int = field(default=0, init=False)


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.fixture
def jobs(db):
    return db.create_collection("c", type=Job, id_field="id")


TAKES = {
    "find_one_and_delete": lambda jobs: jobs.find_one_and_delete({}),
    "find_one_and_update": lambda jobs: jobs.find_one_and_update({}, {"state": "running"}),
    "old_document": lambda jobs: jobs.find_one_and_update({}, {"n": 1}, return_new=False),
    "upsert": lambda jobs: jobs.find_one_and_update({"id": "b"}, {"state": "x"}, upsert=True),
    "pop": lambda jobs: jobs.pop("a"),
    "popitem": lambda jobs: jobs.popitem(),
    "setdefault": lambda jobs: jobs.setdefault("b", Job("one")),
}


def test_write_that_raises_was_not_applied(jobs):
    jobs.untyped.put("a", {"state": "open"})
    for take in TAKES.values():
        with pytest.raises(SchemaError, match="document '[ab]' in 'c' is not a valid Job"):
            take(jobs)
        assert [(each.id, each.version) for each in jobs.untyped.scan()] == [("a", 1)]
    assert jobs.find_one_and_update({}, {"n": 1}) == Job(1, id="a")  # the update makes it valid
    with pytest.raises(SchemaError, match="(?s)after this update.*Nothing was changed"):
        jobs.find_one_and_update({}, {"n": "one"})
    with pytest.raises(SchemaError, match="Nothing was changed") as caught:
        jobs.find_one_and_delete({}, fields=["state"])
    assert "`untyped`" in caught.value.remedy
    jobs.untyped.update("a", {"n": "one"})
    swapped = jobs.compare_and_swap("a", {"state": "open"}, {"state": "done"})
    assert swapped.version == 4
    with pytest.raises(SchemaError):
        swapped.current_value  # noqa: B018
    jobs.clear()
    assert not jobs


def test_async_write_that_raises_was_not_applied(scratch):
    async def main():
        async with scratch.open_async() as db:
            jobs = await db.create_collection("c", type=Job, id_field="id")
            await jobs.untyped.put("a", {"state": "open"})
            for take in [*TAKES.values()] * 2:  # the second time, queries have a cached plan
                with pytest.raises(SchemaError):
                    await take(jobs)
            return [(each.id, each.version) async for each in jobs.untyped.scan()]

    assert run_async(main()) == [("a", 1)]


@pytest.mark.parametrize("how", ["claim", "take", "pop", "popitem"])
def test_each_document_goes_to_one_thread(jobs, how):
    ids = jobs.add_many(Job(n) for n in range(24))

    def popitem(_):
        try:
            return jobs.popitem()[1]
        except NotFoundError:
            return None

    take = {
        "claim": lambda _: jobs.find_one_and_update({"state": "open"}, {"state": "x"}, sort="n"),
        "take": lambda _: jobs.find_one_and_delete({}, sort="n"),
        "pop": lambda id: jobs.pop(id, None),
        "popitem": popitem,
    }[how]
    with ThreadPoolExecutor(3) as threads:
        taken = threads.map(take, sorted(ids * 3), timeout=DEADLINE)
        assert sorted(job.id for job in taken if job is not None) == ids


def test_concurrent_upserts_insert_one_document(jobs):
    def count(n):
        return jobs.find_one_and_update({"state": str(n // 6)}, {"$inc": {"n": 1}}, upsert=True).n

    with ThreadPoolExecutor(3) as threads:
        counts = sorted(threads.map(count, range(24), timeout=DEADLINE))
    assert counts == sorted([1, 2, 3, 4, 5, 6] * 4)
    assert [(job["n"], job.version) for job in jobs.untyped.scan()] == [(6, 6)] * 4


@pytest.mark.parametrize("filter", [{"state": "x"}, {"id": "rival"}], ids=str)
def test_upsert_updates_a_match_that_appears_before_its_insert(db, filter):
    rivals = ["rival"]

    @dataclass
    class Raced(Job):
        def __post_init__(self):
            if rivals and self.n == 1:
                db["c"].put(rivals.pop(), {"state": "x", "n": 10})

    jobs = db.create_collection("c", type=Raced, id_field="id")
    assert jobs.find_one_and_update(filter, {"$inc": {"n": 1}}, upsert=True).n == 11
    assert [(job.id, job.version) for job in jobs.untyped.scan()] == [("rival", 2)]


def test_claim_keeps_or_sets_the_expiry(jobs):
    jobs.put("a", Job(1), ttl=3600)
    expires = jobs.untyped["a"].expires
    jobs.find_one_and_update({}, {"$inc": {"n": 1}})
    assert jobs.untyped["a"].expires == expires
    jobs.find_one_and_update({}, {"$inc": {"n": 1}}, ttl=7200)
    assert jobs.untyped["a"].expires > expires


def test_methods(jobs):
    assert jobs.put_many({"a": Job(1), "b": Job(2)}) == 2 and jobs.insert(Job(3, id="c")) == 1
    assert jobs.setdefault("a", Job(9)) == Job(1, id="a") and jobs.get("x", 5) == 5
    assert jobs.setdefault("a") == jobs["a"]
    assert jobs.update("d", {"n": 4}, upsert=True) == 1
    assert jobs.update_where({"id": {"$in": ["a", "b"]}}, {"state": "done"}) == 2
    assert jobs.aggregate([{"$sort": {"id": -1}}, {"$limit": 1}, {"$project": {"n": 1}}]) == [
        {"_id": "d", "n": 4}
    ]
    found = jobs.find({}, sort="n", limit=2)
    assert (found[-1].n, len(found[:1]), found.total) == (2, 1, 4)
    assert pickle.loads(pickle.dumps(found)).total == 4
    assert jobs.delete_where({"state": "done"}) == 2 and jobs.distinct("n") == [3, 4]
    assert dict(jobs.items()) == {job.id: job for job in jobs.values()} and len(jobs) == 2
    with pytest.raises(NotFoundError):
        jobs.pop("a")


@pytest.mark.needs("queries_in_transactions")
def test_transaction(db, jobs):
    with db.transaction() as tx:
        own = jobs.in_transaction(tx)
        id = own.add(Job(1))
        own.update(id, {"$inc": {"n": 1}})
        assert own.get(id) == own.find_one({"id": id}) == Job(2, id=id) and own.contains(id)
        assert list(own.scan()) == own.find().documents and id not in jobs
    assert jobs[id].n == 2


@pytest.mark.needs("history", "watch")
def test_change_stream_continues_after_an_invalid_document(jobs):
    with jobs.watch() as changes:
        jobs.untyped.put("bad", {})
        jobs.put("a", Job(1))
        bad, good = changes.next(DEADLINE), changes.next(DEADLINE)
    with pytest.raises(SchemaError):
        bad.document  # noqa: B018
    assert (good.kind, good.document) == ("insert", Job(1, id="a"))
    with jobs.watch(since=bad) as changes:
        assert changes.next(DEADLINE).id == "a"


@pytest.mark.needs("search")
def test_search(db):
    pytest.importorskip("tantivy")
    schema = {"fields": {"state": {"type": "string", "fulltext": True}}}
    jobs = db.create_collection("c", schema, type=Job, id_field="id")
    jobs.put("a", Job(1))
    assert [(hit.id, hit.document) for hit in jobs.search("open")] == [("a", Job(1, id="a"))]


@pytest.mark.needs("watch", "queries_in_transactions")
def test_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            await db.create_collection("c")
            jobs = await db.collection("c", type=Job, id_field="id")
            async with jobs.watch() as changes:
                ids = await jobs.add_many([Job(1), Job(2)])
                assert (await changes.next(DEADLINE)).document.id in ids
            assert await jobs.keys() == ids == [job.id for job in await jobs.values()]
            async with db.transaction() as tx:
                await jobs.in_transaction(tx).put("a", Job(3))
                assert await jobs.in_transaction(tx).find_one({"n": 3}) == Job(3, id="a")
            assert (await jobs.compare_and_swap("a", {"n": 3}, {"n": 4})).current_value.n == 4
            assert await jobs.update("b", {"n": 5}, upsert=True) == 1
            assert (await jobs.find_one_and_update({}, {"state": "x"}, sort="-n")).id == "b"
            assert await jobs.pop("a") == Job(4, id="a") and await jobs.pop("a", None) is None
            assert await jobs.distinct("n") == [1, 2, 5] and await jobs.get("a", 0) == 0
            with pytest.raises(QueryError, match="top-level field"):
                await jobs.update("b", {"a.b": 1})
            await jobs.clear()
            assert await jobs.items() == []

    run_async(main())


def test_a_dotted_name_in_a_plain_update_is_rejected(jobs):
    jobs.put("a", Job(1))
    for write in jobs.update_where, jobs.find_one_and_update:
        with pytest.raises(QueryError, match="top-level field"):
            write({}, {"a.b": 1})
    assert jobs.untyped["a"].version == 1


def test_dataclass_field_without_init_is_restored(db):
    counted = Counted()
    object.__setattr__(counted, "tries", 5)
    handle = db.create_collection("c", type=Counted)
    handle["a"] = counted
    assert handle["a"].tries == 5


def test_upsert_sees_the_defaults_of_the_schema(db):
    schema = velocity.Schema.from_dict({"fields": {"n": {"type": "int", "default": 7}}})
    jobs = db.create_collection("c", schema, type=Job, id_field="id")
    assert jobs.find_one_and_update({"id": "a"}, {"state": "x"}, upsert=True) == Job(7, "x", "a")


@dataclass
class Limits:
    low: int = 0
    high: int = 9


@dataclass
class Ticket:
    n: int
    id: str = ""
    state: str = "new"
    token: UUID = field(default_factory=uuid4)
    limits: Limits = field(default_factory=Limits)


UPSERTS = {
    "a": lambda of, update: of.update("a", update, upsert=True),
    "b": lambda of, update: of.update_where({"id": "b"}, update, upsert=True),
    "c": lambda of, update: of.update_where({"n": 7}, update, upsert=True),
    "d": lambda of, update: of.find_one_and_update(
        {"id": "d"}, update, sort=None, upsert=True, return_new=False
    ),
}
VALID, INVALID = {"$set": {"n": 1, "limits.low": 2}}, {"n": "one"}
COMPLETE = {"state": "new", "limits.high": 9, "limits.low": 2, "token": {"$exists": True}}


def test_upserts_insert_a_complete_instance_or_nothing(db):
    tickets = db.create_collection("c", type=Ticket, id_field="id")
    for count, upsert in enumerate(UPSERTS.values()):
        with pytest.raises(SchemaError, match="not a valid Ticket"):
            upsert(tickets, INVALID)
        assert len(tickets) == count
        upsert(tickets, VALID)
    with db.transaction() as tx:
        with pytest.raises(SchemaError, match="not a valid Ticket"):
            tickets.in_transaction(tx).update("e", INVALID, upsert=True)
        assert tickets.in_transaction(tx).update("e", VALID, upsert=True) == 1
    assert tickets.count(COMPLETE) == len(tickets) == 5
    before = tickets["a"]
    assert tickets.update("a", VALID, upsert=True) == 2 and tickets["a"] == before
    assert tickets.update_where({"n": 1}, VALID, upsert=True) == len(tickets) == 5


def test_async_upserts_insert_a_complete_instance_or_nothing(scratch):
    async def main():
        async with scratch.open_async() as db:
            tickets = await db.create_collection("c", type=Ticket, id_field="id")
            for upsert in UPSERTS.values():
                with pytest.raises(SchemaError, match="not a valid Ticket"):
                    await upsert(tickets, INVALID)
                await upsert(tickets, VALID)
            async with db.transaction() as tx:
                await tickets.in_transaction(tx).update("e", VALID, upsert=True)
            return await tickets.count(COMPLETE), await tickets.count()

    assert run_async(main()) == (5, 5)


def test_concurrent_upserts_by_id_and_by_filter_lose_no_update(jobs):
    def count(n):
        jobs.update(str(n // 6), {"$inc": {"n": 1}}, upsert=True)
        jobs.update_where({"state": str(n // 6)}, {"$inc": {"n": 1}}, upsert=True)

    with ThreadPoolExecutor(3) as threads:
        list(threads.map(count, range(24), timeout=DEADLINE))
    assert [job.n for job in jobs.values()] == [6] * 8
