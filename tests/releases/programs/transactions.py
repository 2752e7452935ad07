"""Serializable transactions: reading their own writes, conflicts and atomicity."""

import velocity
from velocity import ConflictError, Transaction

db = velocity.open()
users = db.create_collection("users")
users.put_many([("ann", {"n": 1}), ("bob", {"n": 2})])

with db.transaction() as tx:
    assert isinstance(tx, Transaction)
    assert tx.get("users", "ann")["n"] == 1 and tx.get(collection="users", id="x", default=0) == 0
    assert (
        tx.insert("users", "cid", {"n": 3}) == 1
        and tx.insert(collection="users", id="eve", fields={"n": 9}, ttl=60) == 1
    )
    assert (
        tx.put("users", "ann", {"n": 10}) == 2
        and tx.put(collection="users", id="ann", fields={"n": 11}, ttl=None) == 3
    )
    assert (
        tx.update("users", "ann", {"$inc": {"n": 1}}) == 4
        and tx.update(collection="users", id="ann", fields={"m": 0}, ttl=9) == 5
    )
    assert (
        tx.replace("users", "bob", {"n": 5}) == 2
        and tx.replace(collection="users", id="bob", fields={"n": 6}, ttl=9) == 3
    )
    added = tx.add("users", {"n": 4})
    another = tx.add(collection="users", fields={"n": 4}, ttl=60)
    assert tx.delete("users", "eve") and not tx.delete(collection="users", id="eve")
    assert tx.contains("users", added) and not tx.contains(collection="users", id="eve")
    assert [doc and doc["n"] for doc in tx.get_many(collection="users", ids=["ann", "eve"])] == [
        12,
        None,
    ]
    assert [doc.id for doc in tx.scan("users", "b")] == ["bob"]
    assert [
        doc.id
        for doc in tx.scan(
            collection="users", prefix=None, start="a", end="c", reverse=True, limit=1
        )
    ] == ["bob"]
    assert tx.count("users") == 5 and tx.count(collection="users", filter={"n": 4}) == 2
    found = tx.find(collection="users", filter={"n": {"$gt": 3}}, sort="-n", limit=2, offset=1)
    assert [doc["n"] for doc in found] == [6, 4]
    assert tx.find_one(collection="users", filter={"n": 12}, sort="n").id == "ann"
    swapped = tx.compare_and_swap(
        collection="users",
        id="cid",
        expected={"n": 3},
        value={"n": 30},
        expected_version=1,
        replace=True,
        ttl=None,
    )
    assert (
        swapped and swapped.success and swapped.version == 2 and swapped.current_value == {"n": 30}
    )
    assert not tx.compare_and_swap("users", "cid", value={})
    assert users["ann"]["n"] == 1  # not visible before the commit
assert users["ann"].fields == {"n": 12, "m": 0} and users["ann"].version == 5 and len(users) == 5

tx = db.transaction()
tx.get("users", "ann")
tx.put("users", "sum", {"n": 1})
users.put("ann", {"n": 0})
try:
    tx.commit()
except ConflictError:
    assert "sum" not in users
else:
    raise AssertionError("no conflict")

tx = db.transaction()
tx.put("users", "never", {})
tx.rollback()
for ended in (lambda: tx.get("users", "ann"), tx.commit):
    try:
        ended()
    except velocity.VelocityError:
        continue
    raise AssertionError("a transaction that was rolled back goes on")
try:
    with db.transaction() as tx:
        tx.put("users", "never", {})
        raise LookupError
except LookupError:
    assert "never" not in users
db.close()
