"""Array element updates, pipeline updates and related operators, as MongoDB documents them."""

import pytest

from velocity import BatchOperation, QueryError

START = {
    "n": 12,
    "l": [5, 9, 1],
    "rows": [{"k": "a", "v": 1, "in": [1, 8]}, {"k": "b", "v": 7, "in": [9]}],
    "o": {"x": 1},
}

# name: (filter, update, array filters, the fields that are changed)
UPDATES = {
    "$": ({"l": 9}, {"$set": {"l.$": 0}}, None, {"l": [5, 0, 1]}),
    "$ by a comparison": ({"l": {"$lt": 5}}, {"$inc": {"l.$": 10}}, None, {"l": [5, 9, 11]}),
    "$ of an object": (
        {"rows.k": "b"},
        {"$set": {"rows.$.v": 0}},
        None,
        {"rows": [START["rows"][0], {"k": "b", "v": 0, "in": [9]}]},
    ),
    "$ by $elemMatch": (
        {"rows": {"$elemMatch": {"k": "a", "v": 1}}},
        {"$unset": {"rows.$.in": ""}},
        None,
        {"rows": [{"k": "a", "v": 1}, START["rows"][1]]},
    ),
    "$ in an $or": ({"$or": [{"n": 0}, {"l": 1}]}, {"$set": {"l.$": 0}}, None, {"l": [5, 9, 0]}),
    "$[]": ({}, {"$mul": {"l.$[]": 2}}, None, {"l": [10, 18, 2]}),
    "$[] twice": (
        {},
        {"$inc": {"rows.$[].in.$[]": 1}},
        None,
        {"rows": [{"k": "a", "v": 1, "in": [2, 9]}, {"k": "b", "v": 7, "in": [10]}]},
    ),
    "$[name]": ({}, {"$set": {"l.$[big]": 0}}, [{"big": {"$gte": 5}}], {"l": [0, 0, 1]}),
    "$[name] of objects": (
        {},
        {"$push": {"rows.$[r].in": 0}},
        [{"$or": [{"r.k": "a"}, {"r.v": 1}]}],
        {"rows": [{"k": "a", "v": 1, "in": [1, 8, 0]}, START["rows"][1]]},
    ),
    "two names": (
        {},
        {"$inc": {"rows.$[r].in.$[x]": 1}},
        [{"r.k": "a"}, {"x": {"$gt": 5}}],
        {"rows": [{"k": "a", "v": 1, "in": [1, 9]}, START["rows"][1]]},
    ),
    "$pullAll": ({}, {"$pullAll": {"l": [1, 5.0, 7]}}, None, {"l": [9]}),
    "$bit": ({}, {"$bit": {"n": {"and": 10, "or": 1}}}, None, {"n": 9}),
    "$bit of nothing": ({}, {"$bit": {"new": {"xor": 5}}}, None, {"new": 5}),
    "a pipeline": (
        {},
        [{"$set": {"n": {"$add": ["$n", "$o.x"]}}}, {"$set": {"m": "$n"}}, {"$unset": "o"}],
        None,
        {"n": 13, "m": 13, "o": ...},
    ),
    "a replacement": (
        {},
        [{"$replaceWith": {"n": {"$size": "$l"}}}],
        None,
        {"n": 3, "l": ..., "rows": ..., "o": ...},
    ),
    "a projection": ({}, [{"$project": {"n": 1}}], None, {"l": ..., "rows": ..., "o": ...}),
}


@pytest.mark.parametrize("name", UPDATES)
def test_every_update_method_gives_the_same_result(name, db):
    filter, update, array_filters, changed = UPDATES[name]
    wanted = {key: value for key, value in {**START, **changed}.items() if value is not ...}
    things = db.create_collection("things")
    more = {"array_filters": array_filters}

    def again():
        things.put("x", START)
        return "x"

    again()
    assert things.update_where(filter, update, **more) == 1
    assert things["x"].to_dict() == wanted
    again()
    assert things.find_one_and_update(filter, update, **more).to_dict() == wanted
    again()
    db.batch([BatchOperation("update", "things", filter=filter, fields=update, **more)])
    assert things["x"].to_dict() == wanted
    if not filter:
        things.update(again(), update, **more)
        assert things["x"].to_dict() == wanted
        again()
        with db.transaction() as tx:
            tx.update("things", "x", update, **more)
        assert things["x"].to_dict() == wanted


REFUSED = {
    "no match": ({"n": 12}, {"$set": {"l.$": 1}}, None, "the filter did not match a list element"),
    "no list": (
        {},
        {"$set": {"o.$[]": 1}},
        None,
        r"\$\[\] requires a list, got dict",
    ),
    "nothing": ({}, {"$set": {"new.$[]": 1}}, None, "requires a list, got a missing value"),
    "unknown name": ({}, {"$set": {"l.$[x]": 1}}, None, r"no filter for \$\[x\]"),
    "unused": (
        {},
        {"$set": {"l": 1}},
        [{"x": 1}],
        r"filter for \$\[x\], which the update does not use",
    ),
    "two in one": (
        {},
        {"$set": {"l.$[x]": 1}},
        [{"x": 1, "y": 1}],
        r"\[0\]: expected a filter whose paths all start with the same identifier",
    ),
    "twice": (
        {},
        {"$set": {"l.$[x]": 1}},
        [{"x": 1}, {"x": 2}],
        "duplicate filter for the identifier 'x'",
    ),
    "capital": (
        {},
        {"$set": {"l.$[X]": 1}},
        [{"X": 1}],
        r"invalid path component '\$\[X\]'.* lowercase letter",
    ),
    "conflict": ({}, {"$set": {"l.$[]": 1, "l.$[x]": 2}}, [{"x": 5}], "also changes this path"),
    "rename": (
        {},
        {"$rename": {"rows.$[].v": "w"}},
        None,
        r"invalid path component '\$\[\]'.*\$rename",
    ),
    "stage": (
        {},
        [{"$group": {"_id": 1}}],
        None,
        r"update: stage 0: \$group is not allowed in an update: expected one of .*\$set",
    ),
    "id": ({}, [{"$set": {"_id": "y"}}], None, "a document's id cannot be changed"),
    "filters of fields": (
        {},
        {"n": 1},
        [{"x": 1}],
        "array_filters requires an update with operators",
    ),
    "bits": ({}, {"$bit": {"l": {"and": 1}}}, None, "must be a number, got list"),
    "bits of what": ({}, {"$bit": {"n": {"not": 1}}}, None, "'not': expected one of and, or, xor"),
}


@pytest.mark.parametrize("name", REFUSED)
def test_invalid_update_is_rejected(name, users):
    filter, update, array_filters, text = REFUSED[name]
    users.put("x", START)
    with pytest.raises(QueryError, match=text):
        users.update_where(filter, update, array_filters=array_filters)
    assert users["x"].to_dict() == START


def test_upserts(users):
    assert users.update_where({"name": "ann"}, {"$inc": {"n": 1}}, upsert=True) == 1
    assert users.update_where({"name": "ann"}, {"$inc": {"n": 1}}, upsert=True) == 1
    assert [each.to_dict() for each in users.values()] == [{"name": "ann", "n": 2}]
    assert (
        users.update_where({"_id": "b"}, [{"$set": {"n": {"$ifNull": ["$n", 5]}}}], upsert=True)
        == 1
    )
    assert users["b"].to_dict() == {"n": 5}
    assert users.update_where({"name": "cid"}, {"n": 1}) == 0


def test_find_one_and_update_sets_a_ttl(users):
    users.put("a", {"state": "waiting"})
    assert (
        users.find_one_and_update({"state": "waiting"}, {"state": "held"}, ttl=500).expires
        is not None
    )
    made = users.find_one_and_update({"state": "new"}, {"n": 1}, upsert=True, ttl=500)
    assert made.expires is not None and made["state"] == "new"


def test_find_one_and_delete(users):
    users.put_many((f"{n}", {"n": n}) for n in range(5))
    assert users.find_one_and_delete({"n": {"$lt": 4}}, sort="-n")["n"] == 3
    assert users.find_one_and_delete({"n": 3}) is None
    assert sorted(users) == ["0", "1", "2", "4"]


def test_distinct(users):
    documents = [
        {"a": 1},
        {"a": [1, 2, [3]]},
        {"a": {"b": 5}},
        {"a": None},
        {},
        {"a": [{"b": 6}, {"b": [7, 5.0]}]},
        {"a": "x"},
    ]
    users.put_many((f"{at}", fields) for at, fields in enumerate(documents))
    assert users.distinct("a") == [None, 1, 2, "x", {"b": 5}, {"b": 6}, {"b": [7, 5.0]}, [3]]
    assert users.distinct("a.b") == [5, 6, 7]
    assert users.distinct("a", {"a": {"$type": "string"}}) == ["x"]
    assert users.distinct("_id", {"a": 1}) == ["0", "1"]
    assert users.distinct("nope") == []


PROJECTIONS = {
    "kept": (["n", "o.x"], {"n": 12, "o": {"x": 1}}),
    "taken out": (["-rows", "-o.x"], {"n": 12, "l": [5, 9, 1], "o": {}}),
    "as in MongoDB": ({"rows": 0, "l": 0}, {"n": 12, "o": {"x": 1}}),
    "nothing": ({}, START),
    "id": ({"_id": 0}, START),
    "computed": ({"n": 1, "size": {"$size": "$l"}, "id": "$_id"}, {"n": 12, "size": 3, "id": "x"}),
    "$slice": ({"l": {"$slice": -2}, "rows": 0}, {"n": 12, "l": [9, 1], "o": {"x": 1}}),
    "$slice from": ({"n": 1, "l": {"$slice": [1, 1]}}, {"n": 12, "l": [9]}),
    "$elemMatch": ({"rows": {"$elemMatch": {"v": {"$gt": 1}}}}, {"rows": [START["rows"][1]]}),
    "$elemMatch of none": ({"n": 1, "rows": {"$elemMatch": {"v": 5}}}, {"n": 12}),
    "found": ({"l.$": 1}, {"l": [9]}),
    "found, in a list": (["l.$"], {"l": [9]}),
}


@pytest.mark.parametrize("name", PROJECTIONS)
def test_projections(name, users):
    users.put("x", START)
    fields, wanted = PROJECTIONS[name]
    [found] = users.find({"l": {"$gt": 5}}, fields=fields)
    assert (found.id, found.version, found.to_dict()) == ("x", 1, wanted)
    if isinstance(fields, dict) and fields:
        [staged] = users.aggregate([{"$match": {"l": {"$gt": 5}}}, {"$project": fields}])
        assert {key: value for key, value in staged.items() if key != "_id"} == wanted


def test_invalid_projection_is_rejected(users):
    users.put("x", START)
    for fields, text in (
        (["a", "-b"], "cannot mix included paths and excluded"),
        ({"n": 1, "l": 0}, "cannot mix included and excluded fields"),
        ({"l.$": 1}, "requires a filter on that list"),
        (["l.$"], "requires a filter on that list"),
        ("a", "must be a list of paths or a projection dict, got str"),
    ):
        with pytest.raises(QueryError, match=text):
            users.find({}, fields=fields)


def test_batch_operations_with_filters(users, db):
    users.put_many((f"{n}", {"n": n}) for n in range(4))
    operation = BatchOperation
    assert db.batch(
        [
            operation("insert", "users", id="4", fields={"n": 4}),
            operation("update", "users", filter={"n": {"$gt": 2}}, fields={"$inc": {"n": 10}}),
            operation("replace", "users", filter={"n": 14}, fields={"m": 1}, limit=1),
            operation("delete", "users", filter={"n": {"$lt": 5}}, limit=2),
            operation("update", "users", filter={"k": 5}, fields={"$set": {"v": 1}}, upsert=True),
            operation("replace", "users", filter={"_id": "new"}, fields={"v": 2}, upsert=True),
        ]
    ) == [1, 2, 1, 2, 1, 1]
    assert (
        users.count({"n": {"$lt": 5}}) == 1
        and users["4"].to_dict() == {"m": 1}
        and users["3"]["n"] == 13
    )
    assert users.find_one({"k": 5})["v"] == 1 and users["new"]["v"] == 2
    for wrong, text in (
        (operation("insert", "users", filter={}, fields={}), "insert does not accept a filter"),
        (operation("delete", "users", id="a", filter={}), "an id or a filter, not both"),
        (operation("delete", "users", id="a", limit=1), "limit and upsert require a filter"),
        (operation("delete", "users", filter={}, upsert=True), "delete does not accept upsert"),
    ):
        with pytest.raises(QueryError, match=f"operation 0: .*{text}"):
            db.batch([wrong])
