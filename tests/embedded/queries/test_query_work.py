"""The work of queries: Python calls, documents examined, bytes held, and ending beside inserts."""

import re
import sys
import tracemalloc
from itertools import count, islice

import pytest

import velocity
from velocity.py.embedded.planner.plan import PLANS_MAX, Planner

COUNT = 3000
PATTERN = re.compile("^t7x")


def id_of(n):
    return f"j{n:05}"


def fields_of(n):
    fields = {"n": n, "few": n % 3, "pair": n // 2, "text": f"t{n}x", "tags": [n, -n], "other": n}
    return fields | ({"ticket": n} if n % 10 == 0 else {})


@pytest.fixture(scope="module")
def shop():
    with velocity.open() as db:
        jobs = db.create_collection("jobs")
        jobs.put_many((id_of(n), fields_of(n)) for n in range(COUNT))
        for field in "n", "few", "pair", "text", "tags":
            jobs.create_index(field)
        jobs.create_index("ticket", where={"ticket": {"$exists": 1}})
        yield db


@pytest.fixture
def jobs(shop):
    return shop["jobs"]


def keyset(path, value, n):
    return {"$or": [{path: {"$gt": value}}, {path: value, "_id": {"$gt": id_of(n)}}]}


FILTERS = {
    "id and a condition": lambda n: {"_id": id_of(n), "few": n % 3},
    "ids": lambda n: {"_id": {"$in": [id_of(each) for each in range(n)]}},
    "id range": lambda n: {"_id": {"$gt": id_of(n), "$lt": id_of(n + 5)}},
    "id in $or": lambda n: {"$or": [{"_id": id_of(n)}, {"n": n + 1}]},
    "$in": lambda n: {"n": {"$in": list(range(n))}},
    "$and": lambda n: {"$and": [{"n": {"$gt": n}}, {"n": {"$lt": n + 5}}]},
    "prefix": lambda n: {"text": {"$regex": f"^t{n}x"}},
    "compiled prefix": lambda n: {"text": PATTERN},
    "list": lambda n: {"tags": {"$in": [n, -n]}},
    "$expr": lambda n: {"n": n, "$expr": {"$eq": ["$n", "$other"]}},
    "partial": lambda n: {"ticket": {"$exists": 1}},
    "scan": lambda n: {"other": n},
    "none": lambda n: {},
}
CALLS = {
    "find": lambda c, filter: c.find(filter, limit=10),
    "find sorted": lambda c, filter: c.find(filter, sort=[("pair", -1), ("_id", 1)], limit=10),
    "find_one": lambda c, filter: c.find_one(filter),
    "count": lambda c, filter: c.count(filter),
}


def python_calls(call, *args):
    """Return the names of the Python functions that `call` calls."""
    names = []
    sys.setprofile(lambda frame, event, _: event == "call" and names.append(frame.f_code.co_name))
    try:
        call(*args)
    finally:
        sys.setprofile(None)
    return names[1:]


@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize("shape", FILTERS)
def test_a_repeated_query_calls_no_python(jobs, shape, call):
    jobs.drop_index(jobs.create_index("none", where={"none": 1}))  # discards the plans
    make, run = FILTERS[shape], CALLS[call]
    if make(3):
        assert python_calls(run, jobs, make(3))
    for n in 3, 4:
        run(jobs, make(n))
    assert python_calls(run, jobs, make(5)) == []


@pytest.mark.parametrize("path", ["pair", "few"])
@pytest.mark.parametrize("sign", ["", "-"])
def test_a_page_with_ties_examines_few_documents(jobs, path, sign):
    plan = jobs.explain(sort=[sign + path, "_id"], limit=10)
    assert plan["order"] == "index" and plan["documents_examined"] <= 60


def test_skipped_entries_are_not_read(jobs):
    for sort in "n", "-_id", ["pair", "_id"]:
        assert jobs.explain(sort=sort, limit=10, offset=2000)["documents_examined"] <= 14


@pytest.mark.parametrize("path", ["pair", "few"])
def test_keyset_pages_return_everything_in_order(jobs, path):
    found, filter = [], {}
    while page := jobs.find(filter, sort=[path, "_id"], limit=70).documents:
        found += [each["n"] for each in page]
        filter = keyset(path, page[-1][path], page[-1]["n"])
    assert found == sorted(range(COUNT), key=lambda n: fields_of(n)[path])


@pytest.fixture
def items():
    with velocity.open() as db:
        items = db.create_collection("items")
        items.put_many((id_of(n), {"n": n, "tie": n % 2, "other": 1}) for n in range(1500))
        yield items


def test_a_cursor_loses_no_tie_when_its_index_is_dropped(items):
    items.create_index("tie")
    cursor = items.cursor(sort=["tie", "_id"], batch_size=10)
    items.drop_index("tie_1")
    assert [each["n"] for each in cursor] == [*range(0, 1500, 2), *range(1, 1500, 2)]


@pytest.mark.parametrize(
    ("filter", "sort"),
    [({"n": {"$gte": 0}, "other": 1}, "n"), ({"_id": {"$gt": ""}}, "_id"), ({"other": 1}, None)],
    ids=["index", "ids", "scan"],
)
def test_a_cursor_ends_although_inserts_outrun_it(items, filter, sort):
    items.create_index("n")
    numbers, found = count(1500), []
    for document in islice(items.cursor(filter, sort=sort, batch_size=50), 20_000):
        found.append(document["n"])
        items.put_many((id_of(n), {"n": n, "other": 1}) for n in islice(numbers, 2))
    assert len(found) == len(set(found)) < 20_000
    assert set(found) >= set(range(1500))


def test_a_query_whose_indexes_keep_changing_uses_none(items, monkeypatch):
    plan, kinds = Planner.plan, []

    def plan_and_drop(*args):
        made = plan(*args)
        kinds.append(made.kind)
        items.drop_index("n_1")
        items.create_index("n")
        return made

    items.create_index("n")
    monkeypatch.setattr(Planner, "plan", plan_and_drop)
    for read in items.find, items.cursor:
        assert [each["n"] for each in read({"n": 7})] == [7]
        assert kinds == ["index"] * PLANS_MAX + ["scan"]
        kinds.clear()


@pytest.mark.parametrize(
    ("size", "documents"), [(100_000, 300), pytest.param(10_000_000, 16, marks=pytest.mark.slow)]
)
def test_a_cursor_holds_few_large_documents(size, documents):
    with velocity.open() as db:
        c = db.create_collection("c")
        c.create_index("n")
        c.put_many((id_of(n), {"n": n, "m": -n, "data": bytes(size)}) for n in range(documents))
        for sort in "n", "_id", ["n", "_id"], "m", None:
            c.find_one(sort=sort)  # imports the planner, and caches a plan
            tracemalloc.start()
            try:
                assert sum(1 for _ in c.cursor(sort=sort, limit=250)) == min(documents, 250)
                peak = tracemalloc.get_traced_memory()[1]
            finally:
                tracemalloc.stop()
            assert peak < 10_000_000 + 4 * size, sort


def test_prepared_statements_return_the_same_results(shop, jobs):
    filters = [*FILTERS.values(), lambda n: keyset("few", 1, n), lambda n: keyset("pair", n, n)]
    with velocity.serve(shop, "127.0.0.1:0") as server, velocity.connect(*server.addresses) as db:
        served = db["jobs"]
        for make in filters:
            for filter in make(3), make(4), make(4), make(4):
                assert served.count(filter) == jobs.count(filter), filter
                for sort in "-_id", ["few", "_id"], ["pair", "-_id"]:
                    for offset in 0, 2:
                        ours, its = (
                            c.find(filter, sort=sort, limit=5, offset=offset)
                            for c in (served, jobs)
                        )
                        assert [each.id for each in ours] == [each.id for each in its], filter


@pytest.mark.parametrize("limit", range(250, 260))
def test_a_tie_that_is_longer_than_a_page_of_about_one_slice(jobs, limit):
    found = jobs.find(sort=["few", "-other"], limit=limit)
    assert [each["n"] for each in found] == list(range(0, COUNT, 3))[::-1][:limit]
