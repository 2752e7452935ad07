"""Sorts that MongoDB rejects, or whose keys the client must read again."""

from datetime import datetime, timedelta, timezone

import pytest

import velocity

pytestmark = pytest.mark.filterwarnings("ignore::velocity.UsageWarning")

AMBIGUOUS = {"n": 1, "a": [{"0": 1}], "b": [1, 2]}


def assert_order(collection, sort, ids, **filter) -> None:
    for rest in ([], [{"$set": {"m": 1}}], [{"$limit": 2}, {"$set": {"m": 1}}]):
        pipeline = [{"$match": filter}, {"$sort": dict(sort)}, *rest]
        assert [each["_id"] for each in collection.aggregate(pipeline)] == ids
    for limit in (None, 1):
        assert [each.id for each in collection.find(filter, sort=sort, limit=limit)] == ids[:limit]
    with collection.cursor(filter, sort=sort) as cursor:
        assert [each.id for each in cursor] == ids
    assert collection.find_one_and_update(filter, {"$set": {"m": 1}}, sort=sort).id == ids[0]
    assert collection.find_one_and_delete(filter, sort=sort).id == ids[0]


@pytest.mark.parametrize("rest", [[("a.0", 1)], [("a", 1), ("b", 1)]], ids=str)
def test_keys_after_the_id_need_not_be_sortable(db, rest):
    things = db.create_collection("things")
    things.put_many({"x": AMBIGUOUS, "y": {}})
    assert_order(things, [("_id", -1), *rest], ["y", "x"])


def test_the_tie_breakers_of_an_index_that_gave_way_need_not_be_sortable(db):
    things = db.create_collection("things")
    things.create_index(["n", "a.0"])
    things.put("y", {"n": 0})
    with pytest.warns(velocity.PerformanceWarning):
        things.put("x", AMBIGUOUS)
    assert_order(things, [("n", 1)], ["y", "x"])


def test_a_sort_by_position_in_a_field_that_mixes_utc_offsets(db):
    utc, east = (datetime(2026, 1, 1, tzinfo=timezone(timedelta(hours=n))) for n in (0, 2))
    trips = db.create_collection("trips")
    trips.put("x", {"plan": {"stops": [utc], "booked": east}})
    trips.put("y", {"plan": {"stops": [east], "booked": utc}})
    assert_order(trips, [("plan.stops.0", 1)], ["y", "x"])


def test_a_sort_by_parallel_lists_with_competing_indexes(db):
    things = db.create_collection("things")
    things.create_index("k")
    things.create_index("j")
    things.put("x", {"k": 1, "j": 1, "p": {"a": [1, 2], "b": [3, 4]}})
    things.put("y", {"k": 1, "j": 1, "p": {"a": 0, "b": 0}})
    assert_order(things, [("p.a", 1), ("p.b", 1)], ["y", "x"], k=1, j=1)


def test_a_rejected_sort_is_still_sent_with_another_filter(db):
    things, sort = db.create_collection("things"), [("a", 1), ("b", 1)]
    things.put_many({"x": AMBIGUOUS, "y": {"n": 0}})
    assert things.explain({}, sort=sort)["engine"]["sort"]
    assert not things.explain({"n": 0}, sort=sort)["engine"]["sort"]
