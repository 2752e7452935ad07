"""The document methods, each with all of its arguments."""

import velocity
from velocity import Document, DuplicateKeyError, NotFoundError

db = velocity.open()
users = db.create_collection("users")
assert users.insert("a", {"n": 1}) == 1
assert users.insert("b", fields={"n": 2}, ttl=60, consistency="local") == 1
assert users.insert(Document("c", {"n": 3})) == 1
assert (
    users.put("a", {"n": 10}) == 2
    and users.put(id="d", fields={"n": 4}, ttl=None, consistency="local") == 1
)
assert users.put(Document(id="d", fields={"n": 5})) == 2
assert (
    users.update("a", {"m": 1}) == 3
    and users.update(id="b", fields={"m": 2}, ttl=120, consistency="local") == 2
)
assert (
    users.replace("a", {"z": 0}) == 4
    and users.replace(id="b", fields={"z": 1}, ttl=5, consistency="local") == 3
)
assert users.replace(Document("c", {"z": 2})) == 2
assert users.get("a").fields == {"z": 0} and users.get("nobody") is None
assert users.get(id="nobody", default="none", consistency="local") == "none"
assert [doc and doc.id for doc in users.get_many(["a", "x", "b"])] == ["a", None, "b"]
assert users.get_many(ids=["a"], consistency="local")[0]["z"] == 0
first, second = users.add({"n": 1}), users.add(fields={"n": 2}, ttl=60, consistency="local")
assert first < second and users[second].expires is not None
assert users.delete(first) is True and users.delete(id=first, consistency="local") is False
assert users.insert_many([("m1", {}), Document("m2", {"n": 1})]) == 2
assert users.insert_many(pairs=[("m3", {})], ttl=60, consistency="local") == 1
assert users.put_many(pairs=iter([("m3", {"n": 3}), ("m4", {})]), ttl=60, consistency="local") == 2
assert (
    users.delete_many(["m1", "m2", "nobody"]) == 2
    and users.delete_many(ids=["m3"], consistency="local") == 1
)
assert (
    users.count() == len(users) == 6
    and users.count(filter={"z": {"$gte": 1}}, consistency="local") == 2
)

for wrong, error in (
    (lambda: users.insert("a", {}), DuplicateKeyError),
    (lambda: users.update("nobody", {}), NotFoundError),
    (lambda: users.replace("nobody", {}), NotFoundError),
    (lambda: users["nobody"], KeyError),
    (lambda: users.insert_many([("new", {}), ("a", {})]), DuplicateKeyError),
):
    try:
        wrong()
    except error:
        continue
    raise AssertionError(error)
assert "new" not in users
assert (users.name, users.level, users.consistency.value) == ("users", 0, "local")
before = users.change_count
users.put("a", {})
assert users.change_count > before
db.close()
