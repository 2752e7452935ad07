"""Collection methods called on the database, with the collection's name as first argument."""

import inspect

import velocity
from velocity import Collection, Document, VelocityDB

assert velocity.__version__
with velocity.open() as db:
    db.create_collection("users")
    assert (
        db.insert("users", Document("u1", {"age": 30})) == 1
        and db.insert("users", id="u2", fields={"age": 31}, ttl=None, consistency=None) == 1
    )
    assert (
        db.get("users", "u1")["age"] == 30
        and db.get(collection="users", id="u9", default=3) == 3
        and len(db.get_many("users", ["u1"])) == 1
    )
    assert (
        db.put("users", "u1", {"age": 1}) == 2
        and db.update("users", "u1", {"$inc": {"age": 1}}) == 3
        and db.replace("users", "u1", {"age": 3}) == 4
    )
    assert (
        db.insert_many("users", [("m1", {"age": 4})]) == 1
        and db.put_many("users", [("m2", {"age": 5})]) == 1
        and db.delete_many("users", ["m1"]) == 1
    )
    assert db.delete("users", "m2") and db["users"][db.add("users", {"age": 6})]["age"] == 6
    assert [doc["age"] for doc in db.scan("users", start="u", limit=2)] == [3, 31] and db.count(
        "users", {"age": {"$gt": 3}}
    ) == 2
    assert (
        db.find("users", {"age": 3}, sort="age", limit=1).total == 1
        and db.find_one("users", {"age": 3}).id == "u1"
    )
    assert (
        db.find_one_and_update("users", {"age": 3}, {"age": 33})["age"] == 33
        and db.explain("users", {"age": 3})["plan"] == "scan"
    )
    assert (
        db.update_where("users", {"age": 33}, {"age": 3}) == 1
        and db.delete_where("users", {"age": 6}) == 1
    )
    assert db.aggregate("users", [{"$group": {"_id": None, "n": {"$sum": "$age"}}}]) == [
        {"_id": None, "n": 34}
    ]
    assert (
        db.create_index("users", "age", unique=True) == "age_1"
        and db.indexes(collection="users")[0].unique
    )
    db.drop_index("users", "age_1")
    db.evolve("users", {"fields": {"age": "int"}})
    assert (
        list(db.keys("users")) == ["u1", "u2"]
        and len(list(db.values("users"))) == len(list(db.items("users"))) == 2
    )
    assert (
        db.setdefault("users", "u3", {"age": 7})["age"] == 7
        and db.pop("users", "u3")["age"] == 7
        and db.popitem("users")[0] in ("u1", "u2")
    )
    db.clear("users")
    assert db.count("users") == 0
    with db.watch("users") as changes:
        db.put("users", "w", {})
        assert changes.next(timeout=1).id == "w"
    shared = [
        name
        for name, member in inspect.getmembers(Collection, callable)
        if not name.startswith("_")
    ]
    assert not [name for name in shared if not hasattr(VelocityDB, name)]
