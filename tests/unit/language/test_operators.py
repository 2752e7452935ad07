"""Update operators as pure functions: their results and their errors."""

import copy
from datetime import UTC, datetime

import pytest

from velocity import QueryError
from velocity.py.language.arguments import has_operators
from velocity.py.language.operators import Update

START = {"n": 1, "f": 0.5, "s": "x", "o": {"a": 1, "l": [1, {"b": 2}]}, "l": [1, 2], "z": None}

RESULTS = {
    "set past the end of a list": ({"$set": {"l.4": 9}}, {"l": [1, 2, None, None, 9]}),
    "set a name that is a number": ({"$set": {"o.0": 1}}, {"o": {**START["o"], "0": 1}}),
    "set keeps the place": ({"$set": {"n": "new"}}, {"n": "new"}),
    "unset in a list leaves null": ({"$unset": {"l.0": ""}}, {"l": [None, 2]}),
    "unset past a list's end": ({"$unset": {"l.7": "", "n.x": "", "z.x": ""}}, {}),
    "inc stays int": ({"$inc": {"n": 2}}, {"n": 3}),
    "inc in a list": ({"$inc": {"o.l.1.b": 1}}, {"o": {"a": 1, "l": [1, {"b": 3}]}}),
    "mul": ({"$mul": {"n": 3, "f": 2}}, {"n": 3, "f": 1.0}),
    "mul of nothing": ({"$mul": {"i": 3, "j": 1.5}}, {"i": 0, "j": 0.0}),
    "push": ({"$push": {"l": 3, "new.deep": 1}}, {"l": [1, 2, 3], "new": {"deep": [1]}}),
    "push each": ({"$push": {"l": {"$each": [3, [4]]}}}, {"l": [1, 2, 3, [4]]}),
    "push an object": ({"$push": {"l": {"a": 1}}}, {"l": [1, 2, {"a": 1}]}),
    "push at a position": (
        {"$push": {"l": {"$each": [8, 9], "$position": 1}}},
        {"l": [1, 8, 9, 2]},
    ),
    "push before the last": ({"$push": {"l": {"$each": [9], "$position": -1}}}, {"l": [1, 9, 2]}),
    "push far before": ({"$push": {"l": {"$each": [9], "$position": -9}}}, {"l": [9, 1, 2]}),
    "push and keep the first": ({"$push": {"l": {"$each": [3], "$slice": 2}}}, {"l": [1, 2]}),
    "push and keep the last": ({"$push": {"l": {"$each": [3], "$slice": -2}}}, {"l": [2, 3]}),
    "push and keep more": ({"$push": {"l": {"$each": [3], "$slice": -9}}}, {"l": [1, 2, 3]}),
    "push and keep none": ({"$push": {"l": {"$each": [], "$slice": 0}}}, {"l": []}),
    "push sorted": (
        {"$push": {"l": {"$each": [0, "a", None], "$sort": -1}}},
        {"l": ["a", 2, 1, 0, None]},
    ),
    "push at a position, sorted, cut": (
        {"$push": {"l": {"$each": [5, 0], "$position": 0, "$sort": 1, "$slice": 3}}},
        {"l": [0, 1, 2]},
    ),
    "push sorted by fields": (
        {
            "$push": {
                "new": {
                    "$each": [{"a": 1, "b": {"c": 1}}, {"a": 2}, {"a": 1, "b": {"c": 2}}, 7],
                    "$sort": {"a": 1, "b.c": -1},
                }
            }
        },
        {"new": [7, {"a": 1, "b": {"c": 2}}, {"a": 1, "b": {"c": 1}}, {"a": 2}]},
    ),
    "min of more": ({"$min": {"n": 5}}, {}),
    "min of less": ({"$min": {"n": 0.5, "f": 0}}, {"n": 0.5, "f": 0}),
    "min of nothing": ({"$min": {"new.x": 5}}, {"new": {"x": 5}}),
    "min across types": (
        {"$min": {"s": 5, "n": "a", "z": -1, "l": {"a": 1}}},
        {"s": 5, "l": {"a": 1}},
    ),
    "max of less": ({"$max": {"n": 1.0, "s": "w"}}, {}),
    "max of more": ({"$max": {"n": 2, "s": "y", "z": False}}, {"n": 2, "s": "y", "z": False}),
    "set on insert": ({"$setOnInsert": {"n": 5, "new": 5}}, {}),
    "add to a set": ({"$addToSet": {"l": 3}}, {"l": [1, 2, 3]}),
    "add what is there": ({"$addToSet": {"l": 2.0, "o.l": {"b": 2.0}}}, {}),
    "add each": ({"$addToSet": {"l": {"$each": [3, 1, 3, [1]]}}}, {"l": [1, 2, 3, [1]]}),
    "add to nothing": ({"$addToSet": {"new.x": {"$each": [1, 1]}}}, {"new": {"x": [1]}}),
    "pull a value": ({"$pull": {"l": 1.0}}, {"l": [2]}),
    "pull by a condition": ({"$pull": {"l": {"$gte": 2}}}, {"l": [1]}),
    "pull one of several": ({"$pull": {"l": {"$in": [1, 7]}}}, {"l": [2]}),
    "pull objects": ({"$pull": {"o.l": {"b": {"$gt": 1}}}}, {"o": {"a": 1, "l": [1]}}),
    "pull nothing": ({"$pull": {"l": 7, "nope": 1, "o.x.y": 1}}, {}),
    "pop the last": ({"$pop": {"l": 1}}, {"l": [1]}),
    "pop the first": ({"$pop": {"l": -1, "nope": 1}}, {"l": [2]}),
    "rename of nothing": ({"$rename": {"nope": "other", "o.x.y": "y"}}, {}),
    "all at once": ({"$set": {"a.b": 1}, "$inc": {"a.c": 1}}, {"a": {"b": 1, "c": 1}}),
}


@pytest.mark.parametrize("name", RESULTS)
def test_operator_results(name):
    operators, changes = RESULTS[name]
    before = copy.deepcopy(START)
    result = Update(operators).apply(START)
    assert result == {**START, **changes}
    assert list(result)[: len(START)] == list(START)
    assert START == before


def test_rename_moves_the_field_to_the_end_and_overwrites():
    result = Update({"$rename": {"n": "s", "o.a": "top"}}).apply(START)
    assert list(result) == ["f", "o", "l", "z", "s", "top"]
    assert (result["s"], result["top"], result["o"]) == (1, 1, {"l": [1, {"b": 2}]})


def test_mul_of_a_missing_field_has_the_type_of_the_factor():
    result = Update({"$mul": {"i": 3, "j": 1.5}}).apply({})
    assert [type(result[name]) for name in "ij"] == [int, float]


INVALID = {
    "unknown": ({"$cut": {"l": 1}}, r"unknown update operator '\$cut'.*\$set"),
    "plain field": (
        {"$set": {"a": 1}, "b": 2},
        "cannot mix operators and plain fields, got the field 'b'",
    ),
    "paths": ({"$set": [1]}, r"\$set requires a dict.*got list"),
    "path type": ({"$set": {5: 1}}, r"\$set: a path must be a string, got 5"),
    "empty path": ({"$set": {"": 1}}, "empty component"),
    "positional": ({"$set": {"l.$": 1}}, r"positional \$: the filter did not match a list element"),
    "positional first": ({"$set": {"$[].a": 1}}, r"invalid path component '\$\[\]'"),
    "into a scalar": (
        {"$set": {"n.x": 1}},
        r"\$set 'n.x': cannot access field 'x' in a value of type int",
    ),
    "into null": ({"$set": {"z.x": 1}}, "in a value of type None"),
    "into a list by name": ({"$set": {"l.x": 1}}, "in a list. Use a position"),
    "far past a list": (
        {"$set": {"l.9999999": 1}},
        "position 9999999 is more than .* past the end",
    ),
    "twice": ({"$set": {"n": 1}, "$inc": {"n": 1}}, "'n': the update also changes this path"),
    "inside": (
        {"$set": {"o": 1}, "$unset": {"o.l.1": 1}},
        "'o.l.1': the update also changes this path",
    ),
    "rename target": (
        {"$set": {"t": 1}, "$rename": {"n": "t"}},
        "'t': the update also changes this path",
    ),
    "rename to itself": ({"$rename": {"n": "n"}}, "also changes this path"),
    "rename to a number": ({"$rename": {"n": 5}}, "a path must be a string, got 5"),
    "rename in a list": ({"$rename": {"o.l.0": "x"}}, "through a list"),
    "inc by bool": ({"$inc": {"n": True}}, "expected a number, got bool"),
    "inc a string": ({"$inc": {"s": 1}}, r"\$inc 's': the stored value must be a number, got str"),
    "inc over": ({"$inc": {"n": 2**63 - 1}}, "out of range for a 64-bit integer"),
    "mul over": ({"$set": {"m": 1}, "$mul": {"n": 2**64}}, "out of range for a 64-bit integer"),
    "float over": ({"$mul": {"f": 10**400}}, "out of range for a float"),
    "push to a scalar": ({"$push": {"n": 1}}, "must be a list, got int"),
    "push modifier": ({"$push": {"l": {"$each": [1], "$up": 2}}}, r"'l': unknown modifier '\$up'"),
    "push without each": ({"$push": {"l": {"$slice": 2}}}, r"\$slice requires \$each"),
    "push slice": ({"$push": {"l": {"$each": [], "$slice": 1.5}}}, r"\$slice requires an integer"),
    "push position": (
        {"$push": {"l": {"$each": [], "$position": True}}},
        r"\$position requires an integer",
    ),
    "push sort": ({"$push": {"l": {"$each": [], "$sort": 2}}}, r"\$sort requires 1, -1 or"),
    "push sort by": (
        {"$push": {"l": {"$each": [], "$sort": {"a": "up"}}}},
        "direction of 'a' must be 1 or -1",
    ),
    "push sort path": (
        {"$push": {"l": {"$each": [], "$sort": {"a..b": 1}}}},
        "without empty components",
    ),
    "add to a scalar": ({"$addToSet": {"n": 1}}, r"\$addToSet 'n': .* must be a list, got int"),
    "add modifier": (
        {"$addToSet": {"l": {"$each": [1], "$slice": 2}}},
        r"unknown modifier '\$slice'",
    ),
    "pull from a scalar": ({"$pull": {"s": 1}}, "must be a list, got str"),
    "pull by nonsense": ({"$pull": {"l": {"$foo": 1}}}, r"\$pull 'l': .*\$foo"),
    "pop from a scalar": ({"$pop": {"z": 1}}, "must be a list, got None"),
    "pop two": ({"$pop": {"l": 2}}, r"\$pop 'l': expected 1 .* or -1"),
    "pop true": ({"$pop": {"l": True}}, "got True"),
    "current date": ({"$currentDate": {"n": False}}, r"\$currentDate 'n': expected True or"),
    "current thing": ({"$currentDate": {"n": {"$type": "int"}}}, "expected True or"),
    "min into a scalar": ({"$min": {"n.x": 1}}, "cannot access field 'x'"),
    "set and set on insert": (
        {"$set": {"n": 1}, "$setOnInsert": {"n": 1}},
        "also changes this path",
    ),
    "push each": ({"$push": {"l": {"$each": 1}}}, r"\$each requires a list"),
}


@pytest.mark.parametrize("name", INVALID)
def test_invalid_update_is_rejected(name):
    operators, text = INVALID[name]
    before = copy.deepcopy(START)
    with pytest.raises(QueryError, match=text):
        Update(operators).apply(START)
    assert START == before


def test_has_operators():
    assert has_operators({"$set": {}})
    assert has_operators({"a": 1, "$x": 1})
    assert not has_operators({"a": {"$x": 1}})
    assert not has_operators({})


def test_argument_is_copied():
    argument = {"list": [1]}
    result = Update({"$set": {"a": argument}, "$push": {"b": argument}}).apply({})
    argument["list"].append(2)
    assert result == {"a": {"list": [1]}, "b": [{"list": [1]}]}


def test_set_on_insert():
    update = Update({"$setOnInsert": {"a.b": 1}, "$set": {"c": 2}})
    assert update.apply({}, inserting=True) == {"a": {"b": 1}, "c": 2}
    assert update.apply({}) == {"c": 2}


def test_current_date_is_fixed_when_the_update_is_created():
    before = datetime.now(UTC)
    update = Update({"$currentDate": {"a": True, "b.c": {"$type": "date"}}})
    after = datetime.now(UTC)
    first, second = update.apply({"a": 1}), update.apply({})
    assert before <= first["a"] <= after
    assert first == second == {"a": first["a"], "b": {"c": first["a"]}}


def test_an_update_may_be_applied_again():
    update = Update({"$push": {"l": {"$each": [{"x": 1}], "$sort": {"x": 1}}}})
    first = update.apply({})
    first["l"][0]["x"] = 2
    assert update.apply({}) == {"l": [{"x": 1}]}
