"""A write by filter counts the exact bytes of its documents against `query_memory`."""

import pytest

import velocity
from support.waiting import DEADLINE
from velocity import MemoryLimitError

pytestmark = pytest.mark.unsampled

BUDGET, COUNT, TEXT = 200_000, 50, "x" * 4000
ALL = {"n": {"$gte": 0}}
# Each changes only the documents that have tags, or makes only those much larger.
UNEVEN = {
    "edit program": {"$addToSet": {"seen": TEXT}},
    "resolved": {"$set": {"tags.$[]": TEXT}},
    "pipeline": [{"$set": {"tags": {"$map": {"input": "$tags", "in": TEXT}}}}],
    "python": [{"$replaceWith": {"n": "$n", "tags": {"$map": {"input": "$tags", "in": TEXT}}}}],
}


@pytest.fixture(params=["memory-only", "persistent"])
def items(request, tmp_path):
    """A collection as a client sees it, and as the server does."""
    path = None if request.param == "memory-only" else tmp_path
    with (
        velocity.open(path, storage_mode=request.param, query_memory=BUDGET) as db,
        velocity.serve(db, "127.0.0.1:0") as server,
        velocity.connect(*server.addresses, timeout=DEADLINE) as client,
    ):
        own = db.create_collection("items")
        yield client["items"], own


def assert_rejected(items, filter, update):
    remote, own = items
    before = own.change_count
    for _ in range(2):  # the second call has a cached plan
        with pytest.raises(MemoryLimitError, match=r"^the write.*query_memory.*batch_size"):
            remote.update_where(filter, update)
    assert own.change_count == before


@pytest.mark.parametrize("case", ["resolved", "pipeline", "python"])
def test_the_growth_of_one_document_counts_wherever_it_is(items, case):
    remote, own = items
    for large in (0, COUNT // 2, COUNT - 1):
        own.put_many((str(n), {"n": n, "tags": [0] * 30 * (n == large)}) for n in range(COUNT))
        assert_rejected(items, ALL, UNEVEN[case])
    assert remote.update_where(ALL, UNEVEN[case], batch_size=1) == COUNT


@pytest.mark.parametrize("case", UNEVEN)
def test_the_growth_of_one_document_is_not_assumed_of_the_others(items, case):
    remote, own = items
    seen = [TEXT] if case == "edit program" else []
    for large in (0, 5, 9):
        own.put_many(
            (str(n), {"n": n, "tags": [0] * 15 * (n == large), "seen": seen * (n != large)})
            for n in range(10)
        )
        assert remote.update_where(ALL, UNEVEN[case]) == 10


def test_a_few_matches_of_an_index_count_too(items):
    remote, own = items
    own.create_index("group")
    own.put_many((str(n), {"group": n % 100}) for n in range(100 * COUNT))
    assert remote.update_where({"group": 1}, {"text": "short"}) == COUNT
    assert_rejected(items, {"group": 2}, {"text": TEXT})


def test_documents_that_shrink_count_with_their_old_size(items):
    remote, own = items
    own.put_many((str(n), {"n": n, "text": TEXT}) for n in range(COUNT))
    assert_rejected(items, ALL, {"$unset": {"text": ""}})
    assert remote.update_where({"n": {"$lt": 40}}, {"$unset": {"text": ""}}) == 40
    assert remote.delete_where(ALL) == COUNT


@pytest.mark.parametrize("case", UNEVEN)
def test_a_single_match_is_exempt(items, case):
    remote, own = items
    own.put("only", {"n": 0, "tags": [0], "text": "x" * BUDGET})
    assert remote.update_where(ALL, UNEVEN[case]) == 1
