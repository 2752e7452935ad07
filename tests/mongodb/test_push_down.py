"""Which part of a query MongoDB runs, as `explain` reports it and as the traffic shows it."""

import json
from datetime import UTC, datetime, timedelta

import pytest

import velocity
from support.mongodb import TIMEOUT, new_database
from support.mongodb_traffic import exchanged, received
from velocity import ConfigError, QueryError, Schema

SIZE = 3000
START = datetime(2026, 1, 1, tzinfo=UTC)
EVEN = {"$expr": {"$eq": [{"$bitAnd": ["$n", 1]}, 0]}}  # only our engine evaluates it


def fields(n) -> dict:
    return {
        "n": n,
        "state": ["new", "running", "done"][n % 3],
        "at": START + timedelta(microseconds=n),
        "name": f"job {n:04}",
        "tags": [f"t{n % 100}", "all"],
        "_v": {"~": n},
        "plain": n % 10,
    }


@pytest.fixture(scope="module")
def shop():
    with new_database() as url, velocity.connect(url, timeout=TIMEOUT) as db:
        yield db


@pytest.fixture(scope="module")
def jobs(shop):
    jobs = shop.create_collection("jobs")
    jobs.put_many((f"j{n:04}", fields(n)) for n in range(SIZE))
    for path in ("n", "name", "tags", "_v.~"):
        jobs.create_index(path, name=f"by {path}")
    jobs.create_index(["state", "-at"], name="queue")
    jobs.create_index("at", where={"plain": 3}, name="partial")
    return jobs


# --- explain ---


def test_explain_reports_a_query_that_mongodb_runs_alone(jobs):
    plan = jobs.explain({"n": {"$gte": 100}}, sort="-n", limit=5, offset=2)
    assert json.loads(json.dumps(plan)) == plan
    assert (plan["plan"], plan["index"], plan["order"]) == ("index", ["by n"], "index")
    assert plan["reverse"] and plan["covered"] and plan["returned"] == 5
    server = plan["mongodb"]
    assert server["filter"] == {"n": {"$gte": 100}} and server["sort"][0] == ["n", -1]
    assert (server["skip"], server["limit"], server["returned"]) == (2, 5, 5)
    assert "IXSCAN" in server["stages"] and len(server["shards"]) >= 2
    assert plan["engine"] == {"filter": [], "sort": [], "skip": 0, "limit": None}


def test_explain_reports_both_parts_of_a_filter(jobs):
    plan = jobs.explain({"n": {"$lt": 40}, **EVEN}, sort="n", limit=5, offset=2)
    assert (plan["index"], plan["returned"], plan["covered"]) == (["by n"], 5, False)
    assert plan["mongodb"]["filter"] == {"n": {"$lt": 40}}
    assert (plan["mongodb"]["skip"], plan["mongodb"]["limit"]) == (0, 24)  # of candidates
    assert plan["engine"] == {"filter": ["$expr"], "sort": [], "skip": 2, "limit": 5}
    assert plan["why"] == "MongoDB reads an index, and VelocityDB filters the result"


def test_explain_reports_a_sort_by_our_engine(jobs):
    plan = jobs.explain({"n": {"$lt": 40}}, sort="-_v", limit=3)  # the keys are objects
    assert (plan["order"], plan["returned"], plan["mongodb"]["returned"]) == ("sort", 3, 40)
    assert plan["mongodb"]["sort"] == []
    assert plan["engine"] == {"filter": [], "sort": [["_v", -1]], "skip": 0, "limit": 3}


@pytest.mark.parametrize(
    ("filter", "kind", "indexes"),
    [
        ({"plain": 3, "name": {"$ne": None}, "_id": "j0003"}, "id", []),
        ({"_id": {"$gte": "j2990"}}, "id", []),
        ({"other": 1}, "scan", []),
        ({"$or": [{"n": 1}, {"name": "job 0002"}]}, "union", ["by n", "by name"]),
    ],
)
def test_explain_reports_the_kind_of_plan(jobs, filter, kind, indexes):
    plan = jobs.explain(filter)
    assert (plan["plan"], sorted(plan["index"])) == (kind, indexes)


MATCH = {"$match": {"n": {"$lt": 40}}}
SORT, LIMIT = {"$sort": {"n": -1, "_id": -1}}, {"$limit": 3}


@pytest.mark.parametrize(
    ("pipeline", "pushed_down", "returned"),
    [
        ([MATCH, SORT, LIMIT, {"$project": {"n": 1}}, SORT, LIMIT], 6, 3),
        ([MATCH, SORT, {"$skip": 38}, LIMIT], 4, 2),
        ([MATCH, {"$count": "n"}, LIMIT], 2, 40),
        ([MATCH, {"$group": {"_id": "$state", "n": {"$sum": "$n"}}}, SORT], 3, 40),
        ([MATCH, {"$group": {"_id": "$state", "n": {"$stdDevPop": "$n"}}}], 1, 40),
        ([MATCH, {"$group": {"_id": "$_v"}}], 1, 40),  # the keys are objects
        ([MATCH, {"$out": "never"}], 1, 40),
    ],
)
def test_explain_reports_both_parts_of_a_pipeline(shop, jobs, pipeline, pushed_down, returned):
    plan, names = jobs.explain(pipeline=pipeline), [name for each in pipeline for name in each]
    assert plan["pipeline"] == {
        "pushed_down": names[:pushed_down],
        "remaining": names[pushed_down:],
        "native": [],
    }
    assert (plan["index"], plan["returned"]) == (["by n"], returned)
    assert plan["mongodb"]["filter"] == MATCH["$match"]
    assert "never" not in shop


def test_a_group_behind_a_filter_of_our_engine_is_not_pushed_down(jobs):
    pipeline = [{"$match": {"n": {"$lt": 40}, **EVEN}}, {"$group": {"_id": "$state"}}]
    plan = jobs.explain(pipeline=pipeline)
    assert plan["pipeline"] == {"pushed_down": ["$match"], "remaining": ["$group"], "native": []}
    assert (plan["mongodb"]["returned"], plan["returned"]) == (40, 20)
    assert plan["engine"]["filter"] == ["$expr"]


# --- indexes ---

INDEXED = {
    "equality": ({"n": 7}, None, "by n"),
    "alternatives": ({"n": {"$in": [7, 2000]}}, None, "by n"),
    "range": ({"n": {"$gt": 7, "$lte": 900}}, None, "by n"),
    "sort": ({}, "n", "by n"),
    "descending sort": ({}, "-n", "by n"),
    "sort and id": ({}, ["n", "_id"], "by n"),
    "prefix": ({"name": {"$regex": "^job 299"}}, None, "by name"),
    "prefix of a complex pattern": ({"name": {"$regex": r"^job 299\d"}}, None, "by name"),
    "element": ({"tags": "t7"}, None, "by tags"),
    "escaped names": ({"_v.~": {"$gte": 2000}}, "_v.~", "by _v.~"),
    "leading field": ({"state": "done"}, None, "queue"),
    "equality and sort": ({"state": "done"}, "-at", "queue"),
    "merged ranges": ({"state": {"$in": ["new", "done"]}}, "at", "queue"),
    "times": ({"state": "new", "at": {"$lt": fields(999)["at"]}}, "-at", "queue"),
    "partial": ({"plain": 3}, "at", "partial"),
}


@pytest.mark.parametrize("name", INDEXED)
def test_mongodb_uses_our_indexes(jobs, name):
    filter, sort, index = INDEXED[name]
    plan = jobs.explain(filter, sort=sort, limit=10)
    assert plan["index"] == [index] and plan["order"] == (sort and "index"), plan
    assert 0 < plan["returned"] <= plan["documents_examined"], plan
    assert plan["documents_examined"] <= 11 * len(plan["mongodb"]["shards"]), plan


def test_without_an_index_mongodb_examines_every_document(jobs):
    plan = jobs.explain({"plain": 4}, sort="at", limit=10)
    assert (plan["plan"], plan["order"], plan["documents_examined"]) == ("scan", "sort", SIZE)


@pytest.mark.parametrize("sort", [None, "tags", "state", "-state", "plain"])
def test_ties_have_one_order_on_all_shards(jobs, sort):
    """Without one, the router merges equal keys in the order in which the shards reply."""
    plan = jobs.explain({"tags": "t7"}, sort=sort, limit=5)
    assert plan["mongodb"]["sort"][-1][0] == "_id"


def test_an_index_that_is_read_backwards_limits_a_large_tie(jobs):
    for sort, first in ("-n", SIZE - 1), ("-state", 1):
        jobs.create_index(sort[1:], name=f"by {sort[1:]}")
        plan = jobs.explain(sort=sort, limit=5)
        assert plan["plan"] != "scan" and plan["documents_examined"] <= 20, plan
        assert jobs.find_one(sort=sort)["n"] == first
    wanted = sorted(
        range(SIZE), key=lambda n: (["running", "new", "done"].index(fields(n)["state"]), n)
    )
    assert [each["n"] for each in jobs.cursor(sort="-state", batch_size=50)] == wanted
    jobs.drop_index("by state")


@pytest.mark.parametrize("filter", [{}, {"s": {"$in": [0, 1]}}], ids=["null", "merged ranges"])
def test_the_query_of_a_large_tie_uses_the_index(db, filter):
    rows = db.create_collection("rows")
    rows.create_index(["s", "v"] if filter else "v")
    rows.put_many((f"{n:03}", {"s": n % 3} | ({"v": 1} if filter else {})) for n in range(300))
    plan = rows.explain(filter, sort="-v", limit=5)
    assert plan["order"] == "index" and plan["documents_examined"] <= 20, plan


# --- traffic ---

GROUP = {"$group": {"_id": "$state", "n": {"$avg": "$n"}, "last": {"$max": "$at"}}}
TRANSFERS = {
    "limit": (lambda jobs: len(jobs.find(limit=5)), 5, 6),
    "offset": (lambda jobs: len(jobs.find({"plain": 1}, sort="name", limit=5, offset=200)), 5, 6),
    "find_one": (lambda jobs: jobs.find_one(sort="-plain")["plain"], 9, 2),
    "total": (lambda jobs: jobs.find({"plain": 1}, limit=1).total, 300, 3),
    "len": (len, SIZE, 1),
    "count": (lambda jobs: jobs.count({"plain": {"$gt": 0}}), 2700, 1),
    "$count": (lambda jobs: jobs.aggregate([{"$count": "n"}]), [{"n": SIZE}], 1),
    "$limit": (lambda jobs: len(jobs.aggregate([SORT, {"$skip": 900}, LIMIT])), 3, 3),
    "large $limit": (lambda jobs: len(jobs.aggregate([SORT, {"$limit": 600}])), 600, 600),
    "$group": (lambda jobs: len(jobs.aggregate([GROUP])), 3, 3),
    "distinct": (lambda jobs: jobs.distinct("plain"), list(range(10)), 10),
    "explain": (lambda jobs: jobs.explain(pipeline=[GROUP])["returned"], SIZE, 4),
    "our filter": (lambda jobs: jobs.count({"plain": 2, **EVEN}), 300, 300),
    "our filter and a limit": (lambda jobs: len(jobs.find(EVEN, sort="n", limit=5)), 5, 500),
}


@pytest.mark.parametrize("name", TRANSFERS)
def test_only_the_result_is_transferred(jobs, name):
    call, expected, most = TRANSFERS[name]
    with received() as documents:
        assert call(jobs) == expected
    assert 0 < len(documents) <= most


@pytest.mark.parametrize(("offset", "neighbours"), [(0, 1), (200, 2)])
def test_reading_an_index_backwards_adds_only_the_neighbours_of_a_page(jobs, offset, neighbours):
    costs = []
    for sort in ("name", "-name"):
        with received() as documents, exchanged() as commands:
            assert len(jobs.find({"plain": 1}, sort=sort, limit=5, offset=offset)) == 5
        costs.append((len(documents), commands.names))
    assert costs[1] == (costs[0][0] + neighbours, costs[0][1])


def test_lookup_by_an_index_transfers_only_the_matches(jobs):
    lookup = {"from": "jobs", "localField": "plain", "foreignField": "n", "as": "found"}
    with received() as documents:
        joined = jobs.aggregate([MATCH, {"$lookup": lookup}])
    assert [[each["n"] for each in row["found"]] for row in joined] == [
        [row["plain"]] for row in joined
    ]
    assert (len(joined), len(documents)) == (40, 40)


@pytest.mark.parametrize("filter", [{"plain": {"$mod": [2, 0]}}, EVEN], ids=["MongoDB's", "ours"])
def test_a_long_slice_streams(jobs, filter):
    pipeline = [{"$match": filter}, SORT, {"$skip": 7}, {"$limit": 800}]
    assert [each["n"] for each in jobs.aggregate(pipeline)] == [*range(SIZE - 2, -1, -2)][7:807]


def test_a_filter_that_mongodb_cannot_narrow_is_logged_as_slow(shop, jobs):
    before = shop.slow_queries()
    jobs.count({"plain": 2, **EVEN})
    assert shop.slow_queries() == before
    jobs.count(EVEN)
    latest = shop.slow_queries()[0]
    assert (latest["collection"], latest["call"]) == ("jobs", "count")
    assert latest["query"] == "{'$expr': {'$eq': [{'$bitAnd': ['$n', ?]}, ?]}}"


# --- what cannot be run ---


def test_an_invalid_pipeline_is_not_explained(jobs):
    with pytest.raises(QueryError, match=r"stage 1: .*\$nothing"):
        jobs.explain(pipeline=[MATCH, {"$nothing": 1}])


def test_search_raises_even_for_a_full_text_field(shop, jobs):
    schema = Schema().add_field("text", "string", fulltext=True)
    notes = shop.create_collection("notes", schema, shard=False)
    notes.put("a", {"text": "word"})
    for collection in (jobs, notes):
        with pytest.raises(ConfigError, match="does not support search"):
            collection.search("word")
