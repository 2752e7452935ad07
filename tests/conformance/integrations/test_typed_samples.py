"""A query raises if it disagrees with the model, or if the stored documents do."""

from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, time, timedelta, timezone
from functools import partial
from typing import Annotated, Any
from uuid import UUID, uuid4

import pytest

from support.waiting import DEADLINE, run_async
from velocity import ConsistencyError, QueryError, SchemaError

pydantic = pytest.importorskip("pydantic")


class Line(pydantic.BaseModel):
    count: int = 1


class User(pydantic.BaseModel, extra="forbid"):
    name: str
    credits: int = 10
    note: str | None = None
    token: UUID = pydantic.Field(default_factory=uuid4)
    lines: list[Line] = []
    settings: dict[str, int] = {}


class Event(pydantic.BaseModel):
    text: Annotated[datetime, pydantic.PlainSerializer(lambda at: at.isoformat())] | None = None
    local: pydantic.NaiveDatetime | None = None
    clock: time | None = None


OLD = {"name": "Ann", "lines": [{}]}


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.fixture
def users(db):
    return db.create_collection("c", type=User)


MISSPELT = [
    lambda c: c.count({"$or": [{"nmae": "Ann"}]}),
    lambda c: c.count({"$expr": {"$ifNull": ["$nmae", True]}}),
    lambda c: c.find(sort="-nmae"),
    lambda c: c.find(fields=["name", "-nmae"]),
    lambda c: c.find_one(fields={"name": 1, "nmae": 1}),
    lambda c: c.find({"lines": {"$not": {"$elemMatch": {"cuont": 1}}}}),
    lambda c: c.distinct("lines.cuont"),
    lambda c: c.create_index("nmae"),
    lambda c: c.watch({"nmae": "Ann"}),
    lambda c: c.aggregate([{"$unwind": "$lines"}, {"$group": {"_id": "$lines.cuont"}}]),
    lambda c: c.aggregate([{"$set": {"n": 1}}, {"$facet": {"a": [{"$sort": {"nmae": 1}}]}}]),
    lambda c: c.delete_where({"nmae": {"$ne": "Ann"}}),
    lambda c: c.update_where({"$nor": [{"nmae": "Ann"}]}, {"name": "Bo"}, batch_size=5),
    lambda c: c.update("a", {"$set": {"nmae": "Bo"}}),
    lambda c: c.update("a", {"$unset": {"nmae": ""}}),
    lambda c: c.update("a", {"$rename": {"note": "nmae"}}),
    lambda c: c.update("a", {"$pull": {"lines": {"cuont": {"$ne": 1}}}}),
    lambda c: c.update("a", {"$set": {"lines.$[x].count": 2}}, array_filters=[{"x.cuont": None}]),
    lambda c: c.update("a", [{"$set": {"note": "$nmae"}}]),
]


def test_misspelt_path(users):
    users.put("a", User(name="Ann", lines=[Line()]))
    users.untyped.put("old", users.untyped["a"].to_dict() | {"nmae": "Bo"})
    for _ in range(2):
        assert users.count({"settings.any": None, "lines.0.count": 1, "lines": {"$size": 1}}) == 2
        for query in MISSPELT:
            with pytest.raises(QueryError, match="not a field of.*Did you mean '(name|count)'"):
                query(users)
    with pytest.raises(QueryError, match="'name.first' is not a field of str"):
        users.count({"name.first": None})
    assert [each.version for each in users.untyped.values()] == [1, 1]
    assert users.untyped.count({"nmae": "Bo"}) == 1


def test_paths_that_a_model_allows(db):
    class Open(pydantic.BaseModel, extra="allow"):
        pass

    class Thing(pydantic.BaseModel):
        anything: Any = None
        open: Open | None = pydantic.Field(default_factory=lambda: None)
        either: Line | Event | None = None
        wrapped: Annotated[int | None, pydantic.PlainSerializer(lambda n: {"n": n})] = None

    things = db.create_collection("c", type=Thing)
    things.untyped.put("a", {})
    names = "anything.a.b", "open.a", "either.count", "either.clock", "wrapped.n"
    assert things.count(dict.fromkeys(names)) == 1
    stages = [{"$set": {"n": 1}}, {"$match": {"n": 1}}, {"$count": "all"}, {"$sort": {"all": 1}}]
    assert things.aggregate(stages) == [{"all": 1}]


def test_query_on_a_default_that_is_not_stored(db, users):
    users.untyped.put("a", OLD, ttl=3600)
    assert users.count({"note": None, "credits": {"$exists": False}}) == 1
    queries = (
        lambda: db.collection("c", type=User).count({"credits": 10}),
        lambda: users.count({"lines.count": 1}),
        lambda: users.find(sort="token"),
        lambda: users.aggregate([{"$match": {"$expr": {"$eq": ["$credits", 10]}}}]),
        lambda: users.delete_where({"credits": {"$ne": 10}}) == 0,
    )
    for query in queries * 2:
        with pytest.raises(QueryError, match=r"fill_defaults\(\)"):
            query()
    assert (users.fill_defaults(), users.fill_defaults()) == (1, 0)
    assert all(query() for query in queries)
    assert users.untyped["a"].expires


class Account(pydantic.BaseModel):
    credits: int = 10
    tags: list[str] = ["new"]
    limits: dict[str, int] = {"day": 5}
    lines: list[Line] = []


SPEND = {"$inc": {"credits": -1}}


@pytest.mark.needs("atomic")
@pytest.mark.parametrize(
    ("update", "changes"),
    [
        (SPEND, {"credits": 9}),
        ({"$max": {"credits": 3}, "$push": {"tags": "a"}}, {"tags": ["new", "a"]}),
        ({"$set": {"limits.week": 9}}, {"limits": {"day": 5, "week": 9}}),
        ({"$mul": {"lines.$[].count": 2}}, {"lines": [{"count": 2}, {"count": 6}]}),
        ([{"$set": {"credits": {"$add": ["$credits", 1]}}}], {"credits": 11}),
    ],
)
def test_an_update_starts_from_the_value_that_a_read_returns(db, update, changes):
    accounts, old = db.create_collection("c", type=Account), {"lines": [{}, {"count": 3}]}

    def in_transaction():
        with db.transaction() as tx:
            accounts.in_transaction(tx).update("a", update)

    for write in (
        lambda: accounts.update("a", update),
        lambda: accounts.update("a", update, upsert=True),
        lambda: accounts.update_where({}, update),
        lambda: accounts.update_where({}, update, batch_size=5),
        lambda: accounts.find_one_and_update({}, update),
        in_transaction,
    ):
        for stored in old, Account(**old).model_dump():
            version = accounts.untyped.put("a", stored)
            write()
            assert accounts["a"] == Account(**old | changes)
            assert accounts.untyped["a"].version == version + 1


@pytest.mark.parametrize("by_filter", [False, True])
def test_an_eventual_collection_starts_from_the_default_or_else_raises(db, by_filter):
    """Only a client of a cluster has no conditional writes for it."""
    accounts = db.create_collection("c", type=Account, consistency="eventual")
    update = partial(accounts.update_where, {}) if by_filter else partial(accounts.update, "a")
    accounts.untyped.put("a", {})
    try:
        update(SPEND)
    except ConsistencyError:
        assert len(db.cluster.members()) > 1 and accounts.untyped["a"] == {}
        accounts.fill_defaults()
        update(SPEND)
    assert accounts["a"].credits == 9


@pytest.mark.needs("atomic")
def test_concurrent_increments_start_from_the_default_once(db):
    accounts = db.create_collection("c", type=Account)
    accounts.untyped.put("a", {})
    with ThreadPoolExecutor(4) as pool:
        versions = sorted(pool.map(lambda _: accounts.update("a", SPEND), range(8)))
    assert versions == [*range(2, 10)] and accounts.untyped["a"] == {"credits": 2}


@pytest.mark.needs("lasting_handles")
def test_check_that_passed_is_not_repeated(db, users):
    users.put("a", User(name="Ann"))
    assert users.count({"credits": 10}) == 1
    users.untyped.put("b", OLD)
    assert db.collection("c", type=User).count({"credits": 10}) == 1


def test_fill_defaults_reports_its_progress(users):
    users.untyped.put_many({"a": OLD, "b": OLD, "c": {}})
    with pytest.raises(SchemaError, match="(?s)document 'c'.*have written 2"):
        users.fill_defaults(batch_size=2)
    assert users["a"].token == users["a"].token != users["b"].token
    with pytest.raises(QueryError, match="batch_size"):
        users.fill_defaults(batch_size=0)


def test_fill_defaults_keeps_concurrent_writes(db):
    plain = db.create_collection("c")
    plain.put_many({"a": {}, "b": {}, "c": {}})
    writes = [lambda: plain.update("a", {"n": 5}), lambda: plain.delete("b")]

    def interfering_default():
        while writes:
            pool.submit(writes.pop()).result(DEADLINE)
        return 1

    class Counter(pydantic.BaseModel):
        n: int = pydantic.Field(default_factory=interfering_default)

    with ThreadPoolExecutor(1) as pool:
        assert db.collection("c", type=Counter).fill_defaults() == 1
    assert {each.id: each["n"] for each in plain.scan()} == {"a": 5, "c": 1}


def test_times_that_are_compared_as_strings(db):
    events = db.create_collection("c", type=Event)
    noon = datetime(2026, 3, 1, 12, tzinfo=UTC)
    east = noon.astimezone(timezone(timedelta(hours=2)))
    assert events.count({"text": {"$lte": east}}) == 0  # an empty sample decides nothing
    events.add(Event(text=noon, clock=noon.timetz()))
    events.untyped.add({"local": "2026-03-01 09:30:00", "clock": "13:00:00+02:00"})
    assert events.count({"text": {"$lte": noon}}) == 1
    for query in (
        {"filter": {"text": {"$lte": east}}},
        {"filter": {"local": {"$gte": datetime(2026, 3, 1)}}},
        {"sort": "clock"},
    ):
        with pytest.raises(QueryError, match="compared as strings"):
            events.find(**query)


@pytest.mark.needs("atomic")
def test_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            users = await db.create_collection("c", type=User)
            await users.untyped.put("a", OLD)
            with pytest.raises(QueryError, match="fill_defaults"):
                await users.count({"credits": 10})
            assert [await users.update("a", SPEND) for _ in range(2)] == [2, 3]
            for write in users.delete_where, users.find_one_and_delete:
                with pytest.raises(QueryError):
                    await write({"nmae": None})
            return await users.fill_defaults(), await users.count({"credits": 8})

    assert run_async(main()) == (1, 1)
