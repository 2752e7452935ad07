"""Pagination: without concurrent writes, no document is skipped or repeated."""

import pytest


@pytest.mark.parametrize("index", [None, "s", ["s", "n"], ["-n"]])
@pytest.mark.parametrize("sort", [None, "s", "-s", ["s", "-t"]])
@pytest.mark.parametrize("filter", [{}, {"s": "a"}, {"n": {"$lt": 700}}])
def test_pages_return_each_match_exactly_once(users, index, sort, filter):
    users.put_many((f"u{n}", {"s": "ab"[n % 2], "t": n % 7, "n": n}) for n in range(800))
    if index:
        users.create_index(index)
    pages = [
        [each.id for each in users.find(filter, sort=sort, limit=50, offset=offset)]
        for offset in range(0, 800, 50)
    ]
    found = sum(pages, [])
    assert len(set(found)) == len(found) == users.count(filter)


def test_total_ignores_later_mutation_of_the_filter(users):
    users.put_many((f"u{n}", {"t": n % 2, "n": n}) for n in range(20))
    filter = {"t": 0, "n": {"$in": [0, 2, 3]}}
    found = users.find(filter, limit=1)
    filter["t"] = 1
    filter["n"]["$in"].append(4)
    assert found.has_more and found.total == 2


@pytest.mark.needs("cached_plans")
def test_pages_are_consistent_with_a_plan_cached_for_other_values(users):
    """All pages use the cached plan, although another index suits these values better."""
    users.put_many((f"u{n}", {"a": n * 7 % 100, "b": min(n % 90, 25)}) for n in range(1500))
    users.create_index("a")
    users.create_index("b")
    for before, asked in [((90, 25), (5, 3)), ((5, 3), (80, 25))]:
        users.find({"a": {"$gte": before[0]}, "b": before[1]}, limit=3)
        filter = {"a": {"$gte": asked[0]}, "b": asked[1]}
        found, page = [], None
        while page is None or page.has_more:
            page = users.find(filter, limit=3, offset=len(found))
            found += [each.id for each in page]
        assert len(set(found)) == len(found) == users.count(filter) == page.total
