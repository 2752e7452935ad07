"""A limit does not make a query read more documents, whichever values the cached plans were made for."""

from functools import partial
from random import Random

import pytest

import velocity
from velocity.py.embedded.planner.plan import Planner

COUNT = 20_000
RARE = 40  # orders of each small customer


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    """A third of the orders are of "big". Those of "gone" are the oldest 1,000."""
    times = Random(1).sample(range(COUNT), COUNT)
    small = (f"c{n // RARE}" for n in range(COUNT))
    customers = [
        "gone" if at < 1000 else "big" if n % 3 == 0 else next(small) for n, at in enumerate(times)
    ]
    with velocity.open(tmp_path_factory.mktemp("shop"), storage_mode="hybrid") as db:
        orders = db.create_collection("orders")
        for field in "state", "at", "customer":
            orders.create_index(field)
        orders.put_many(
            (f"o{n}", {"customer": customers[n], "at": times[n], "state": "open"})
            for n in range(COUNT)
        )
        yield db


@pytest.fixture
def orders(shop):
    """The collection without cached plans."""
    shop["orders"].drop_index(shop["orders"].create_index("none", where={"none": 1}))
    return shop["orders"]


def examined(db, call, *args, **kwargs):
    """How many documents a call reads, and its result."""
    before = db.stats()
    result = call(*args, **kwargs)
    after = db.stats()
    return after.cache_hits + after.cache_misses - before.cache_hits - before.cache_misses, result


NEWEST = {
    "find": lambda c, filter: c.find(filter, sort="-at", limit=10)[0],
    "find_one": lambda c, filter: c.find_one(filter, sort="-at"),
    "claim": lambda c, filter: c.find_one_and_update(filter, {"seen": True}, sort="-at"),
    "pipeline": lambda c, filter: c.aggregate(
        [{"$match": filter}, {"$sort": {"at": -1}}, {"$limit": 10}]
    )[0],
}


@pytest.mark.parametrize("more", [{}, {"state": "open"}], ids=["one condition", "two"])
@pytest.mark.parametrize("call", NEWEST)
def test_alternating_frequent_and_rare_values(shop, orders, call, more):
    for turn in range(4):
        for customer, most in ("big", 250), (f"c{turn}", 2 * RARE):
            filter = {"customer": customer, **more}
            count, first = examined(shop, NEWEST[call], orders, filter)
            assert 0 < count <= most, (turn, customer)
            assert first["at"] == max(each["at"] for each in orders.find(filter))


def test_both_plans_stay_cached(orders, monkeypatch):
    for customer in "big", "c0":
        orders.find({"customer": customer}, sort="-at", limit=10)
    monkeypatch.delattr(Planner, "plan")  # planning would fail
    for customer in "big", "c1", "big", "c2":
        assert len(orders.find({"customer": customer}, sort="-at", limit=10)) == 10


@pytest.mark.parametrize(
    "filter",
    [{"customer": {"$in": ["c1", "c2"]}}, {"$or": [{"customer": "c1"}, {"customer": "c2"}]}],
)
def test_several_rare_values(orders, filter):
    assert orders.explain(filter, sort="-at", limit=10)["documents_examined"] == 2 * RARE


def test_without_a_sort_the_selective_index_is_read(orders):
    assert orders.explain({"state": "open", "customer": "c1"}, limit=5)["documents_examined"] == 5


def test_a_walk_is_abandoned_when_the_matches_are_at_its_end(shop, orders):
    explained = orders.explain({"customer": "gone"}, sort="-at", limit=10)
    assert explained["index"] == ["customer_1"]
    assert 2000 < explained["documents_examined"] < 3500
    for offset in 0, 10, 990:
        count, page = examined(
            shop, orders.find, {"customer": "gone"}, sort="-at", limit=10, offset=offset
        )
        assert [each["at"] for each in page] == list(range(999 - offset, 989 - offset, -1))
        assert count <= 1000
    assert examined(shop, orders.find, {"customer": "big"}, sort="-at", limit=10)[0] <= 250


def test_the_walk_is_tried_again_after_it_was_abandoned(shop, orders):
    gone = {"customer": "gone"}
    orders.find_one(gone, sort="-at")
    orders.put("back", {**gone, "at": COUNT})
    try:
        counts = [examined(shop, orders.find_one, gone, sort="-at")[0] for _ in range(70)]
    finally:
        orders.delete("back")
    assert counts[-1] <= 2


def test_claims_of_a_long_queue_walk_the_sort_index(shop, orders):
    for _ in range(20):
        count, job = examined(
            shop, orders.find_one_and_update, {"state": "open"}, {"state": "done"}, sort="at"
        )
        assert count <= job["at"] + 5
    assert orders.update_where({"state": "done"}, {"state": "open"}) == 20


def test_a_pipeline_leaves_no_plan_for_queries_without_its_sort(shop, orders):
    orders.aggregate([{"$match": {"customer": "c1"}}, {"$sort": {"at": -1}}, {"$limit": 10}])
    assert examined(shop, orders.find_one, {"customer": "c2"})[0] == 1


TIE = 6000


@pytest.mark.parametrize(
    ("index", "filter"),
    [
        ("rank", {}),
        ("rank", {"rank": 1}),
        (["state", "-rank"], {"state": {"$in": ["a", "b"]}}),
        (["tags", "rank"], {"tags": "x"}),
    ],
)
def test_a_page_or_a_claim_does_not_read_a_large_tie(index, filter):
    with velocity.open() as db:
        jobs, ids = db.create_collection("jobs"), [f"{n:05}" for n in range(TIE)]
        documents = ({"rank": 1, "state": "ab"[n % 2], "tags": ["x", "y"]} for n in range(TIE))
        jobs.put_many(zip(ids, documents))
        jobs.create_index(index)
        for sort in "rank", "-rank":
            for read in jobs.find, jobs.find, jobs.cursor:
                count, page = examined(db, lambda: list(read(filter, sort=sort, limit=5, offset=5)))  # noqa: B023
                assert [each.id for each in page] == ids[5:10] and count < 100
        jobs.update_where({"_id": {"$lt": ids[TIE // 2]}}, {"rank": 0, "state": "done"})
        for ttl in None, None, 60:
            claim = partial(jobs.find_one_and_update, sort="-rank", ttl=ttl)
            count, job = examined(db, claim, filter, {"rank": 0})
            assert job.id >= ids[TIE // 2] and count < 10


def test_cached_columns_select_the_first_ids_of_a_tie():
    with velocity.open() as db:
        jobs, ids = db.create_collection("jobs"), [f"{n:05}" for n in range(20_000)]
        jobs.put_many((id, {"rank": n % 50, "few": n % 2}) for n, id in enumerate(ids))
        for _ in range(4):  # a repeated query builds the columns
            assert [each.id for each in jobs.find(sort="-rank", limit=9)] == ids[49::50][:9]
            assert [each.id for each in jobs.find(sort="few", limit=9)] == ids[::2][:9]
