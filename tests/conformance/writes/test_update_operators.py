"""Update operators on stored documents."""

import re
from functools import partial
from itertools import product

import pytest

from support.same import same
from support.store import contents
from velocity import BatchOperation, NotFoundError, QueryError, SchemaError, VelocityError

START = {"n": 1, "f": 1.5, "text": "x", "deep": {"x": 1, "list": [1, {"y": 2}]}, "none": None}

CASES = {
    "set": ({"$set": {"n": 5, "new": [1]}}, START | {"n": 5, "new": [1]}),
    "set deep": ({"$set": {"deep.x": 9}}, START | {"deep": {"x": 9, "list": [1, {"y": 2}]}}),
    "set makes the way": ({"$set": {"a.b.c": 1}}, START | {"a": {"b": {"c": 1}}}),
    "set in a list": (
        {"$set": {"deep.list.1.y": 5}},
        START | {"deep": {"x": 1, "list": [1, {"y": 5}]}},
    ),
    "unset": ({"$unset": {"n": ""}}, {k: v for k, v in START.items() if k != "n"}),
    "unset deep": ({"$unset": {"deep.x": 1}}, START | {"deep": {"list": [1, {"y": 2}]}}),
    "unset of nothing": ({"$unset": {"nope": "", "deep.nope.x": ""}}, START),
    "inc": ({"$inc": {"n": 5}}, START | {"n": 6}),
    "inc by a float": ({"$inc": {"n": 0.5}}, START | {"n": 1.5}),
    "inc down": ({"$inc": {"f": -1}}, START | {"f": 0.5}),
    "inc of nothing": (
        {"$inc": {"new": 3, "deep.z": 2}},
        START | {"new": 3, "deep": START["deep"] | {"z": 2}},
    ),
    "several": ({"$set": {"a": 1}, "$inc": {"n": 1}, "$unset": {"f": ""}}, None),
    "none at all": ({"$set": {}}, START),
}


@pytest.mark.parametrize("name", CASES)
def test_operators(name, users):
    operators, after = CASES[name]
    if after is None:
        after = {k: v for k, v in START.items() if k != "f"} | {"n": 2, "a": 1}
    users.insert("a", START)
    assert users.update("a", operators) == 2
    assert users["a"].fields == after
    assert all(same(value, after[field]) for field, value in users["a"].items())


BAD = {
    "unknown": ({"$sett": {"n": 1}}, r"\$sett"),
    "mixed with fields": ({"$set": {"n": 1}, "m": 2}, "m"),
    "not an object": ({"$inc": 5}, r"\$inc"),
    "inc by text": ({"$inc": {"n": "1"}}, r"\$inc"),
    "inc of text": ({"$inc": {"text": 1}}, "text"),
    "inc of none": ({"$inc": {"none": 1}}, "none"),
    "inc past 64 bits": ({"$inc": {"n": 2**63 - 1}}, "64"),
    "set through a value": ({"$set": {"n.x": 1}}, "n"),
    "the same path twice": ({"$set": {"n": 1}, "$inc": {"n": 1}}, "n"),
    "a path inside another": ({"$set": {"deep": 1, "deep.x": 1}}, "deep"),
    "empty part": ({"$set": {"deep..x": 1}}, r"deep\.\.x"),
    "wrong value": ({"$set": {"deep.x": {1}}}, "deep"),
}


@pytest.mark.parametrize("name", BAD)
def test_invalid_update_is_rejected(name, users):
    operators, named = BAD[name]
    users.insert("a", START)
    with pytest.raises(VelocityError, match=named) as caught:
        users.update("a", operators)
    assert isinstance(caught.value, ValueError)
    assert contents(users) == {"a": (1, START)}


def test_an_unknown_operator_is_a_query_error(users):
    users.insert("a", {})
    with pytest.raises(QueryError, match=r"\$sett"):
        users.update("a", {"$sett": {"n": 1}})


def test_missing_document_raises_not_found(users):
    with pytest.raises(NotFoundError, match="nobody"):
        users.update("nobody", {"$inc": {"n": 1}})
    assert len(users) == 0


def test_versions_and_reopen(durable):
    users = durable.open().create_collection("users")
    users.insert("a", {"n": 0})
    assert [users.update("a", {"$inc": {"n": 1}}) for _ in range(5)] == [2, 3, 4, 5, 6]
    assert durable.reopen()["users"]["a"].fields == {"n": 5}


def test_operators_keep_the_expiry(users):
    users.insert("a", {"n": 1}, ttl=1000)
    expires = users["a"].expires
    users.update("a", {"$inc": {"n": 1}})
    assert users["a"].expires == expires
    users.update("a", {"$inc": {"n": 1}}, ttl=5000)
    assert users["a"].expires > expires


def test_database_update_accepts_operators(db, users):
    users.insert("a", {"n": 1})
    assert db.update("users", "a", {"$inc": {"n": 1}}) == 2
    assert users["a"]["n"] == 2


def test_array_min_max_and_current_date_operators(users):
    users.insert("a", {"scores": [3, 1], "best": 3, "tags": ["x"]})
    users.update(
        "a",
        {
            "$push": {"scores": {"$each": [9], "$sort": -1, "$slice": 2}},
            "$max": {"best": 9},
            "$min": {"worst": 1},
            "$addToSet": {"tags": {"$each": ["x", "y"]}},
            "$currentDate": {"at": True},
        },
    )
    fields = users["a"].fields
    at = fields.pop("at")
    assert users["a"].created <= at
    assert fields == {"scores": [9, 3], "best": 9, "tags": ["x", "y"], "worst": 1}
    users.update("a", {"$pull": {"tags": {"$in": ["x"]}}, "$pop": {"scores": 1}})
    assert (users["a"]["tags"], users["a"]["scores"]) == (["y"], [9])


@pytest.mark.needs("atomic")
def test_in_a_transaction_and_a_batch(db, users):
    users.insert("a", {"l": [1]})
    with db.transaction() as tx:
        tx.update("users", "a", {"$addToSet": {"l": 2}})
        tx.update("users", "a", {"$pull": {"l": 1}})
    db.batch([BatchOperation("update", "users", "a", {"$push": {"l": 5}})])
    assert users["a"].fields == {"l": [2, 5]}


def test_pull_with_a_regex_and_with_or(users):
    users.put("x", {"a": ["xy", 3, "y"], "r": [{"b": 1}, {"b": 2}, {"b": 3}, 1]})
    users.update("x", {"$pull": {"a": re.compile("^x")}})
    users.update("x", {"$pull": {"r": {"$or": [{"b": 1}, {"b": 2, "$nor": [{"c": 1}]}]}}})
    assert users["x"].fields == {"a": [3, "y"], "r": [{"b": 3}, 1]}


def test_circular_value_is_rejected(users):
    users.put("x", {"a": []})
    endless = []
    endless.append(endless)
    for update in (
        {"$set": {"b": endless}},
        {"$push": {"a": endless}},
        {"$addToSet": {"a": endless}},
    ):
        with pytest.raises(SchemaError, match="circular reference|contains itself"):
            users.update("x", update)
    assert users["x"].fields == {"a": []}


def test_array_positions_and_elements_follow_filter_rules(users):
    users.put("a", {"list": [1, 2], "nested": [[6], 7, [5]]})
    with pytest.raises(QueryError, match="cannot access field '00' in a list"):
        users.update("a", {"$set": {"list.00": "zero"}})
    users.update("a", {"$pull": {"nested": {"$gte": 6}}})
    assert users["a"].fields == {"list": [1, 2], "nested": [[5]]}


@pytest.mark.parametrize("operator", ["$set", "$inc", "$push"])
def test_id_cannot_be_changed(operator, users):
    users.put("a", START)
    with pytest.raises(QueryError, match="a document's id cannot be changed"):
        users.update("a", {operator: {"_id": 1}})


@pytest.mark.parametrize("path", ["n.x", "n.x.y", "none.x", "list.x", "list.0.x", "text.0"])
@pytest.mark.parametrize(
    ("operator", "argument"),
    [
        ("$set", 1),
        ("$inc", 1),
        ("$mul", 2),
        ("$min", 1),
        ("$max", 1),
        ("$currentDate", True),
        ("$rename", "z"),
        ("$push", 1),
        ("$addToSet", 1),
        ("$pull", 1),
        ("$pop", 1),
    ],
)
def test_path_through_a_scalar_is_rejected(users, operator, argument, path):
    fields = {"n": 5, "none": None, "list": [1], "text": "ab"}
    users.put("a", fields)
    with pytest.raises(QueryError, match=rf"\{operator} '{path}': "):
        users.update("a", {operator: {path: argument}})
    with pytest.raises(QueryError):
        users.update_where({}, {operator: {path: argument}})
    assert users["a"] == fields


def test_removing_a_missing_path_changes_nothing(users):
    fields = {"o": {}, "list": [1]}
    users.put("a", fields)
    users.update(
        "a",
        {
            "$pull": {"o.x.y": 1, "list.5.x": 1},
            "$pop": {"p": 1},
            "$rename": {"q": "r"},
            "$unset": {"list.0.x": 1},
        },
    )
    assert users["a"] == fields


@pytest.mark.needs("atomic")
def test_set_accepts_the_unchanged_id(db, users):
    users.put("a", {"n": 1})
    [found] = users.aggregate([])
    found["n"] = 2
    users.update("a", {"$set": found})
    assert users["a"].fields == {"n": 2}
    assert users.find_one_and_update({"n": 2}, {"$set": {**found, "n": 3}}).fields == {"n": 3}
    assert users.update_where({}, {"$set": {**found, "n": 4}}) == 1
    with db.transaction() as tx:
        tx.update("users", "a", {"$set": {**found, "n": tx.get("users", "a")["n"] + 1}})
    assert users["a"].fields == {"n": 5}
    for change in (users.update, lambda id, update: users.find_one_and_update({"_id": id}, update)):
        with pytest.raises(QueryError, match=r"cannot be changed \(from 'a' to 'b'\)"):
            change("a", {"$set": {"_id": "b"}})


@pytest.mark.needs("atomic")
def test_an_upsert_inserts_under_the_id_that_is_set(users):
    for n in (1, 2):
        made = users.find_one_and_update(
            {"k": 1}, {"$setOnInsert": {"_id": f"id{n}"}, "$inc": {"n": 1}}, upsert=True
        )
        assert (made.id, made.fields) == ("id1", {"k": 1, "n": n})
    with pytest.raises(QueryError, match="'x' to 'y'"):
        users.find_one_and_update({"_id": "x"}, {"$set": {"_id": "y"}}, upsert=True)


OLD = [None, True, 0, -(2**63), 2**63 - 1, 0.5, float("inf"), "x", [1], {"a": 1}]
AMOUNTS = [1, -1, True, 0.5, 2**63 - 1, 2**70, float("-inf"), "x", None]


@pytest.mark.needs("atomic")
@pytest.mark.parametrize("amount", AMOUNTS, ids=repr)
def test_fast_path_agrees_with_the_general_update(amount, scratch):
    """The core applies updates that have only $set and $inc; Python applies the others."""
    db = scratch.open()
    users = db.create_collection("users")
    claim = partial(users.find_one_and_update, {"k": 1})
    for old, name in product(OLD, ("n", "new")):
        results = set()
        update = {"$inc": {name: amount}, "$set": {"m": old}}
        for whole, change in product(
            (update, update | {"$unset": {"nothing": 1}}), (partial(users.update, "a"), claim)
        ):
            users.put("a", {"n": old, "k": 1})
            try:
                change(whole)
            except VelocityError as error:
                results.add((type(error), str(error)))
            else:
                results.add(repr(users["a"].fields))
        assert len(results) == 1, results
