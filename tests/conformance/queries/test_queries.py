"""find, find_one and count: results with and without indexes, ids, and invalid arguments."""

import re
from datetime import UTC, datetime

import pytest

import velocity
from support.waiting import run_async
from velocity import NotFoundError, Query, QueryError, QueryResult
from velocity._core.usage import unchecked


@pytest.fixture
def jobs(db):
    jobs = db.create_collection("jobs")
    jobs.put_many(
        (f"j{i:03}", {"state": ["waiting", "running"][i % 2], "priority": i % 7, "n": i})
        for i in range(400)
    )
    return jobs


def ids(found):
    return [document.id for document in found]


def ns(found):
    return [document["n"] for document in found]


# --- with indexes


@pytest.mark.parametrize(
    ("where", "query", "fields"),
    [
        ({"s": {"$ne": "x"}}, {"s": "y", "n": 1}, {"s": ["x", "y"], "n": 1}),
        ({"s": {"$exists": True}}, {"s": None, "n": 1}, {"n": 1}),
        ({"s": 1}, {"s": True, "n": 1}, {"s": True, "n": 1}),
        ({"s": {"$in": [1, 2]}}, {"s": 3, "n": 1}, {"s": 3, "n": 1}),
        ({"n": {"$gt": 5}}, {"n": {"$gt": 0}}, {"n": 1}),
    ],
)
def test_a_document_outside_a_partial_index_is_found(db, where, query, fields):
    c = db.create_collection("c")
    c.create_index("n", where=where)
    c.put_many((f"{i}", {"n": 100 + i, "s": 1}) for i in range(50))
    c.put("it", fields)
    for limit in (1, 2, 1, None):
        c.find({**query, **where}, limit=limit)
        if query == {"n": {"$gt": 0}}:
            c.find({"n": {"$gt": 5}}, limit=limit)
        found = c.find({**query, "n": fields["n"]} if "$gt" not in str(query) else query)
        assert "it" in ids(found)
        assert "it" in ids(c.find(query, limit=100))


def test_equality_on_an_array_field_does_not_satisfy_the_sort(db):
    c = db.create_collection("c")
    c.create_index("k")
    c.put_many((f"{i}", {"k": 1, "t": [5, 9 - i]}) for i in range(9))
    for _ in range(2):
        assert [d["t"][1] for d in c.find({"k": 1, "t": 5}, sort="t", limit=3)] == [1, 2, 3]


def test_counts_with_a_covering_index(jobs):
    jobs.create_index(["priority", "n"])
    assert jobs.count({"priority": 3}) == 57
    assert jobs.count({"priority": 3, "n": {"$lt": 100}}) == 14
    assert jobs.count({"priority": {"$in": [3, 4, 9]}}) == 114
    assert jobs.count({"priority": 3, "state": "waiting"}) == 28


# --- repeated queries


def test_cached_plan_is_invalidated_when_its_index_is_dropped(jobs):
    for _ in range(2):
        name = jobs.create_index("n")
        for value in (3, 3.0, "3", None, True, float("nan"), [3], {"a": 1}, b"3", 400):
            wanted = [d.id for d in jobs.scan() if d["n"] == value and value is not True]
            assert ids(jobs.find({"n": value}, limit=5)) == wanted
            one = jobs.find_one({"n": value})
            assert (one.id if one else None) == (wanted[0] if wanted else None)
        jobs.drop_index(name)
        assert ids(jobs.find({"n": 3}, limit=5)) == ["j003"]


def test_cached_plan_is_invalidated_when_the_index_becomes_multikey(jobs):
    jobs.create_index("n")
    assert ns(jobs.find({"n": {"$gt": 10, "$lt": 13}}, limit=9)) == [11, 12]
    assert ns(jobs.find({"n": {"$gt": 10, "$lt": 13}}, limit=9)) == [11, 12]
    jobs.put("list", {"n": [0, 11, 12, 500]})
    assert sorted(ids(jobs.find({"n": {"$gt": 10, "$lt": 13}}, limit=9))) == [
        "j011",
        "j012",
        "list",
    ]
    assert jobs.find({"n": {"$gt": 12}}, sort="-n", limit=1).documents[0].id == "list"
    jobs.put("far", {"n": [0, 500]})  # one element above, another below
    assert jobs.count({"n": {"$gt": 10, "$lt": 13}}) == 4


def test_operators_and_sort_are_part_of_the_query_shape(jobs):
    jobs.create_index("n")
    filters = [{"n": 7}, {"n": {"$in": [7]}}, {"n": {"$in": [7, 8]}}, {"n": {"$gte": 7}}]
    for _ in range(2):
        for filter, last in zip(filters, (7, 7, 8, 399)):
            for sort in ("n", ["n"], ("n", "state"), ["n", "state"]):
                assert (
                    jobs.find_one(filter, sort=sort)["n"]
                    == jobs.find(filter, sort=sort)[0]["n"]
                    == 7
                )
            assert jobs.find_one(filter, sort="-n")["n"] == last


def test_unstorable_filter_value_is_rejected(jobs):
    jobs.create_index("n")
    for _ in range(2):
        jobs.find_one({"n": 1})
        for value in (2**70, "\ud800", object(), 1j):
            with pytest.raises(QueryError):
                jobs.find_one({"n": value})
        assert jobs.find_one({"n": "x" * 5000}) is None
        assert jobs.find_one({"n": datetime(2020, 1, 1, tzinfo=UTC)}) is None


# --- results


def test_query_result_attributes(jobs):
    found = jobs.find({"state": "waiting"}, sort="n", limit=3, offset=2, fields=["n", "none"])
    assert isinstance(found, QueryResult)
    assert [document.fields for document in found] == [{"n": 4}, {"n": 6}, {"n": 8}]
    assert (len(found), found.has_more, found.total, found[0].id) == (3, True, 200, "j004")
    last = jobs.find({"state": "waiting"}, sort="n", limit=10, offset=195)
    assert (len(last), last.has_more, last.total) == (5, False, 200)
    assert jobs.find(limit=0).total == 400
    assert jobs.find({"n": -1}).documents == []
    assert jobs.find(offset=500).total == 400


@pytest.mark.parametrize("path", ["-a.$", "a.$[]", "a.$.b"])
def test_unsupported_positional_projection_is_rejected(db, path):
    db.create_collection("c").put("x", {"a": [1, 2]})
    with pytest.raises(QueryError, match=f"fields: .*got {re.escape(repr(path))}"):
        db["c"].find({"a": 1}, fields=["b", path])


def test_projection_of_nested_objects_and_arrays(db):
    c = db.create_collection("c")
    c.put("a", {"o": {"x": 1, "y": 2}, "l": [{"x": 1, "y": 2}, 5], "z": 1})
    [document] = c.find(fields=["o.x", "l.y", "z.q"])
    assert document.fields == {"o": {"x": 1}, "l": [{"y": 2}]}
    assert (document.id, document.version) == ("a", 1)
    assert c.find(fields=["o", "o.x"])[0].fields == {"o": {"x": 1, "y": 2}}


@pytest.mark.needs("atomic")
def test_database_has_the_query_methods(db, jobs):
    query = Query("jobs", {"state": "waiting"}, sort="-n", limit=2, fields=["n"])
    assert (
        ns(db.query(query))
        == ns(db.find("jobs", {"state": "waiting"}, sort="-n", limit=2))
        == [398, 396]
    )
    assert db.find_one("jobs", {"n": 3}).id == "j003"
    assert db.find_one_and_update("jobs", {"n": 3}, {"$inc": {"n": 1000}})["n"] == 1003
    assert db.update_where("jobs", {"n": 1003}, {"n": 3}) == 1
    assert db.delete_where("jobs", {"n": 3}) == 1
    with pytest.raises(QueryError, match="Query"):
        db.query({"collection": "jobs"})


@pytest.mark.needs("atomic")
def test_async_query_methods(scratch):
    async def run():
        async with scratch.open_async() as adb:
            c = await adb.create_collection("jobs")
            await c.put("a", {"n": 1})
            assert ids(await adb.query(Query("jobs"))) == ["a"]
            assert (await c.find_one({"n": 1})).id == "a"
            assert (await c.find_one_and_update({"n": 1}, {"n": 2}))["n"] == 2
            assert await c.update_where({"n": 2}, {"n": 3}) == 1
            assert await c.delete_where({"n": 3}) == 1

    run_async(run())


# --- ids


def test_ids_in_a_filter(jobs):
    assert ids(jobs.find({"_id": "j007"})) == ["j007"]
    assert jobs.find_one({"_id": "j007", "state": "waiting"}) is None
    assert ids(jobs.find({"_id": {"$in": ["j009", "no", "", "x" * 2000, "j002"]}})) == [
        "j002",
        "j009",
    ]
    assert ids(jobs.find({"_id": {"$gt": "j100", "$lte": "j103"}}, sort="-_id")) == [
        "j103",
        "j102",
        "j101",
    ]
    assert ids(jobs.find({"state": "waiting"}, sort="_id", limit=2)) == ["j000", "j002"]
    assert ids(jobs.find({"$or": [{"_id": "j001"}, {"n": 5}]}, sort="_id")) == ["j001", "j005"]
    assert jobs.count({"_id": {"$ne": "j001"}}) == jobs.count({"$nor": [{"_id": "j001"}]}) == 399


@pytest.mark.needs("atomic")
def test_ids_in_writes(jobs):
    assert jobs.find_one_and_update({"_id": "j001"}, {"$inc": {"n": 1}})["n"] == 2
    assert jobs.find_one_and_update({"_id": "j001", "n": 1}, {"$inc": {"n": 1}}) is None
    made = jobs.find_one_and_update({"_id": "new", "n": 7}, {"$set": {"x": 1}}, upsert=True)
    assert (made.id, made.fields) == ("new", {"n": 7, "x": 1})
    assert jobs.update_where({"_id": {"$lt": "j003"}}, {"$set": {"x": 1}}) == 3
    assert jobs.count({"x": 1}) == 4
    assert jobs.delete_where({"_id": {"$in": ["j000", "j001", "j000"]}}) == 2
    assert "j000" not in jobs


def test_a_field_called_id_is_hidden_and_not_indexed(jobs):
    unchecked(jobs.put, "odd", {"_id": "j001"})
    assert ids(jobs.find({"_id": "j001"})) == ["j001"]
    with pytest.raises(velocity.SchemaError, match="_id"):
        jobs.create_index("_id")
    with pytest.raises(QueryError, match="_id"):
        jobs.create_index("n", where={"$or": [{"_id": "a"}]})


# --- invalid arguments


INVALID_FILTERS = pytest.mark.parametrize(
    ("query", "named"),
    [
        ({"$what": 1}, r"\$what"),
        ({"a": {"$what": 1}}, r"'\$what' on field 'a'"),
        ({"$or": [{"n": 1}, {"a": {"$size": -1}}]}, r"\$or\[1\]: \$size on field 'a'"),
        ({"a..b": 1}, "a..b"),
        ({"a": {"$regex": "("}}, r"\$regex"),
        ({"_id": {"$what": 1}}, r"'\$what' on field '_id'"),
        ({5: 1}, "field names must be strings, got int"),
        ([], "filter"),
        ("n", "filter"),
    ],
)


@pytest.mark.needs("atomic")
@INVALID_FILTERS
def test_invalid_filter_changes_nothing(jobs, query, named):
    jobs.create_index("n")
    for call in (
        jobs.find,
        jobs.find_one,
        jobs.count,
        jobs.delete_where,
        lambda spec: jobs.update_where(spec, {"x": 1}),
        lambda spec: jobs.find_one_and_update(spec, {"x": 1}),
        lambda spec: jobs.find_one_and_update(spec, {"x": 1}, upsert=True),
    ):
        with pytest.raises(QueryError, match=named):
            call(query)
    assert len(jobs) == 400
    assert jobs.count({"x": 1}) == 0


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ({"sort": "a..b"}, "sort.*a..b"),
        ({"sort": "-"}, "sort"),
        ({"sort": ["a", "-a"]}, "sort .*'a' more than once"),
        ({"sort": ["-_id", "_id"]}, "sort .*'_id' more than once"),
        ({"sort": 5}, "sort.*int"),
        ({"sort": [("a", 2)]}, "sort item 0"),
        ({"sort": [5]}, "sort item 0"),
        ({"sort": ["n"] + [f"f{i}" for i in range(40)]}, "sort"),
        ({"sort": "\ud800"}, "sort"),
        ({"limit": -1}, "limit must be .*got -1"),
        ({"limit": 1.5}, "limit.*float"),
        ({"limit": True}, "limit.*bool"),
        ({"offset": -1}, "offset must be .*got -1"),
        ({"offset": "1"}, "offset.*str"),
        ({"fields": "a"}, "fields.*str"),
        ({"fields": [5]}, "fields.*int"),
        ({"fields": ["a..b"]}, "fields.*a..b"),
    ],
)
def test_invalid_find_arguments_are_rejected(jobs, arguments, named):
    for _ in range(2):
        with pytest.raises(QueryError, match=named):
            jobs.find({"n": 3}, **arguments)
        jobs.find({"n": 3}, limit=1)


@pytest.mark.needs("atomic")
@pytest.mark.slow
def test_catastrophic_regex_is_aborted(scratch):
    jobs = scratch.open().create_collection("jobs")
    jobs.create_index("n")
    jobs.put("bad", {"n": -1, "text": "a" * 60 + "!"})
    query = {"text": {"$regex": "^(a|a)*$"}}
    for call in (
        lambda: jobs.find({"n": -1, **query}),
        lambda: jobs.find_one_and_update({"n": -1, **query}, {"x": 1}),
    ):
        with pytest.raises(QueryError, match="regex"):
            call()
    assert jobs["bad"].version == 1


@pytest.mark.needs("atomic")
def test_queries_raise_after_drop_or_close(db, jobs):
    jobs.create_index("n")
    for _ in range(2):
        jobs.find_one({"n": 3})
    db.drop_collection("jobs")
    for call in (jobs.find, jobs.find_one, jobs.count, jobs.delete_where):
        for query in ({"n": 3}, {"_id": "a"}, {}):
            with pytest.raises(NotFoundError):
                call(query)
    others = db.create_collection("others")
    others.create_index("n")
    others.put("a", {"n": 3})
    for _ in range(2):
        assert others.find_one({"n": 3})
    db.close()
    for call in (others.find, others.find_one, others.count, others.delete_where):
        for query in ({"n": 3}, {"_id": "a"}, {}):
            with pytest.raises(velocity.DatabaseClosedError):
                call(query)
    with pytest.raises(velocity.DatabaseClosedError):
        others.find_one_and_update({"n": 3}, {"n": 4})


def test_integers_beyond_64_bits_in_arguments(jobs):
    most = 10**30
    assert len(jobs.find({}, sort="_id", limit=most)) == 400
    assert ids(jobs.find({"_id": "j001"}, limit=most)) == ["j001"]
    assert ids(jobs.find({}, sort="_id", offset=most)) == []
    with pytest.raises(QueryError, match=r"must be between -2\*\*63 and 2\*\*63-1"):
        jobs.count({"state": {"$size": 10**400}})


@pytest.mark.needs("explain")
@INVALID_FILTERS
def test_explain_rejects_an_invalid_filter(jobs, query, named):
    jobs.create_index("n")
    with pytest.raises(QueryError, match=named):
        jobs.explain(query)


@pytest.mark.needs("explain")
def test_explain_on_the_database_and_after_a_drop(db, jobs):
    assert db.explain("jobs", {"n": 3})["plan"] == "scan"
    jobs.create_index("n")
    db.drop_collection("jobs")
    for query in ({"n": 3}, {"_id": "a"}, {}):
        with pytest.raises(NotFoundError):
            jobs.explain(query)
