"""Queries that combine a range of ids, or a sort by id, with conditions on fields."""

import pytest

from support.waiting import eventually
from velocity._core.usage import unchecked

COUNT = 1200
FIELDS = {
    f"{'aé😀'[n % 3]}{n:04}": {"rare": n % 97, "half": n % 2, "tie": n % 5, "_id": "hidden"}
    for n in range(COUNT)
}
IDS = sorted(FIELDS)


@pytest.fixture
def items(db):
    items = db.create_collection("items")
    unchecked(items.put_many, FIELDS.items())
    items.create_index("rare")
    return items


def ids(found):
    return [document.id for document in found]


@pytest.mark.parametrize("sort", ["_id", "-_id"])
def test_a_long_range_continues_with_an_index(items, sort):
    plan = items.explain({"_id": {"$gt": IDS[0]}, "rare": 7}, sort=sort, limit=10)
    assert plan["returned"] == 10
    assert plan["documents_examined"] < COUNT / 8


def test_a_short_range_and_a_frequent_value_are_only_scanned(items):
    """The planner only estimates a range while a background thread holds the commit lock."""
    items.create_index("half")
    short, frequent = {"_id": {"$lt": IDS[10]}, "rare": 7}, {"_id": {"$lt": IDS[300]}, "half": 1}
    eventually(lambda: items.explain(short)["documents_examined"] == 10)
    eventually(lambda: items.explain(frequent)["documents_examined"] == 300)


@pytest.mark.slow
def test_results_do_not_depend_on_where_the_scan_ends(items):
    """The scan ends on a match, and next to one, for some of the values."""
    low, high, skipped = IDS[5], IDS[-5], IDS[600]
    for value in range(97):
        filter = {"_id": {"$gt": low, "$lte": high, "$ne": skipped}, "rare": value}
        expected = [id for id in IDS[6:-4] if FIELDS[id]["rare"] == value and id != skipped]
        assert items.count(filter) == len(expected)
        assert ids(items.cursor(filter, sort="_id", batch_size=3)) == expected
        assert ids(items.find(filter, sort="-_id", limit=9, offset=1)) == expected[::-1][1:10]
        by_tie = sorted(expected, key=lambda id: FIELDS[id]["tie"])
        assert ids(items.find(filter, sort=["tie", "_id"], limit=4)) == by_tie[:4]


def test_an_expression_is_not_evaluated_outside_the_range(items):
    items.put("0", {"rare": 7, "tie": -1})
    filter = {"_id": {"$gt": "0"}, "rare": 7, "$expr": {"$divide": [1, {"$add": ["$tie", 1]}]}}
    assert items.count(filter) == sum(each["rare"] == 7 for each in FIELDS.values())


def test_a_cursor_continues_if_the_index_is_dropped(items):
    expected = [id for id in IDS if FIELDS[id]["rare"] == 0]
    with items.cursor({"_id": {"$gte": ""}, "rare": 0}, sort="_id", batch_size=1) as cursor:
        first = cursor.fetchmany(3)
        items.drop_index("rare_1")
        assert ids([*first, *cursor]) == expected


@pytest.mark.parametrize("sort", ["_id", "-_id"])
def test_a_frequent_value_is_found_among_the_first_ids(items, sort):
    expected = sorted((id for id in IDS if FIELDS[id]["half"]), reverse=sort == "-_id")
    assert items.explain({"half": 1}, sort=sort, limit=10)["documents_examined"] < 50
    for page in range(5):  # later pages use the cached plan
        found = items.find({"half": 1}, sort=sort, limit=10, offset=10 * page)
        assert ids(found) == expected[10 * page : 10 * page + 10]
        assert items.find_one({"half": 1}, sort=sort).id == expected[0]


@pytest.mark.parametrize("read", ["find", "cursor"])
def test_a_walk_over_the_ids_is_abandoned_for_a_scan(items, read):
    late = [f"😀z{n}" for n in range(5)]
    items.put_many((id, {"late": 1}) for id in ["0", *late, *(f"😀zz{n}" for n in range(9))])
    items.put_many((f"b{n}", {}) for n in range(3000))
    for _ in range(2):
        assert ids(getattr(items, read)({"late": 1}, sort="_id", limit=6)) == ["0", *late]
    assert items.explain({"late": 1}, sort="_id", limit=6)["plan"] == "scan"
