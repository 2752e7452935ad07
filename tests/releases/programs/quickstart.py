"""The first example of the README."""

import velocity

with velocity.open("data/") as db:
    users = db.create_collection("users", if_not_exists=True)
    users.put("user1", {"name": "John Doe", "age": 30, "tags": ["admin"]})
    doc = users["user1"]
    assert doc["name"] == "John Doe" and doc.version == 1 and doc.modified.tzinfo is not None
    users.update("user1", {"age": 31})
    users.update("user1", {"$inc": {"age": 1}})
    assert users["user1"]["age"] == 32 and doc["age"] == 30
    assert users.put_many((f"u{n}", {"age": n % 90}) for n in range(1000)) == 1000
    assert len(users) == 1001 and users.count({"age": 30}) == 11
    assert [doc.id for doc in users.scan(prefix="u1", limit=3)] == ["u1", "u10", "u100"]

with velocity.open("data/") as db:
    assert len(db["users"]) == 1001
    assert db["users"]["user1"].to_dict() == {"name": "John Doe", "age": 32, "tags": ["admin"]}
