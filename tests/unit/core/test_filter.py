"""Each filter operator, with the examples of MongoDB's documentation, and its invalid arguments."""

import re
import threading

import pytest

import velocity
from support.waiting import join
from velocity import QueryError
from velocity._core import filter_arguments
from velocity._core.filter import Filter

INVENTORY = [
    {
        "item": "journal",
        "qty": 25,
        "size": {"h": 14, "w": 21, "uom": "cm"},
        "status": "A",
        "tags": ["blank", "red"],
        "dim_cm": [14, 21],
    },
    {
        "item": "notebook",
        "qty": 50,
        "size": {"h": 8.5, "w": 11, "uom": "in"},
        "status": "A",
        "tags": ["red", "blank"],
        "dim_cm": [14, 21],
    },
    {
        "item": "paper",
        "qty": 100,
        "size": {"h": 8.5, "w": 11, "uom": "in"},
        "status": "D",
        "tags": ["red", "blank", "plain"],
        "dim_cm": [14, 21],
    },
    {
        "item": "planner",
        "qty": 75,
        "size": {"h": 22.85, "w": 30, "uom": "cm"},
        "status": "D",
        "tags": ["blank", "red"],
        "dim_cm": [22.85, 30],
    },
    {
        "item": "postcard",
        "qty": 45,
        "size": {"h": 10, "w": 15.25, "uom": "cm"},
        "status": "A",
        "tags": ["blue"],
        "dim_cm": [10, 15.25],
        "instock": [{"warehouse": "B", "qty": 15}, {"warehouse": "C", "qty": 35}],
    },
    {"item": None},
    {},
]

EXAMPLES = [
    ({}, "journal notebook paper planner postcard None missing"),
    ({"status": "D"}, "paper planner"),
    ({"status": {"$in": ["A", "D"]}}, "journal notebook paper planner postcard"),
    ({"status": "A", "qty": {"$lt": 30}}, "journal"),
    ({"$or": [{"status": "A"}, {"qty": {"$lt": 30}}]}, "journal notebook postcard"),
    (
        {"status": "A", "$or": [{"qty": {"$lt": 30}}, {"item": {"$regex": "^p"}}]},
        "journal postcard",
    ),
    ({"size": {"h": 14, "w": 21, "uom": "cm"}}, "journal"),
    ({"size": {"w": 21, "h": 14, "uom": "cm"}}, "journal"),  # any order, unlike MongoDB
    ({"size.uom": "in"}, "notebook paper"),
    ({"size.h": {"$lt": 15}, "size.uom": "in", "status": "D"}, "paper"),
    ({"tags": ["red", "blank"]}, "notebook"),
    ({"tags": {"$all": ["red", "blank"]}}, "journal notebook paper planner"),
    ({"tags": "red"}, "journal notebook paper planner"),
    ({"dim_cm": {"$gt": 25}}, "planner"),
    ({"dim_cm": {"$gt": 15, "$lt": 20}}, "journal notebook paper postcard"),
    ({"dim_cm": {"$elemMatch": {"$gt": 22, "$lt": 30}}}, "planner"),
    ({"dim_cm.1": {"$gt": 25}}, "planner"),
    ({"tags": {"$size": 3}}, "paper"),
    ({"instock": {"warehouse": "B", "qty": 15}}, "postcard"),
    ({"instock": {"$elemMatch": {"qty": 15, "warehouse": "B"}}}, "postcard"),
    ({"instock": {"$elemMatch": {"qty": 15, "warehouse": "C"}}}, ""),
    ({"instock.qty": 15, "instock.warehouse": "C"}, "postcard"),
    ({"instock.0.qty": {"$lte": 20}}, "postcard"),
    ({"instock.1.qty": {"$lte": 20}}, ""),
    ({"item": None}, "None missing"),
    ({"item": {"$type": 10}}, "None"),
    ({"item": {"$exists": False}}, "missing"),
    ({"item": {"$ne": None}}, "journal notebook paper planner postcard"),
    ({"qty": {"$nin": [25, 50, 75]}}, "paper postcard None missing"),
    ({"qty": {"$mod": [50, 0]}}, "notebook paper"),
    ({"qty": {"$not": {"$gt": 45}}}, "journal postcard None missing"),
    ({"item": {"$not": re.compile("^p")}}, "journal notebook None missing"),
    ({"item": {"$in": [re.compile("^no"), "paper"]}}, "notebook paper"),
    ({"item": re.compile("CARD$", re.I)}, "postcard"),
    ({"item": {"$regex": "CARD$", "$options": "i"}}, "postcard"),
    ({"$nor": [{"status": "A"}, {"qty": 100}]}, "planner None missing"),
    ({"qty": {"$type": "number"}, "size.h": {"$type": ["double"]}}, "notebook paper planner"),
    ({"tags": {"$type": "array"}, "dim_cm": {"$type": "float"}}, "planner postcard"),
    ({"tags": {"$all": []}}, ""),
    ({"tags": {"$in": []}}, ""),
]


@pytest.mark.parametrize(("spec", "items"), EXAMPLES, ids=str)
def test_examples_of_the_documentation(spec, items):
    compiled = Filter(spec)
    found = [str(d.get("item", "missing")) for d in INVENTORY if compiled.matches(d)]
    assert " ".join(found) == items


INVALID = [
    (5, "filter must be a dict or another Mapping, got int"),
    ({1: 2}, "field names must be strings, got int"),
    ({"$foo": 1}, r"unknown top-level query operator '\$foo'"),
    ({"age": {"$foo": 1}}, r"unknown query operator '\$foo' on field 'age'"),
    (
        {"age": {"$gt": 1, "b": 2}},
        r"age: cannot mix operators and field names in one dict \(\$gt, b\)",
    ),
    ({"a..b": 1}, r"a\.\.b: a field path must be"),
    ({"": 1}, "'': a field path must be"),
    ({"\ud800": 1}, "lone surrogate"),
    ({"age": {"$gte": 2**63}}, r"\$gte on field 'age': integers must be"),
    ({"age": range(3)}, "age: unsupported type range"),
    ({"age": {"$in": 3}}, r"\$in on field 'age' requires a list, got int"),
    (
        {"age": {"$in": [1, range(3)]}},
        r"\$in on field 'age' has an invalid item at index 1: unsupported type",
    ),
    ({"age": {"$in": [{"$gt": 1}]}}, r"\$in on field 'age' accepts only values and \$regex .*\$gt"),
    ({"name": {"$regex": "("}}, r"\$regex on field 'name': invalid pattern '\('"),
    ({"name": {"$regex": "a", "$options": "q"}}, r"unknown flag 'q' in \$options"),
    ({"name": {"$options": "i"}}, r"\$options on field 'name' requires \$regex"),
    ({"name": {"$regex": 5}}, r"\$regex on field 'name': the pattern must be a string"),
    ({"a": {"$size": -1}}, r"\$size on field 'a': .* non-negative integer, got -1"),
    ({"a": {"$size": 1.5}}, r"\$size on field 'a': .* got 1.5"),
    ({"a": {"$mod": [0, 1]}}, r"\$mod on field 'a': the divisor must not be 0"),
    ({"a": {"$mod": [4]}}, r"\$mod on field 'a' requires a list of two numbers"),
    ({"a": {"$mod": [float("nan"), 0]}}, r"\$mod on field 'a': the divisor must be between"),
    ({"a": {"$type": "text"}}, r"\$type on field 'a': unknown type 'text' \(expected one of null"),
    ({"a": {"$type": []}}, r"\$type on field 'a' .* empty list"),
    ({"a": {"$exists": "yes"}}, r"\$exists on field 'a' requires a boolean, got str"),
    ({"a": {"$not": 5}}, r"\$not on field 'a' requires a dict of operators or a pattern, got 5"),
    ({"a": {"$all": 1}}, r"\$all on field 'a' requires a list"),
    ({"a": {"$elemMatch": 1}}, r"\$elemMatch on field 'a' requires a dict"),
    ({"$or": []}, r"\$or requires a non-empty list of filters"),
    (
        {"$or": [{"a": 1}, {"b": {"$size": "x"}}]},
        r"\$or\[1\]: \$size on field 'b': the size must be",
    ),
    ({"a": {"$in": list(range(3)), "$nin": ["x" * 2**23, "y" * 2**23]}}, "bytes of values"),
    ({"$or": [{"a": n} for n in range(10001)]}, "at most 10000 conditions"),
]


@pytest.mark.parametrize(("spec", "message"), INVALID, ids=lambda v: str(v)[:60])
def test_invalid_filter_reports_its_location(spec, message):
    with pytest.raises(QueryError, match=message):
        Filter(spec)


@pytest.mark.parametrize("wrap", [lambda f: {"$and": [f]}, lambda f: {"a": {"$elemMatch": f}}])
def test_depth_is_bounded(wrap):
    spec = {"a": 1}
    for _ in range(100):
        spec = wrap(spec)
    Filter(spec)
    with pytest.raises(QueryError, match="nested at most 100 levels deep"):
        Filter(wrap(spec))


def test_a_catastrophic_pattern_is_bounded():
    slow = Filter({"name": {"$regex": r"^(?:(?:x|x|x)*)*\1?(?=.*y)(x|xx)+(x|xx)+(x|xx)+$"}})
    assert not slow.matches({"name": 5})
    with pytest.raises(QueryError, match=r"\$regex on field 'name': .* timed out after 1 s"):
        slow.matches({"name": "x" * 4000 + "z"})


def test_filter_on_a_bare_value():
    assert Filter.of_value({"$gt": 3}).matches_value(5)
    assert not Filter.of_value({"$gt": 3}).matches_value([5])
    assert Filter.of_value({"a": {"$gt": 3}, "b": 1}).matches_value({"a": 4, "b": 1.0})
    assert not Filter.of_value({"a": 1}).matches_value([{"a": 1}])
    assert Filter.of_value([1, 2]).matches_value([1, 2])
    assert Filter.of_value(re.compile("x")).matches_value("axb")
    with pytest.raises(QueryError, match="unsupported type object"):
        Filter.of_value(object())


def test_filter_belongs_to_one_collection():
    with velocity.open() as db:
        a, b = db.create_collection("a"), db.create_collection("b")
        with pytest.raises(ValueError, match="another collection"):
            b._count_filter(a._filter({"n": 1}))


def test_regex_scans_apply_count_limit_and_offset():
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put_many((f"d{n:05}", {"n": n, "text": f"number {n}"}) for n in range(9000))
        spec = {"text": {"$regex": r"[0-9]+7$"}, "n": {"$lt": 5000}}
        expected = {f"d{n:05}" for n in range(10, 5000) if n % 10 == 7}
        assert c.count(spec) == len(expected)
        assert {d.id for d in c._scan_filter(spec)} == expected
        assert len(c._scan_filter(spec, 20, 10)) == 20
        assert len(c._scan_filter(spec, 20, len(expected) - 5)) == 5
        assert c._scan_filter(spec, 0) == []


def test_scans_with_concurrent_writes():
    """A document that matches throughout is found, one that never matches is not."""
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put_many((f"d{n}", {"n": n, "keep": n % 2 == 0}) for n in range(5000))
        stop = threading.Event()

        def write():
            n = 0
            while not stop.is_set():
                n += 1
                c.update(f"d{n % 5000}", {f"extra {n % 300}": n})
                c.put(f"new {n}", {"n": n})

        writer = threading.Thread(target=write)
        writer.start()
        try:
            for _ in range(20):
                found = c._scan_filter({"keep": True, "missing.too": None})
                assert {d.id for d in found} == {f"d{n}" for n in range(0, 5000, 2)}
        finally:
            stop.set()
            join(writer)


@pytest.mark.parametrize(
    "pattern", ["a{200000}", "(a{1000}){1000}", "((a|b){99,}){99999}", "[x]{9999999999}"]
)
def test_patterns_too_large_to_compile_are_rejected(pattern):
    with pytest.raises(QueryError, match="is too large.*repetitions are expanded"):
        Filter({"f": {"$regex": pattern}})


def test_patterns_with_repetition_counts(pattern=r"^\d{4}-\d{2}\{(a{2,5}b){300}[{}]{3}$"):
    text = "2024-11{" + "aaab" * 300 + "{}{"
    assert Filter({"f": {"$regex": pattern}}).matches({"f": text})


@pytest.mark.slow
def test_infinitely_recursive_pattern_is_rejected(monkeypatch):
    monkeypatch.setattr(
        filter_arguments, "TEXT_SECONDS_MAX", 600
    )  # so the stack limit is hit first
    with pytest.raises(QueryError, match="recurses infinitely"):
        Filter({"f": {"$regex": "(?R)"}}).matches({"f": "text"})
