"""No write through a typed handle silently erases values or makes a document unreadable."""

import copy
import dataclasses
import pickle
from collections import OrderedDict
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime
from typing import TypedDict

import pytest

from support.waiting import run_async
from velocity import BatchOperation, NotFoundError, QueryError, SchemaError
from velocity.py.api.typed.origins import TRACKED

pydantic = pytest.importorskip("pydantic")
atomic = pytest.mark.needs("atomic")


class Task(pydantic.BaseModel):
    title: str
    tags: list[str] = []
    credits: int = pydantic.Field(0, ge=0)


class Patch(pydantic.BaseModel):
    title: str | None = None
    tags: list[str] = []


@dataclasses.dataclass(slots=True)
class Slotted:
    title: str = ""
    credits: int = 0
    version: int = 0


STORED = Task(title="old", tags=["urgent"], credits=20)
UPDATES = [
    lambda c, change, **o: c.update("a", change, **o),
    lambda c, change, **o: c.update("a", change, upsert=True, **o),
    lambda c, change, **o: c.update_where({}, change, **o),
    lambda c, change, **o: c.update_where({}, change, batch_size=1, **o),
    lambda c, change, **o: c.update_where({}, change, upsert=True, **o),
    lambda c, change, **o: c.find_one_and_update({}, change, return_new=False, **o),
    lambda c, change, **o: c.find_one_and_update({}, change, fields=["title"], **o),
]
INVALID = [
    {"title": None},
    {"$unset": {"title": ""}},
    {"$rename": {"title": "credits"}},
    {"$inc": {"credits": -21}},
    {"$push": {"tags": None}},
    {"$set": {"tags.3": "after a gap"}},
    [{"$set": {"tags": "$credits"}}],
]
SPEND = {"$inc": {"credits": -1}}


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.fixture
def tasks(db):
    made = db.create_collection("c", type=Task)
    made.put("a", STORED, ttl=3600)
    return made


@atomic
def test_invalid_update_changes_nothing(tasks):
    for update in UPDATES:
        for change in INVALID:
            with pytest.raises(SchemaError, match="(?s)not a valid Task.*Nothing was changed"):
                update(tasks, change)
    with pytest.raises(SchemaError):
        tasks.compare_and_swap("a", {"title": "old"}, {"title": None})
    assert tasks.compare_and_swap("a", {"title": "x"}, {"title": None}).current_value == STORED
    assert tasks.untyped["a"].version == 1


@atomic
def test_validated_update_is_like_any_other(tasks):
    expires = tasks.untyped["a"].expires
    assert tasks.update("a", SPEND) == 2
    assert tasks.update_where({"title": "old"}, SPEND) == 1
    assert (tasks["a"].credits, tasks.untyped["a"].expires) == (18, expires)
    tasks.update("a", SPEND, ttl=60)
    assert tasks.untyped["a"].expires < expires
    with pytest.raises(NotFoundError):
        tasks.update("b", SPEND)
    tasks.put("b", Task(title="poor"))
    with pytest.raises(SchemaError, match="document 'b'"):
        tasks.update_where({}, SPEND)
    assert tasks["a"].credits == 17


def test_unreadable_document_can_be_repaired_in_steps(tasks):
    tasks.untyped.put("a", {"name": "old", "credits": -1})
    with pytest.raises(SchemaError):
        tasks.update("a", {"tags": None})
    tasks.update("a", {"title": "old"})
    tasks.update("a", {"credits": 0})
    assert tasks["a"] == Task(title="old")


@atomic
def test_concurrent_updates_keep_a_constraint(tasks):
    def spend(n):
        try:
            return bool(UPDATES[n % len(UPDATES)](tasks, SPEND))
        except SchemaError:
            return False

    with ThreadPoolExecutor(4) as pool:
        assert sum(pool.map(spend, range(35))) == 20
    assert tasks["a"].credits == 0


@atomic
def test_transaction(db, tasks):
    with db.transaction() as tx:
        own = tasks.in_transaction(tx)
        own.update("a", {"$inc": {"credits": -20}})
        for write in (
            lambda: own.update("a", SPEND),
            lambda: own.compare_and_swap("a", {"credits": 0}, {"credits": -1}),
            lambda: own.put("a", own.find_one(fields=["title"])),
        ):
            with pytest.raises(SchemaError):
                write()
    assert tasks["a"] == Task(title="old", tags=["urgent"])


@atomic
def test_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            tasks = await db.create_collection("c", type=Task)
            await tasks.put("a", STORED)
            for update in UPDATES:
                await update(tasks, SPEND)
                with pytest.raises(SchemaError):
                    await update(tasks, {"tags": None})
                await update(tasks, Patch(title="new"))
                await update(tasks.untyped, Patch(title="old"))
            with pytest.raises(SchemaError):
                await tasks.put("a", await tasks.find_one(fields=["title"]))
            async with db.transaction() as tx:
                with pytest.raises(SchemaError):
                    await tasks.in_transaction(tx).update("a", {"title": None})
            return await tasks.get("a")

    assert run_async(main()) == Task(title="old", tags=["urgent"], credits=13)


@atomic
def test_patch_model(tasks):
    for n, update in enumerate(UPDATES):
        title = str(n)
        for patch in Patch(title=title), Task(title=title), {"$set": Patch(title=title)}:
            for handle in tasks, tasks.untyped:
                tasks.put("a", STORED)
                update(handle, patch)
                assert tasks["a"] == STORED.model_copy(update={"title": title})
    assert tasks.compare_and_swap("a", {"credits": 20}, Patch(title="new"))
    assert tasks["a"] == STORED.model_copy(update={"title": "new"})
    tasks.update("a", Patch(), exclude_unset=False)
    assert tasks["a"] == Task(title="new", credits=20)


@atomic
def test_patch_model_in_other_calls(db, tasks):
    patch = Patch(title="new")
    operation = BatchOperation("update", "c", "a", patch)

    def in_typed_transaction():
        with db.transaction() as tx:
            tasks.in_transaction(tx).update("a", patch)

    for write in (
        lambda: db.update("c", "a", fields=patch),
        lambda: db.update("c", "a", OrderedDict({"$set": patch})),
        lambda: db.update("c", "a", [{"$set": patch}]),
        lambda: db.batch([operation]),
        lambda: db.transact([], [operation]),
        lambda: db.run_transaction(lambda tx: tx.update("c", "a", patch)),
        lambda: db.run_transaction(lambda tx: tx.update("c", "a", {"$set": patch})),
        in_typed_transaction,
    ):
        tasks.put("a", STORED)
        write()
        assert tasks["a"] == STORED.model_copy(update={"title": "new"})
    for id, update in ("b", patch), ("c", {"$set": patch}):
        tasks.untyped.update(id, update, upsert=True)
        assert tasks.untyped[id].fields == {"title": "new"}


@atomic
@pytest.mark.needs("lasting_handles")
def test_partial_instance_cannot_overwrite_its_document(db, tasks):
    other = db.collection("c", type=Task)
    for part in tasks.find_one(fields=["-tags"]), *tasks.cursor(fields={"title": 1}):
        for write in (
            other.put,
            tasks.replace,
            lambda *pair: tasks.update(*pair, exclude_unset=False),
            lambda *pair: tasks.put_many([("b", STORED), pair]),
            lambda id, value: tasks.compare_and_swap(id, {"title": "old"}, value),
        ):
            with pytest.raises(SchemaError, match="read with fields="):
                write("a", part)
        with pytest.raises(SchemaError, match="read with fields="):
            tasks.update_where({}, part, exclude_unset=False)
    assert dict(tasks) == {"a": STORED}


def test_harmless_writes_of_partial_instances(tasks):
    tasks.put("a", tasks.find_one(fields=["title", "tags", "credits"]))
    part = tasks.find_one(fields=["title"])
    part.title = "new"
    tasks.put("copy", part)
    tasks.update("a", part)
    assert tasks["a"] == STORED.model_copy(update={"title": "new"})
    collected = id(tasks.find_one(fields=["title"]).model_fields_set)
    assert collected not in TRACKED


def test_partial_instance_without_weak_references(db, tasks):
    slotted = db.collection("c", type=Slotted, version_field="version")
    with pytest.raises(SchemaError, match="read with fields="):
        slotted.put("a", copy.copy(slotted.find_one(fields=["title"])))
    assert tasks["a"] == STORED


@pytest.mark.needs("lasting_handles")
def test_copy_of_a_partial_model(tasks):
    for deep in False, True:
        made = tasks.find_one(fields=["title"]).model_copy(update={"title": "new"}, deep=deep)
        for each in made, copy.copy(made):
            with pytest.raises(SchemaError, match="read with fields="):
                tasks.put("a", each)
    assert made == Task(title="new") and b"velocity" not in pickle.dumps(made)
    tasks.update("a", made)
    assert tasks["a"] == STORED.model_copy(update={"title": "new"})
    tasks.put("a", made.model_copy(update={"tags": [], "credits": 1}))
    assert tasks["a"] == Task(title="new", credits=1)


@dataclasses.dataclass
class Plain:
    title: str = ""
    credits: int = 0


class Keys(TypedDict, total=False):
    title: str
    credits: int


@pytest.mark.parametrize("model", [Plain, Slotted, Keys])
@pytest.mark.needs("lasting_handles")
def test_partial_instance_of_another_class(db, tasks, model):
    typed, replace = db.collection("c", type=model), dict if model is Keys else dataclasses.replace
    with pytest.raises(SchemaError, match="read with fields="):
        typed.put("a", typed.find_one(fields=["title"]))
    assert tasks["a"] == STORED
    typed.update("a", {"title": "old"})
    typed.put("a", replace(typed["a"], credits=0))
    typed.put("a", model(title="new", credits=1))
    assert tasks["a"] == Task(title="new", credits=1)


def test_current_date_needs_a_time_zone(db):
    class Times(pydantic.BaseModel):
        day: date = date(2026, 1, 1)
        local: pydantic.NaiveDatetime | None = None
        naive: datetime = datetime(2026, 1, 1)
        aware: datetime = datetime(2020, 1, 1, tzinfo=UTC)

    times = db.create_collection("c", type=Times)
    times.put("a", Times())
    for name in "day", "local", "naive":
        with pytest.raises(QueryError, match=r"Use \$set"):
            times.update("a", {"$currentDate": {name: True}})
    assert times.update("a", {"$currentDate": {"aware": True}}) == 2


@atomic
def test_validated_update_with_a_limit(tasks):
    tasks.put_many((str(n), Task(title="x", credits=1)) for n in range(10))
    assert tasks.update_where({"title": "x"}, SPEND, limit=4) == 4
    with pytest.raises(SchemaError):
        tasks.update_where({}, SPEND)
    assert tasks.update_where({"credits": 1}, SPEND) == 6
    assert tasks.distinct("credits") == [0, 20]


def test_nested_patch_model(db):
    class Board(pydantic.BaseModel):
        top: Task

    class BoardPatch(pydantic.BaseModel):
        top: Patch | None = None

    boards = db.create_collection("c", type=Board)
    boards.put("a", Board(top=STORED))
    with pytest.raises(QueryError, match="would replace all of 'top'"):
        boards.update("a", BoardPatch(top=Patch(title="new")))
    assert boards.update("a", Board(top=Task(title="new"))) == 2
