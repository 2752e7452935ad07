"""Cursors return the results of find and aggregate in batches, and no document twice."""

import pickle
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice

import pytest

from velocity import DatabaseClosedError, NotFoundError, QueryError, UnavailableError

COUNT = 700  # more than a query reads at a time


@pytest.fixture
def jobs(db):
    jobs = db.create_collection("jobs")
    jobs.put_many(
        (f"j{n:03}", {"n": n, "rank": n * 37 % COUNT, "odd": n % 2, "o": {"p": n, "q": 0}})
        for n in range(COUNT)
    )
    jobs.create_index("n")
    return jobs


def test_results_equal_those_of_find(jobs):
    for filter, sort, limit, offset, fields in [
        (None, None, None, 0, None),
        ({"odd": 1}, None, None, 0, ["o.p"]),
        ({"n": {"$gte": 650}}, None, None, 0, {"m": {"$add": ["$n", 1]}}),
        ({"n": {"$gte": 100}}, "-n", None, 7, ["-o"]),
        ({"odd": 0}, "rank", 300, 20, ["n"]),
        ({"_id": {"$gt": "j100"}, "odd": 1}, "-rank", None, 0, None),
        ({"_id": {"$ne": "j001"}, "odd": 1}, "-_id", None, 0, []),
        ({}, "n", 5, 3, None),
        ({}, "n", 0, 0, None),
        ({"n": -1}, None, None, 0, None),
    ]:
        expected = [
            (d.id, d.version, d.fields)
            for d in jobs.find(filter, sort=sort, limit=limit, offset=offset, fields=fields)
        ]
        cursor = jobs.cursor(
            filter, sort=sort, limit=limit, offset=offset, fields=fields, batch_size=50
        )
        found = [(d.id, d.version, d.fields) for d in cursor]
        assert (found if sort else sorted(found)) == (expected if sort else sorted(expected))
        assert cursor.closed and list(cursor) == []


def test_results_equal_those_of_aggregate(jobs):
    for pipeline in [
        [{"$match": {"odd": 1}}, {"$sort": {"rank": 1}}, {"$project": {"p": "$o.p"}}],
        [{"$group": {"_id": "$odd", "n": {"$sum": 1}}}, {"$sort": {"_id": 1}}],
        [{"$sort": {"n": 1}}, {"$limit": 70}, {"$project": {"_id": 0, "missing": 1}}],
        [{"$match": {"n": -1}}],
    ]:
        assert list(jobs.aggregate_cursor(pipeline, batch_size=64)) == jobs.aggregate(pipeline)


@pytest.mark.needs("synchronous_api")
def test_fetchmany_and_close(db, jobs):
    with jobs.cursor(sort="n", batch_size=4) as cursor:
        assert [each["n"] for each in cursor.fetchmany(6)] == list(range(6))
        assert next(cursor)["n"] == 6
        assert not cursor.closed
        with pytest.raises(TypeError, match="cannot be pickled"):
            pickle.dumps(cursor)
    assert cursor.closed
    cursor.close()
    with pytest.raises(QueryError, match="the cursor is closed"):
        next(cursor)
    assert len(jobs.cursor({"n": {"$lt": 3}}).fetchmany(10)) == 3


def test_invalid_arguments_are_rejected_by_the_call(jobs):
    for arguments, message in [
        ({"filter": {"n": {"$gtt": 1}}}, "gtt"),
        ({"sort": 1}, "sort must be"),
        ({"limit": -1}, "limit must be"),
        ({"fields": "n"}, "fields must be"),
        ({"batch_size": 0}, "batch_size must be a positive integer, got 0"),
        ({"timeout": -1}, "timeout must be"),
    ]:
        with pytest.raises(QueryError, match=message):
            jobs.cursor(**arguments)
    with pytest.raises(QueryError, match="a pipeline must be a list"):
        jobs.aggregate_cursor(None)
    with pytest.raises(QueryError, match=r"cannot have \$out or \$merge"):
        jobs.aggregate_cursor([{"$out": "copy"}])


def test_an_error_is_not_followed_by_a_silent_end(jobs):
    jobs.update("j600", {"odd": "text"})
    cursor = jobs.cursor(sort="n", fields={"x": {"$add": ["$odd", 1]}}, batch_size=10)
    with pytest.raises(QueryError, match=r"\$add"):
        list(cursor)
    with pytest.raises(QueryError, match="has failed"):
        next(cursor)


@pytest.mark.parametrize("sort", [None, "n", "rank"])
def test_documents_that_move_ahead_are_not_returned_again(jobs, sort):
    seen = []
    with jobs.cursor({"n": {"$gte": 0}}, sort=sort, batch_size=100) as cursor:
        while len(seen) <= COUNT and (batch := cursor.fetchmany(100)):
            seen += [each.id for each in batch]
            jobs.delete_many([each.id for each in batch[::2]])
            jobs.put_many((d.id, {"n": d["n"] + COUNT, "rank": d["rank"] + COUNT}) for d in batch)
    assert sorted(seen) == sorted(jobs)


@pytest.mark.parametrize("sort", [None, "n", "rank"])
def test_every_document_matches_the_filter(jobs, sort):
    with jobs.cursor({"n": {"$gte": 0}, "odd": 1}, sort=sort, batch_size=10) as cursor:
        jobs.update_where({"rank": {"$gte": 300}}, {"odd": 2})
        found = list(cursor)
    assert {each["odd"] for each in found} == {1}
    assert {each.id for each in found} >= {each.id for each in jobs.find({"odd": 1})}


def test_a_dropped_collection_does_not_end_a_cursor_early(db, jobs):
    cursor = jobs.cursor(batch_size=10)
    db.drop_collection("jobs")
    with suppress(NotFoundError, UnavailableError):
        assert len(list(cursor)) == COUNT  # MongoDB may have read all of them


def test_a_closed_database_is_an_error(db, jobs):
    cursor = jobs.cursor(batch_size=10)
    db.close()
    with pytest.raises(DatabaseClosedError):
        list(cursor)


@dataclass
class Job:
    n: int
    odd: int | None = None
    odd: int = 0


def test_typed(db, jobs):
    with db.collection("jobs", Job).cursor(
        {"odd": 1}, sort="-n", fields=["n"], batch_size=1
    ) as cursor:
        assert list(islice(cursor, 2)) == [Job(699), Job(697)]
