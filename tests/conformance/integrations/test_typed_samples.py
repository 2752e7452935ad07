"""Queries warn if the stored documents disagree with the model."""

from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, time, timedelta, timezone
from typing import Annotated
from uuid import UUID, uuid4

import pytest

from support.waiting import DEADLINE, run_async
from velocity import QueryError, SchemaError, UsageWarning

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


def test_misspelt_path(users):
    users.put("a", User(name="Ann", lines=[Line()]))
    assert users.count({"settings.any": None, "lines.0.count": 1, "lines": {"$size": 1}}) == 1
    for query in (
        lambda: users.count({"$or": [{"nmae": "Ann"}]}),
        lambda: users.find(sort="-nmae"),
        lambda: users.find({"lines": {"$elemMatch": {"cuont": 1}}}),
        lambda: users.distinct("lines.cuont"),
        lambda: users.aggregate([{"$group": {"_id": "$nmae"}}]),
        lambda: users.delete_where({"nmae": "Ann"}),
    ):
        with pytest.warns(UsageWarning, match="Did you mean '(name|count)'"):
            query()
    for filter in {"nmae": {"$ne": "Ann"}}, {"nmae": None}, {"$nor": [{"nmae": "Ann"}]}:
        with pytest.raises(QueryError, match="'nmae' is not a field of User"):
            users.delete_where(filter)
        with pytest.raises(QueryError):
            users.update_where(filter, {"name": "Bo"}, batch_size=5)
    assert users["a"].name == "Ann"


def test_undeclared_path_that_one_document_has(users):
    users.untyped.put_many({str(n): {"name": "", f"rare{n % 300}": 1} for n in range(300)})
    assert [users.count({f"rare{n}": 1}) for n in range(0, 300, 30)] == [1] * 10


def test_new_field_with_a_default(db, users):
    users.untyped.put("a", OLD, ttl=3600)
    assert users.count({"note": None, "credits": {"$exists": False}}) == 1
    queries = (
        lambda: db.collection("c", type=User).count({"credits": 10}),
        lambda: users.count({"lines.count": 1}),
        lambda: users.find(sort="token"),
        lambda: users.aggregate([{"$match": {"$expr": {"$eq": ["$credits", 10]}}}]),
        lambda: users.update("a", {"$inc": {"credits": -1}}),
    )
    for query in queries * 2:
        with pytest.raises(UsageWarning, match=r"fill_defaults\(\)"):
            query()
    assert (users.fill_defaults(), users.fill_defaults()) == (1, 0)
    assert all(query() for query in queries)
    assert users["a"].credits == 9 and users.untyped["a"].expires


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
        with pytest.warns(UsageWarning, match="compared as strings"):
            events.find(**query)


@pytest.mark.needs("atomic")
def test_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            users = await db.create_collection("c", type=User)
            await users.untyped.put("a", OLD)
            with pytest.warns(UsageWarning, match="fill_defaults") as caught:
                await users.count({"credits": 10})
            assert caught[0].filename == __file__
            for write in users.delete_where, users.find_one_and_delete:
                with pytest.raises(QueryError):
                    await write({"nmae": None})
            return await users.fill_defaults(), await users.count({"credits": 10})

    assert run_async(main()) == (1, 1)
