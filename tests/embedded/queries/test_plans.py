"""The query planner: plans as explain() reports them, and the plan cache."""

from collections import Counter
from itertools import permutations

import pytest

import velocity
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.embedded.planner.plan import Planner


@pytest.fixture
def jobs(db):
    jobs = db.create_collection("jobs")
    jobs.put_many(
        (f"j{i:03}", {"state": ["waiting", "running"][i % 2], "priority": i % 7, "n": i})
        for i in range(400)
    )
    return jobs


def ids(found):
    return [document.id for document in found]


def ns(found):
    return [document["n"] for document in found]


def test_query_without_an_index_scans(jobs, mode):
    plan = jobs.explain({"n": 3})
    assert (plan["plan"], plan["index"], plan["returned"]) == ("scan", [], 1)
    assert plan["documents_examined"] == 400
    in_rounds = mode == "persistent"  # a scan of the log examines more than it needs
    examined = jobs.explain({"n": {"$gte": 0}}, limit=15)["documents_examined"]
    assert 15 <= examined <= (100 if in_rounds else 15)
    rare = jobs.explain({"n": {"$lt": 40}}, limit=1)["documents_examined"]
    assert 1 <= rare <= (400 if in_rounds else 361)  # as many as come before the first of the 40
    assert jobs.explain(sort="n", limit=10)["documents_examined"] == 400


def test_a_page_without_a_filter_reads_only_its_documents(jobs):
    plan = jobs.explain(limit=10, offset=5)
    assert (plan["plan"], plan["documents_examined"]) == ("id", 10)


@pytest.mark.parametrize("nested", [False, True])
def test_the_tighter_of_two_bounds_limits_the_range(jobs, nested):
    def where(bounds):
        return {"$and": [{"n": dict([each])} for each in bounds]} if nested else {"n": dict(bounds)}

    jobs.create_index("n")
    for bounds in permutations({"$gte": 0, "$gt": 200, "$lt": 204, "$lte": 399}.items()):
        assert jobs.explain(where(bounds), sort="n")["keys_examined"] == 3
        for values, expected in [
            ({"$gte": 7, "$gt": 0, "$lt": 399, "$lte": 8}, [7, 8]),  # with the cached plan
            ({"$gte": 7, "$gt": 7, "$lt": 9, "$lte": 9}, [8]),
            ({"$gte": 7, "$gt": "", "$lt": 9, "$lte": 9}, []),
        ]:
            other = where([(name, values[name]) for name, _ in bounds])
            assert ns(jobs.find(other, sort="n")) == expected
            assert jobs.explain(other, sort="n")["returned"] == len(expected)


def test_equality_range_and_order_by_one_compound_index(jobs):
    name = jobs.create_index(["state", "-priority", "n"])
    for query, sort, order, covered in [
        ({"state": "waiting"}, "-priority", "index", True),
        ({"state": "waiting"}, ["-priority", "n"], "index", True),
        ({"state": "waiting"}, ["priority", "-n"], "index", True),
        ({"state": "waiting", "priority": 6}, "n", "index", True),
        ({"state": "waiting", "priority": 6}, ["state", "-n"], "index", True),
        ({"state": "waiting", "priority": {"$gte": 2, "$lt": 5}}, "-priority", "index", True),
        ({"state": {"$in": ["running", "waiting"]}, "priority": 6}, "state", "index", True),
        ({"state": "waiting", "other": None}, "-priority", "index", False),
    ]:
        plan = jobs.explain(query, sort=sort, limit=10)
        assert (plan["plan"], plan["index"]) == ("index", [name]), query
        assert (plan["order"], plan["covered"]) == (order, covered), query
        assert plan["returned"] == 10
        if covered and not isinstance(sort, str):
            assert plan["keys_examined"] == plan["documents_examined"] == 10
        else:  # up to the end of the last tie
            assert 10 <= plan["keys_examined"] <= 60
    plan = jobs.explain({"state": "waiting", "priority": 6}, sort=["priority", "-n"])
    assert plan["reverse"]
    assert jobs.explain({"state": "waiting"}, sort="n", limit=3)["order"] == "sort"
    assert ns(jobs.find({"state": "waiting"}, sort=["-priority", "n"], limit=2)) == [6, 20]


def test_cheapest_index_is_chosen(jobs):
    jobs.create_index("state")
    name = jobs.create_index("n")
    plan = jobs.explain({"state": "waiting", "n": {"$in": [1, 2, 3]}})
    assert (plan["index"], plan["keys_examined"], plan["returned"]) == ([name], 3, 1)
    assert {tuple(each["index"]) for each in plan["candidates"]} >= {(), ("state_1",), ("n_1",)}
    assert min(plan["candidates"], key=lambda each: each["cost"])["index"] == [name]
    jobs.put_many((f"m{i}", {"state": "waiting"}) for i in range(2000))
    assert jobs.explain({"state": "waiting"})["plan"] == "scan"  # cheaper, as most match


def test_or_uses_a_union_of_indexes(jobs):
    jobs.create_index("n")
    jobs.create_index(["priority", "n"])
    query = {"$or": [{"n": {"$lt": 4}}, {"priority": 3, "n": {"$gt": 390}}, {"n": 3}]}
    plan = jobs.explain(query, sort="-n")
    assert plan["plan"] == "union"
    assert plan["keys_examined"] < 10
    assert ns(jobs.find(query, sort="-n")) == [395, 3, 2, 1, 0]
    assert jobs.count(query) == 5
    assert jobs.explain({"$or": [{"n": 3}, {"state": "waiting"}]})["plan"] == "scan"


def test_regex_prefix_uses_an_index_range(jobs):
    jobs.create_index("name")
    jobs.put_many((f"k{i}", {"name": f"{i:03}x"}) for i in range(300))
    plan = jobs.explain({"name": {"$regex": "^02"}})
    assert (plan["plan"], plan["returned"], plan["keys_examined"]) == ("index", 10, 10)


def test_partial_index_is_used_only_if_it_has_all_matches(jobs):
    where = {"state": "waiting"}
    jobs.create_index("-priority", where=where, name="w")
    assert jobs.explain(where, sort="-priority", limit=5)["index"] == ["w"]
    assert jobs.explain(where, sort="-priority", limit=5)["covered"]
    assert jobs.explain({"state": "running"}, sort="-priority", limit=5)["plan"] == "scan"
    for _ in range(3):
        assert len(jobs.find(where, sort="-priority", limit=300).documents) == 200
        found = jobs.find({"state": "running"}, sort="-priority", limit=300)
        assert {document["state"] for document in found} == {"running"}
        assert len(found) == 200


def test_covered_count_does_not_scan_even_if_all_match(jobs, monkeypatch):
    jobs.create_index("kind")
    jobs.update_where({}, {"kind": 1})
    monkeypatch.setattr(EmbeddedCollection, "_count_filter", None)
    monkeypatch.setattr(EmbeddedCollection, "_count_plan", None)
    assert jobs.count({"kind": 1}) == len(jobs) == 400


@pytest.fixture
def plans(monkeypatch):
    """A list that grows with each query that is planned."""
    planned, plan = [], Planner.plan

    def counted(self, filter, *rest):
        planned.append(filter)
        return plan(self, filter, *rest)

    monkeypatch.setattr(Planner, "plan", counted)
    return planned


@pytest.mark.needs("atomic", "single_node")
def test_plan_is_cached_despite_residual_filter_and_other_indexes(jobs, plans):
    jobs.create_index(["state", "priority"])
    jobs.create_index("n")
    jobs.create_index("priority")
    for low in (10, 20, 30):
        for state in ("waiting", "running"):
            wanted = [
                d["n"]
                for d in jobs.scan()
                if d["state"] == state and d["n"] >= low and d["priority"] > 2
            ]
            spec = {"state": state, "priority": {"$gt": 2}, "n": {"$gte": low}}
            found = jobs.find(spec, sort="priority", limit=5).documents
            assert len({each.id for each in found} & {f"j{n:03}" for n in wanted}) == 5
            first = jobs.find_one(spec, sort="priority")
            claimed = jobs.find_one_and_update(spec, {"seen": low}, sort="priority")
            assert {each["priority"] for each in (*found, first, claimed)} == {3}
            assert {first["n"], claimed["n"]} <= set(wanted)
    assert len(plans) == 2  # a claim has its own


@pytest.mark.needs("internals")
def test_plan_is_cached_for_each_query_shape(jobs, plans):
    """There are more shapes than hash values, and each lookup uses new str objects.

    The cache keeps eight plans per hash value. Where more shapes collide, each is evicted before
    its next use.
    """
    jobs.create_index("n")
    names = [f"x{i}" for i in range(1100)]
    jobs.put("all", {"n": 7, **dict.fromkeys(names, 7)})
    for again in range(2):
        for name in names:
            assert ids(jobs.find({"n": 7, name[:1] + name[1:]: 7}, limit=5)) == ["all"]
        if not again:
            assert len(plans) == len(names)
    alike = Counter(jobs._shape({"n": 7, name: 7}, None).hash for name in names)
    assert len(plans) == len(names) + sum(count for count in alike.values() if count > 8)


def test_oversized_query_shape_is_not_cached(jobs, plans):
    jobs.create_index("n")
    for count, kept in ((20, True), (64, False)):
        many = {"n": 7, **{f"x{i}": None for i in range(count)}}
        assert [ids(jobs.find(many, limit=2)) for _ in range(2)] == [["j007"], ["j007"]]
        assert len(plans) == (1 if kept else 2)
        plans.clear()


def test_one_plan_serves_long_lists_of_any_length(jobs, plans):
    jobs.put_many((f"m{i}", {"n": -i - 1}) for i in range(20_000))
    jobs.create_index("n")
    for count in 65, 257, 1001, 1500:
        wide = {"n": {"$in": list(range(398, 398 + count))}}
        assert ids(jobs.find(wide)) == ["j398", "j399"]
    assert len(plans) == 1
    assert jobs.explain(wide)["documents_examined"] == 2


def test_partial_index_plan_is_reused_for_values_in_its_range(plans):
    with velocity.open() as db:
        c = db.create_collection("c")
        c.create_index("label", where={"label": {"$gt": ""}})
        labels = ["", "a", "b", "b", 3, *["z"] * 500]
        c.insert_many((f"{n}", {"label": value}) for n, value in enumerate(labels))
        for label, count in (("a", 1), ("b", 2), ("c", 0)):
            assert len(c.find({"label": label})) == count
        assert len(plans) == 1
        for label in ("", 3, 4, True):  # not in the index
            assert len(c.find({"label": label})) == (0 if label in (4, True) else 1)
        assert len(plans) == 2  # with so few documents, one scan plan suits every value


def test_cached_plan_is_replaced_when_it_examines_too_much(plans):
    with velocity.open() as db:
        c = db.create_collection("c")
        c.create_index("a")
        c.create_index("b")
        c.put_many((f"{n}", {"a": 0, "b": n}) for n in range(20_000))
        c.put_many((f"{n}", {"a": n, "b": 0}) for n in range(20_000, 40_000))
        # With the other index, each of these would examine up to 20,000 documents.
        asked = [(0, 15_000), (0, 16_000), (35_000, 0), (36_000, 0), (0, 17_000)]
        found = [c.find({"a": a, "b": b}).documents for a, b in asked]
        assert [[each.id for each in ids] for ids in found] == [[f"{a or b}"] for a, b in asked]
        assert plans == [{"a": a, "b": b} for a, b in (asked[0], asked[2], asked[4])]


def test_cold_documents_are_all_found_in_small_slices(tmp_path):
    with velocity.open(tmp_path / "d", storage_mode="persistent", cache_size=1) as db:
        c = db.create_collection("c")
        c.create_index("k")
        c.put_many((f"{i}", {"k": i % 100, "pad": "p" * 4000}) for i in range(1500))
        for k in [*range(100), *range(100)]:
            assert len(c.find({"k": k}, limit=200).documents) == 15


def test_ids_in_a_filter_are_looked_up(jobs):
    plan = jobs.explain({"_id": {"$in": ["j001", "j002"]}, "n": 1})
    assert (plan["plan"], plan["documents_examined"], plan["returned"]) == ("id", 2, 1)
    plan = jobs.explain({"_id": {"$gte": "j100"}}, sort="_id", limit=10)
    assert (plan["plan"], plan["order"], plan["documents_examined"]) == ("id", "index", 10)


def test_small_collection_also_uses_an_index(users):
    """An index plan can be cached, and planning takes longer than reading all documents."""
    users.create_index("s")
    users.put_many((f"u{n}", {"s": "abc"[n % 3]}) for n in range(9))
    plan = users.explain({"s": "a"})
    assert (plan["plan"], plan["documents_examined"]) == ("index", 3)
