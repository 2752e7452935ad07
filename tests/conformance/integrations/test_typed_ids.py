"""The id field and the version field of a typed collection."""

from dataclasses import dataclass
from typing import TypedDict
from uuid import UUID

import pytest

import velocity
from support.waiting import run_async
from velocity import DuplicateKeyError, QueryError, SchemaError

msgspec = pytest.importorskip("msgspec")
pydantic = pytest.importorskip("pydantic")


class Aliased(pydantic.BaseModel, extra="forbid"):
    id: str | None = pydantic.Field(None, alias="_id")
    version: int = pydantic.Field(0, alias="_version")
    state: str = "open"


class Renamed(msgspec.Struct, rename={"id": "_id", "version": "_version"}):
    id: str | None = None
    version: int = 0
    state: str = "open"


@dataclass(frozen=True)
class Named:
    id: str | None = None
    version: int = 0
    state: str = "open"


class Keyed(TypedDict, total=False):
    _id: str
    state: str


class ByUuid(pydantic.BaseModel, strict=True):
    id: UUID | None = pydantic.Field(None, alias="_id")


@dataclass
class ByNumber:
    number: int


NAMES = {"id_field": "id", "version_field": "version"}


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.mark.needs("atomic")
@pytest.mark.parametrize("model", [Aliased, Renamed, Named])
def test_reads_fill_in_the_fields_and_writes_leave_them_out(db, model):
    jobs = db.create_collection("c", type=model, **NAMES if model is Named else {})
    id = jobs.add(model())
    job = jobs.find_one_and_update({"state": "open"}, {"state": "running"})
    assert (job.id, job.version) == (id, 2)
    assert [jobs[id], *jobs.scan(), *jobs.cursor()] == [job] * 3
    part = jobs.find(fields=["state"])[0]
    assert (part.id, part.version, part.state) == (id, -1, "running")
    with pytest.raises(SchemaError, match="was read with fields="):
        jobs.compare_and_swap(id, {"state": "running"}, part)
    assert jobs.find({"id": {"$in": [id]}, "_id": id}, sort="-id").documents == [job]
    assert jobs.count({"$expr": {"$eq": ["$id", id]}}) == 1 and jobs.distinct("id") == [id]
    assert jobs.put(job) == 3 and jobs.put_many([job]) == 1
    assert db["c"][id].fields == {"state": "running"}
    with pytest.raises(DuplicateKeyError):
        jobs.add(job)
    for write in jobs.put, jobs.insert, lambda *pair: jobs.put_many([pair]):
        with pytest.raises(SchemaError, match="must be that of the instance"):
            write("copy", job)
    assert "copy" not in jobs

    stale = jobs.compare_and_swap(id, value=job)
    assert not stale and stale.current_value.version == stale.version == 4
    assert jobs.compare_and_swap(id, value=stale.current_value).version == 5
    for call in (
        lambda: jobs.find({"version": 1}),
        lambda: jobs.find(sort="version"),
        lambda: jobs.update(id, {"$inc": {"version": 1}}),
        lambda: jobs.update(id, {"id": "other"}),
        lambda: jobs.update(id, {"$set": {"id": "other"}}),
    ):
        with pytest.raises(QueryError):
            call()
    assert jobs.pop(id).version == 5


def test_typed_dict_with_an_id_key(db):
    jobs = db.create_collection("c", type=Keyed)
    assert jobs.add_many([{"_id": "a", "state": "open"}, {"state": "open"}])[0] == "a"
    assert jobs["a"] == {"_id": "a", "state": "open"} and db["c"]["a"].fields == {"state": "open"}


@pytest.mark.needs("atomic")
def test_uuid_ids(db):
    things = db.create_collection("c", type=ByUuid)
    id = UUID(things.add(ByUuid()))
    assert things[id].id == things.find_one({"id": id}).id == id and id in things
    made = things.find_one_and_update({"id": {"$in": []}}, {}, upsert=True)
    assert things.delete_many([id, made.id]) == 2


def test_integer_ids(db):
    things = db.create_collection("c", type=ByNumber, id_field="number")
    assert things.add_many([ByNumber(10), ByNumber(9), ByNumber(0)]) == ["10", "9", "0"]
    assert things[9] == things["9"] == things.find_one({"number": 9}) == ByNumber(9)
    assert things.distinct("number") == [0, 9, 10]
    for query in ({"filter": {"number": {"$gt": 9}}}, {"sort": "number"}):
        with pytest.raises(QueryError, match="stored as strings"):
            things.find(**query)
    for id in ("seven", "007"):
        with pytest.raises(SchemaError):
            things.put(id, ByNumber(None))
    with pytest.raises(SchemaError, match="cannot generate an integer id"):
        things.add(ByNumber(None))


def test_documents_that_store_an_aliased_id_as_a_field(db):
    plain = db.create_collection("c")
    plain.put_many([("a", {"id": None}), ("b", {"id": "own"})])
    assert [job.id for job in db.collection("c", type=Aliased).scan()] == ["a", "own"]
    plain.put("b", {"id": str(UUID(int=1))})
    things = db.collection("c", type=ByUuid)
    assert [thing.id for thing in things.scan()] == [None, UUID(int=1)]
    with pytest.raises(SchemaError):
        things["b"] = things["b"]
    assert things["b"].id == UUID(int=1)


@pytest.mark.needs("unique_indexes")
def test_id_is_also_stored_if_the_schema_or_an_index_needs_it(db):
    schema = velocity.Schema.from_model(ByNumber)
    db.create_collection("numbers", schema, type=ByNumber, id_field="number").add(ByNumber(1))
    assert db["numbers"]["1"].fields == {"number": 1}
    db.create_collection("jobs").create_index("id", unique=True)
    jobs = db.collection("jobs", type=Aliased)
    ids = jobs.add_many([Aliased(), Aliased()])
    assert [each["id"] for each in db["jobs"].scan()] == ids


@pytest.mark.needs("unique_indexes", "atomic")
def test_an_older_handle_follows_the_schema_and_the_indexes(db):
    jobs = db.create_collection("c", type=Named, **NAMES)
    index = db["c"].create_index("id", unique=True)
    jobs.put(Named("a"))
    jobs.add_many([Named("b")])
    jobs.update("c", {"state": "new"}, upsert=True)
    with db.transaction() as tx:
        jobs.in_transaction(tx).add(Named("d"))
    assert [each["id"] for each in db["c"].scan()] == ["a", "b", "c", "d"]
    db["c"].drop_index(index)
    jobs.put(Named("a"))
    assert db["c"]["a"].fields == {"state": "open"}


def test_an_older_asyncio_handle_follows_the_schema(scratch):
    async def main():
        async with scratch.open_async() as db:
            jobs = await db.create_collection("c", type=Named, **NAMES)
            await jobs.untyped.evolve({"fields": {"id": {"type": "string", "required": True}}})
            await jobs.put_many([Named("a")])
            await jobs.put(Named("b"))
            return await jobs.untyped.distinct("id")

    assert run_async(main()) == ["a", "b"]


def test_id_field_in_a_join_and_in_columns(db):
    jobs = db.create_collection("c", type=Named, **NAMES)
    jobs.add(Named("a"))
    db.create_collection("notes")["n"] = {"job": "a"}
    join = {"from": "notes", "localField": "id", "foreignField": "job", "as": "notes"}
    assert jobs.aggregate([{"$lookup": join}])[0]["notes"] == [{"_id": "n", "job": "a"}]
    pytest.importorskip("pyarrow")
    assert jobs.to_arrow(["id", "state"]).to_pylist() == [{"_id": "a", "state": "open"}]


def test_version_alias_of_another_type_is_an_ordinary_field(db):
    model = pydantic.create_model("M", version=(str, pydantic.Field(alias="_version")))
    things = db.create_collection("c", type=model)
    things["a"] = model(_version="1.2")
    assert things.find_one({"version": "1.2"}).version == "1.2"


def test_invalid_arguments_create_no_collection(db):
    with pytest.raises(SchemaError, match="id_field must be a field of Named.*Did you mean 'id'"):
        db.create_collection("c", type=Named, id_field="idd")
    with pytest.raises(SchemaError, match="require type"):
        db.create_collection("c", id_field="id")
    with pytest.raises(SchemaError, match="type must be a dataclass"):
        db.create_collection("c", type=int)
    assert "c" not in db
