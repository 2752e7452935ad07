"""A collection as a dict of documents, and a database as a dict of collections."""

from collections.abc import MutableMapping

import velocity

db = velocity.open()
users = db.create_collection(name="users")
assert isinstance(users, MutableMapping)
users["ann"] = {"n": 1}
users["bob"] = {"n": 2}
users["cid"] = {"n": 3}
assert "ann" in users and "nobody" not in users and len(users) == 3
assert list(users) == list(users.keys()) == ["ann", "bob", "cid"]
assert [doc["n"] for doc in users.values()] == [1, 2, 3]
assert [(id, doc["n"]) for id, doc in users.items()] == [("ann", 1), ("bob", 2), ("cid", 3)]
del users["bob"]
assert (
    users.pop("ann")["n"] == 1
    and users.pop("ann", None) is None
    and users.pop(id="ann", default=4) == 4
)
assert (
    users.setdefault("ann", {"n": 5})["n"] == 5
    and users.setdefault(id="ann", default={"n": 6})["n"] == 5
)
id, doc = users.popitem()
assert id == doc.id and len(users) == 1
users.clear()
assert not users and list(users) == []
for empty in (
    lambda: users.pop("ann"),
    users.popitem,
    lambda: users["ann"],
    lambda: users.__delitem__("ann"),
):
    try:
        empty()
    except KeyError as error:
        assert isinstance(error, velocity.NotFoundError)
    else:
        raise AssertionError(empty)
assert (
    "users" in db
    and list(db) == db.list_collections() == ["users"]
    and db["users"] is db.collection(name="users")
)
assert "users" in repr(users) and "memory" in repr(db)
db.drop_collection(name="users")
assert "users" not in db
db.close()
