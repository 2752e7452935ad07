"""A $sort that is followed by $skip and $limit keeps only the documents up to the end of the page."""

import pytest

import velocity
from support.waiting import DEADLINE

COUNT = 500
SORTED = [{"$set": {"rank": {"$mod": ["$n", 7]}}}, {"$sort": {"rank": -1}}]


@pytest.fixture(scope="module")
def collections():
    """The same collection in its own process, and through a server with a small budget."""
    with velocity.open(query_memory=100_000) as db:
        items = db.create_collection("items")
        items.put_many((f"i{n:03}", {"n": n, "text": "x" * 1000}) for n in range(COUNT))
        [address] = velocity.serve(db, "127.0.0.1:0").addresses
        with velocity.connect(address, timeout=DEADLINE) as client:
            yield items, client["items"]


def test_an_early_page_fits_a_budget_that_the_whole_sort_exceeds(collections):
    own, served = collections
    page = served.aggregate([*SORTED, {"$skip": 10}, {"$limit": 5}])
    assert page == own.aggregate(SORTED)[10:15]
    with pytest.raises(velocity.MemoryLimitError):
        served.aggregate([*SORTED, {"$skip": COUNT - 1}, {"$limit": 1}])


@pytest.mark.parametrize("skip", [0, 70, COUNT - 1, 2**63 - 1])
@pytest.mark.parametrize("limit", [1, 80, 2**63 - 1])
def test_a_page_is_a_slice_of_the_whole_sort(collections, skip, limit):
    own, _ = collections
    page = own.aggregate([*SORTED, {"$skip": skip}, {"$limit": limit}])
    assert page == own.aggregate(SORTED)[skip:][:limit]
