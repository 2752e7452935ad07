"""Pagination: without concurrent writes, no document is skipped or repeated."""

from dataclasses import dataclass

import pytest

from support.waiting import run_async
from velocity import Query, QueryError

DOCUMENTS = {f"u{n}": {"s": "ab"[n % 2], "t": n % 7, "n": n, "one": 1} for n in range(800)}
A = {"s": "a"}
SKIP, LIMIT = {"$skip": 1}, {"$limit": 1}


@dataclass
class User:
    s: str


def in_order(ids, sort):
    ids = sorted(ids)
    for field in reversed(sort):
        name = field.removeprefix("-")
        ids.sort(key=lambda id: DOCUMENTS[id][name], reverse=name != field)
    return ids


@pytest.mark.parametrize("index", [None, "s", ["s", "n"], ["-n"], ["s", "one"]])
def test_every_sort_ends_with_the_id(users, index):
    users.put_many(DOCUMENTS)
    if index:
        users.create_index(index)
    for filter in {}, A, {"n": {"$lt": 700}}, {"s": {"$in": ["a", "b"]}}:
        matches = [each.id for each in users.find(filter)]
        for sort in ["s"], ["-s"], ["s", "-t"], ["-one"]:
            wanted = in_order(matches, sort)
            stage = {"$sort": {it.removeprefix("-"): -1 if it[0] == "-" else 1 for it in sort}}
            assert users.find_one(filter, sort=sort).id == wanted[0]
            assert [each.id for each in users.cursor(filter, sort=sort)] == wanted
            for offset in 0, 5, 395:
                page = {"sort": sort, "limit": 10, "offset": offset}
                stages = [{"$match": filter}, stage, {"$skip": offset}, {"$limit": 10}]
                for found in (
                    [each.id for each in users.find(filter, **page)],
                    [each.id for each in users.cursor(filter, **page)],
                    [each["_id"] for each in users.aggregate(stages)],
                ):
                    assert found == wanted[offset : offset + 10], (filter, page)


def test_later_sorts_of_a_pipeline_end_with_the_id(users):
    users.put_many(DOCUMENTS)
    computed = [{"$sort": {"n": -1}}, {"$set": {"k": "$t"}}, {"$sort": {"k": -1}}, {"$limit": 200}]
    assert [row["_id"] for row in users.aggregate(computed)] == in_order(DOCUMENTS, ["-t"])[:200]
    groups = [{"$group": {"_id": "$n", "c": {"$sum": 1}}}, {"$sort": {"c": 1}}]
    for stages in groups, [{"$sortByCount": "$n"}]:
        assert [row["_id"] for row in users.aggregate(stages)] == [*range(800)]


@pytest.mark.needs("atomic", "queries_in_transactions")
def test_the_ties_of_a_transaction_include_its_writes(db, users):
    users.put_many(dict.fromkeys("dbf", A))
    with db.transaction() as tx:
        for id in "eac":
            tx.put("users", id, A)
        assert [each.id for each in tx.find("users", A, sort="-s", offset=1)] == [*"bcdef"]
        assert tx.find_one("users", A, sort="s").id == "a"
        with pytest.raises(QueryError, match="requires a sort"):
            tx.find("users", A, offset=1)


def test_an_offset_with_a_filter_requires_a_sort(db, users):
    users.put_many(dict.fromkeys("ba", A))
    typed = db.collection("users", User)
    for query in users.find, users.cursor, typed.find, typed.cursor:
        for sort in None, []:
            with pytest.raises(QueryError, match="requires a sort"):
                list(query(A, sort=sort, offset=1))
        assert len(list(query(A, offset=0))) == 2 and len(list(query({}, offset=1))) == 1
        assert not list(query(A, limit=0))
    with pytest.raises(QueryError, match="requires a sort"):
        db.query(Query("users", A, offset=1))


def test_an_offset_requires_a_sort_with_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            users = await db.create_collection("users")
            await users.put_many(dict.fromkeys("ba", A))
            for _ in range(2):  # the second time with a cached plan
                with pytest.raises(QueryError, match="requires a sort"):
                    await users.find(A, offset=1)
                with pytest.raises(QueryError, match="requires sorted input"):
                    await users.aggregate([{"$match": A}, SKIP])
                assert len(await users.find(A)) == 2

    run_async(main())


def test_a_skip_requires_sorted_input(users):
    users.put_many(DOCUMENTS)
    match, by_id = {"$match": A}, {"$sort": {"_id": 1}}
    join = {"from": "users", "as": "others"}
    for stages in [
        [match, SKIP],
        [match, {"$set": {"k": 1}}, {"$limit": 5}, SKIP],
        [by_id, {"$group": {"_id": "$t"}}, SKIP],
        [match, {"$facet": {"page": [SKIP]}}],
        [{"$unionWith": {"coll": "users", "pipeline": [match]}}, SKIP],
        [LIMIT, {"$lookup": {**join, "pipeline": [match, SKIP]}}],
        [LIMIT, {"$lookup": {**join, "localField": "t", "foreignField": "t", "pipeline": [SKIP]}}],
    ]:
        with pytest.raises(QueryError, match="requires sorted input"):
            users.aggregate(stages)
        with pytest.raises(QueryError, match="requires sorted input"):
            list(users.aggregate_cursor(stages))
    for stages, id in [
        ([LIMIT], "u0"),
        ([SKIP, LIMIT], "u1"),
        ([{"$set": {"k": 1}}, match, SKIP, LIMIT], "u10"),
        ([match, by_id, SKIP, LIMIT], "u10"),
    ]:
        assert [row["_id"] for row in users.aggregate(stages)] == [id]


def test_total_ignores_later_mutation_of_the_filter(users):
    users.put_many((f"u{n}", {"t": n % 2, "n": n}) for n in range(20))
    filter = {"t": 0, "n": {"$in": [0, 2, 3]}}
    found = users.find(filter, limit=1)
    filter["t"] = 1
    filter["n"]["$in"].append(4)
    assert found.has_more and found.total == 2


@pytest.mark.needs("cached_plans")
def test_pages_are_consistent_with_a_plan_cached_for_other_values(users):
    """All pages use the cached plan, although another index suits these values better."""
    users.put_many((f"u{n}", {"a": n * 7 % 100, "b": min(n % 90, 25)}) for n in range(1500))
    users.create_index("a")
    users.create_index("b")
    for before, asked in [((90, 25), (5, 3)), ((5, 3), (80, 25))]:
        users.find({"a": {"$gte": before[0]}, "b": before[1]}, sort="b", limit=3)
        filter = {"a": {"$gte": asked[0]}, "b": asked[1]}
        found, page = [], None
        while page is None or page.has_more:
            page = users.find(filter, sort="b", limit=3, offset=len(found))
            found += [each.id for each in page]
        assert len(set(found)) == len(found) == users.count(filter) == page.total
