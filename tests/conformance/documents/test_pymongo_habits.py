"""A call with PyMongo's usual arguments works, or raises before it has any effect."""

from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple

import pytest

from support.waiting import run_async
from velocity import Query, QueryError, VelocityError


@dataclass
class Login:
    user: int = 0
    n: int = 0


@dataclass
class LoginWithId(Login):
    id: str = ""


MODELS = {"typed": {"type": Login}, "typed with id": {"type": LoginWithId, "id_field": "id"}}
DOCUMENTS = {"a": {"user": 7, "n": 2}, "b": {"user": 7, "n": 1}, "user": {"user": 8, "n": 3}}
SEVEN, INC, DESCENDING = {"user": 7}, {"$inc": {"n": 1}}, [("n", -1)]
REJECTED = (VelocityError, TypeError, AttributeError)
IN_TRANSACTION = pytest.param(
    "transaction", marks=pytest.mark.needs("atomic", "queries_in_transactions")
)

pytestmark = pytest.mark.needs("synchronous_api")
each_way = pytest.mark.parametrize("way", ["collection", *MODELS, "database", IN_TRANSACTION])


class Habit(NamedTuple):
    """A call that raises, with a `remedy` if it has one, unless it `works`."""

    method: str
    args: tuple[Any, ...]
    kwargs: dict[str, Any]
    works: bool = False
    remedy: str | None = None


def raises(method, *args, **kwargs):
    return Habit(method, args, kwargs)


def advises(remedy, method, *args, **kwargs):
    return Habit(method, args, kwargs, remedy=remedy)


def works(method, *args, **kwargs):
    return Habit(method, args, kwargs, works=True)


PROJECTED = {
    "find": [SEVEN],
    "find_one": [SEVEN],
    "cursor": [SEVEN],
    "find_one_and_delete": [{"user": 9}],
    "find_one_and_update": [{"user": 9}, INC],
}
HABITS = [
    # A mapping where ids or paths are expected
    advises("delete_where", "delete_many", SEVEN),
    advises("delete_where", "delete_many", {}),
    advises("delete_where", "delete_many", {"_id": {"$in": ["a"]}}, timeout=60),
    advises("delete_where", "delete_many", ids=SEVEN),
    advises(r"find\(filter", "get_many", SEVEN),
    advises("1 or -1", "create_index", {"n": "text"}),
    advises("wildcard", "create_index", "$**"),
    advises("wildcard", "create_index", [("user.$**", 1)]),
    raises("delete_many", filter=SEVEN),
    works("delete_many", {"nobody": 1}.keys()),
    works("get_many", ("a", "b")),
    works("create_index", {"n": 1}),
    # A projection in the position of the sort
    *(
        advises("fields=", method, *args, projection)
        for method, args in PROJECTED.items()
        for projection in ({"n": 1}, {"n": 0}, {"n": True, "_id": False}, ["n"], ("user", "n"))
    ),
    *(raises(method, *args, projection={"n": 1}) for method, args in PROJECTED.items()),
    *(raises(method, *args, session=None) for method, args in PROJECTED.items()),
    *(
        works(method, *args, sort=sort, **options)
        for method, args in PROJECTED.items()
        for sort in (DESCENDING, {"n": 1}, ["n"])
        for options in ({}, {"timeout": 60, "fields": ["n"]})
    ),
    *(
        advises("sort=", method, *args, sort)
        for method, args in PROJECTED.items()
        for sort in ("n", ["user", "-n"], DESCENDING, {"n": -1})
    ),
    # A sort in the position of `upsert`
    advises("by name", "find_one_and_update", {"user": 9}, INC, None, DESCENDING),
    advises("by name", "find_one_and_update", {"user": 9}, INC, None, None, True),
    raises("find_one_and_update", SEVEN, INC, return_document=True),
    raises("find_one_and_delete", SEVEN, None, DESCENDING),
    # Pages
    *(
        habit
        for method in ("find", "cursor")
        for habit in (
            works(method, SEVEN, limit=0),
            advises("limit=", method, SEVEN, None, 0, 10),
            advises("requires a sort", method, SEVEN, limit=1, offset=1),
            advises("requires a sort", method, filter=SEVEN, sort=[], offset=1, timeout=60),
            raises(method, SEVEN, skip=1),
            raises(method, SEVEN, limit=-1),
            works(method, SEVEN, limit=1, offset=0),
            works(method, SEVEN, sort=["n"], offset=1),
            works(method, {}, offset=1),
        )
    ),
    # The other methods that PyMongo has
    raises("find_one", "a"),
    raises("insert_many", [{"user": 9, "n": 1}, {"_id": "c", "n": 1}], ordered=False),
    raises("insert_many", [{"_id": "c", "n": 1}]),
    raises("create_index", [("n", "text")]),
    raises("create_index", "n", expireAfterSeconds=60),
    raises("create_index", "n", sparse=True),
    works("create_index", [("user", 1), ("n", -1)], name="both"),
    raises("drop_index", [("n", 1)]),
    raises("aggregate", [], allowDiskUse=True),
    works("aggregate", [{"$match": SEVEN}]),
    raises("distinct", key="n"),
    works("distinct", "n", SEVEN),
    raises("watch", [{"$match": {"operationType": "insert"}}]),
    raises("watch", []),
    raises("watch", full_document="updateLookup"),
    raises("watch", None, "updateLookup"),
]


def calls(owner, way, backend):
    """Yield each habit that applies, and a function that makes its call."""
    first = ("logins",) if way in ("database", "transaction") else ()
    for habit in HABITS:
        is_supported = "atomic" not in backend.lacks or "_and_" not in habit.method
        if is_supported and hasattr(owner, habit.method):
            method = getattr(owner, habit.method)
            yield habit, partial(method, *first, *habit.args, **habit.kwargs)


def expectation(habit):
    return nullcontext() if habit.works else pytest.raises(REJECTED, match=habit.remedy)


def contents(documents):
    return {each.id: each.to_dict() for each in documents}


@pytest.fixture
def db(scratch):
    db = scratch.open()
    db.create_collection("logins").put_many(DOCUMENTS)
    return db


@each_way
def test_each_habit(db, way, backend):
    with db.transaction() if way == "transaction" else nullcontext(db) as owner:
        if way == "collection":
            owner = db["logins"]
        elif way in MODELS:
            owner = db.collection("logins", **MODELS[way])
        for habit, start in calls(owner, way, backend):
            with expectation(habit):
                start()
    assert contents(db["logins"].values()) == DOCUMENTS
    assert {index.name for index in db["logins"].indexes} <= {"n_1", "both"}


@each_way
def test_each_habit_with_asyncio(scratch, way, backend):
    async def finish(started):
        if hasattr(started, "__aenter__"):  # a cursor or a change stream
            async with started:
                return
        await started

    async def main():
        async with scratch.open_async() as db:
            logins = await db.create_collection("logins")
            await logins.put_many(DOCUMENTS)
            async with db.transaction() if way == "transaction" else nullcontext(db) as owner:
                if way == "collection":
                    owner = logins
                elif way in MODELS:
                    owner = await db.collection("logins", **MODELS[way])
                for habit, start in calls(owner, way, backend):
                    with expectation(habit):
                        await finish(start())
            assert contents(await logins.values()) == DOCUMENTS

    run_async(main())


def test_the_habits_of_a_database_and_of_results_raise(db):
    logins = db["logins"]
    for call in (
        lambda: logins.find().sort("n", -1),
        lambda: logins.find().limit(1),
        lambda: logins.find().skip(1),
        lambda: logins.find().count(),
        lambda: logins.cursor().sort("n"),
        lambda: logins.rename("other"),
        lambda: db.drop_collection(logins),
        lambda: db.create_collection("capped", capped=True, size=100),
        lambda: db.list_collections(filter={"name": "logins"}),
        lambda: db.aggregate([{"$documents": []}]),
        lambda: db.watch([]),
    ):
        with pytest.raises(REJECTED):
            call()
    assert db.list_collections() == ["logins"]


def test_the_offset_of_a_query_object_requires_a_sort(db, scratch):
    query = Query("logins", SEVEN, offset=1)
    with pytest.raises(QueryError, match="requires a sort"):
        db.query(query)
    db.close()

    async def main():
        async with scratch.open_async() as db:
            await db.create_collection("logins", if_not_exists=True)
            with pytest.raises(QueryError, match="requires a sort"):
                await db.query(query)

    run_async(main())


def test_the_direction_of_an_index_applies(db):
    logins = db["logins"]
    assert logins.create_index({"user": 1, "n": -1}) == "user_1_n_-1"
    assert logins.indexes[0].fields == ("user", "-n")


@pytest.mark.parametrize("options", [{}, *MODELS.values()], ids=["plain", *MODELS])
def test_a_collection_is_a_mapping_but_no_filter(db, options):
    logins = db.collection("logins", **options)
    assert logins.delete_many(logins) == 3
