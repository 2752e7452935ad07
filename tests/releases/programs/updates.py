"""Every operator of an update."""

from datetime import datetime

import velocity

db = velocity.open()
games = db.create_collection("games")


def after(fields, update):
    games.put("g", fields)
    games.update("g", update)
    return games["g"].fields


assert after({"a": 1}, {"b": 2}) == {"a": 1, "b": 2}
assert after({"a": {"b": 1}}, {"$set": {"a.c": 2, "l.x": 3}}) == {
    "a": {"b": 1, "c": 2},
    "l": {"x": 3},
}
assert after({"a": 1, "b": 2, "l": [1, 2]}, {"$unset": {"a": "", "l.0": ""}}) == {
    "b": 2,
    "l": [None, 2],
}
assert after({"a": 1}, {"$inc": {"a": 2, "new": 5}, "$mul": {"none": 3}}) == {
    "a": 3,
    "new": 5,
    "none": 0,
}
assert after({"a": 2}, {"$mul": {"a": 1.5}}) == {"a": 3.0}
assert after({"a": 5, "b": 5}, {"$min": {"a": 3}, "$max": {"b": 3, "c": 1}}) == {
    "a": 3,
    "b": 5,
    "c": 1,
}
assert after({"a": 1}, {"$rename": {"a": "b"}}) == {"b": 1}
assert after({"a": 1}, {"$setOnInsert": {"b": 1}}) == {"a": 1}
assert after({"l": [3]}, {"$push": {"l": 1}}) == {"l": [3, 1]}
assert after({"l": [3]}, {"$push": {"l": {"$each": [1, 2], "$position": 0}}}) == {"l": [1, 2, 3]}
assert after({"l": [3]}, {"$push": {"l": {"$each": [1, 2], "$sort": -1, "$slice": 2}}}) == {
    "l": [3, 2]
}
assert after({"l": [{"n": 3}]}, {"$push": {"l": {"$each": [{"n": 1}], "$sort": {"n": 1}}}}) == {
    "l": [{"n": 1}, {"n": 3}]
}
assert after({"l": [1]}, {"$addToSet": {"l": 1}}) == {"l": [1]}
assert after({"l": [1]}, {"$addToSet": {"l": {"$each": [1, 2, 2]}}}) == {"l": [1, 2]}
assert after({"l": [1, 2, 3, 2]}, {"$pull": {"l": 2}}) == {"l": [1, 3]}
assert after({"l": [1, 2, 3]}, {"$pull": {"l": {"$gte": 2}}}) == {"l": [1]}
assert after({"l": [1, 2, 3], "m": [1, 2]}, {"$pop": {"l": 1, "m": -1}}) == {"l": [1, 2], "m": [2]}
now = after({}, {"$currentDate": {"a": True, "b": {"$type": "date"}}})
assert isinstance(now["a"], datetime) and now["a"].tzinfo is not None and now["a"] == now["b"]
version = games["g"].version
for wrong in (
    {"$set": {"a": 1}, "$inc": {"a": 1}},
    {"$set": {"a": 1, "a.b": 2}},
    {"$set": {"_id": 1}},
    {"$push": {"a": 1}},
    {"$inc": {"a": 1}},
    {"$paint": {}},
    {"$set": {}, "b": 1},
):
    try:
        games.update("g", wrong)
    except velocity.QueryError:
        continue
    raise AssertionError(wrong)
assert games["g"].version == version
games.put_many((f"p{n}", {"n": n}) for n in range(10))
assert games.update_where({"n": {"$gte": 5}}, {"$set": {"late": True}}) == 5
assert games.update_where(filter={"n": 5}, fields={"late": False}, consistency="local") == 1
assert (
    games.delete_where({"late": True}) == 4
    and games.delete_where(filter={"late": False}, consistency="local") == 1
)
assert games.count({"n": {"$exists": True}}) == 5
db.close()
