"""`update_where` and `delete_where` with `batch_size`."""

from dataclasses import dataclass

import pytest

import velocity

COUNT = 30
RAISE = {"$inc": {"n": 1000}}


@pytest.fixture
def items(db):
    items = db.create_collection("items")
    items.create_index("n")
    items.create_index("tags")
    items.put_many((f"i{n:02}", {"n": n, "tags": [n, n + 1]}) for n in range(COUNT))
    return items


def numbers(items):
    return [each["n"] for each in items.scan()]


@pytest.mark.parametrize(
    "filter",
    [
        {"n": {"$gte": 5}},
        {"tags": {"$gte": 6}},
        {"_id": {"$gte": "i05"}, "$and": [{"n": {"$gte": 0}}]},
        {"_id": {"$in": [f"i{n:02}" for n in range(2, 40)], "$ne": "i02"}, "tags": {"$ne": 4}},
        {"$expr": {"$gte": ["$n", 5]}},
    ],
    ids=["moves ahead in the index", "has several entries", "by id", "listed ids", "unindexed"],
)
def test_each_match_is_updated_once(items, filter):
    assert items.update_where(filter, RAISE, batch_size=7) == COUNT - 5
    assert numbers(items) == [n + 1000 * (n >= 5) for n in range(COUNT)]


def test_delete(db, items):
    assert db.delete_where("items", {"n": {"$mod": [3, 0]}}, batch_size=4) == COUNT // 3
    assert numbers(items) == [n for n in range(COUNT) if n % 3]
    assert items.delete_where({}, batch_size=None, limit=1) == 1
    assert items.delete_where({}, batch_size=8, timeout=600) == 19 and len(items) == 0
    assert items.delete_where({}, batch_size=2**63) == 0


@pytest.mark.parametrize("limit", [0, 3, 11, 100])
def test_limit_counts_all_batches(items, limit):
    count = items.update_where({"tags": {"$gte": 0}}, RAISE, limit=limit, batch_size=4)
    assert count == min(limit, COUNT) == sum(n // 1000 for n in numbers(items))
    assert max(numbers(items)) < 2000


@pytest.mark.slow
@pytest.mark.needs("space")
def test_the_ids_of_a_batch_may_exceed_the_size_of_a_filter(db):
    items = db.create_collection("items")
    for first in range(6):
        items.put_many((f"{first}{n:01000}", {}) for n in range(3000))
    assert items.delete_where({}, batch_size=20_000) == 18_000


def test_positional_operators_and_upsert(items):
    assert items.update_where({"tags": 3}, {"$set": {"tags.$": -1}}, batch_size=1) == 2
    assert [items[id]["tags"] for id in ("i02", "i03")] == [[2, -1], [-1, 4]]
    options = {"array_filters": [{"t": -1}], "batch_size": 1, "upsert": True}
    assert items.update_where({"tags": -1}, {"$set": {"tags.$[t]": 3}}, **options) == 2
    assert items.update_where({"n": -5}, RAISE, batch_size=2, upsert=True) == 1
    assert items.count({"tags": 3}) == 2 and items.count({"n": 995}) == 1


def test_error_leaves_the_earlier_batches(items):
    items.update("i12", {"n": "text"})
    with pytest.raises(velocity.QueryError, match="Earlier batches have written 10 of the doc"):
        items.update_where({}, RAISE, batch_size=5)
    assert [n != "text" and n >= 1000 for n in numbers(items)] == [n < 10 for n in range(COUNT)]


def test_invalid_arguments_change_nothing(items):
    for size in (0, -1, True, 1.5, "2"):
        with pytest.raises(velocity.QueryError, match="batch_size must be a positive integer"):
            items.delete_where({}, batch_size=size)
    with pytest.raises(velocity.QueryError, match=r"\$nope"):
        items.update_where({"n": -1}, {"$nope": {}}, batch_size=2)
    with pytest.raises(velocity.QueryError, match=r"\$nope"):
        items.delete_where({"n": {"$nope": 1}}, batch_size=2)
    assert numbers(items) == [*range(COUNT)]


@dataclass
class Item:
    n: int
    tags: list[int]


def test_typed_collection(db, items):
    typed = db.collection("items", type=Item)
    assert typed.update_where({"n": {"$lt": 9}}, RAISE, batch_size=2) == 9
    assert typed.delete_where({"n": {"$gte": 1000}}, batch_size=2) == 9
    assert numbers(items) == [*range(9, COUNT)]
