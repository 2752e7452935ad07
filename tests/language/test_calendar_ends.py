"""Only a result has to be within the years 1 to 9999, and no value on the way to it."""

from datetime import UTC, datetime, timedelta, timezone

import pytest

import velocity

FIRST, LAST = datetime(1, 1, 1, tzinfo=UTC), datetime(9999, 12, 31, tzinfo=UTC)
DAY = timedelta(days=1)


def run(pipeline, *times):
    with velocity.open() as db:
        events = db.create_collection("events")
        events.put_many((str(n), {"at": at}) for n, at in enumerate(times))
        return events.aggregate(pipeline)


def evaluate(expression):
    return run([{"$set": {"result": expression}}], FIRST)[0]["result"]


def add(start, amount, unit):
    return {"$dateAdd": {"startDate": start, "unit": unit, "amount": amount}}


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        (add(LAST, 0, "month"), LAST),
        (add(LAST.replace(year=9998), 1, "year"), LAST),
        (add(LAST.replace(month=9, day=30), 1, "quarter"), LAST - DAY),
        (add(FIRST.replace(month=2), -1, "month"), FIRST),
        (add(LAST.astimezone(timezone(timedelta(hours=14))), 12, "hour"), LAST + DAY / 2),
        ({"$dateFromParts": {"year": 9999, "month": 13, "day": 0}}, LAST),
        ({"$dateFromParts": {"year": 9999, "month": 12, "day": 32, "hour": -24}}, LAST),
        ({"$dateFromParts": {"year": 1, "month": 0, "day": 32}}, FIRST),
        ({"$dateFromParts": {"isoWeekYear": 9999, "isoWeek": 53, "isoDayOfWeek": -2}}, LAST),
    ],
)
def test_a_result_at_an_end(expression, expected):
    assert evaluate(expression) == expected


@pytest.mark.parametrize(
    "expression",
    [
        *(add(LAST, 24, unit) for unit in ("year", "month", "week", "day", "hour")),
        *(add(FIRST, -1, unit) for unit in ("year", "month", "week", "day", "hour")),
        add(FIRST, 2**62, "month"),
        {"$dateFromParts": {"year": 9999, "month": 13}},
        {"$dateFromParts": {"year": 1, "day": 0}},
    ],
)
def test_a_result_beyond_an_end_raises(expression):
    with pytest.raises(velocity.QueryError, match="outside the years 1 to 9999"):
        evaluate(expression)


def test_densify_reaches_the_last_day():
    stage = {"$densify": {"field": "at", "range": {"step": 1, "unit": "day", "bounds": "full"}}}
    days = [LAST - 2 * DAY, LAST - DAY, LAST]
    assert [row["at"] for row in run([stage], days[0], LAST)] == days


def test_a_window_may_extend_beyond_the_ends():
    def count(low, high):
        return {"$count": {}, "window": {"range": [low, high], "unit": "month"}}

    output = {"around": count(-1, 1), "before": count(-2, -1), "after": count(1, 2)}
    stage = {"$setWindowFields": {"sortBy": {"at": 1}, "output": output}}
    rows = run([stage], FIRST, LAST - DAY, LAST)
    assert [[row[name] for name in output] for row in rows] == [[1, 0, 0], [2, 0, 0], [2, 0, 0]]
