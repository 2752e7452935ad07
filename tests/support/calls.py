"""Every kind of call on a collection `users` with a document `a`, and on its database."""

import velocity

DOCUMENT_CALLS = {
    "insert": lambda c: c.insert("b", {}),
    "add": lambda c: c.add({}),
    "add_many": lambda c: c.add_many([{}]),
    "upsert": lambda c: c.update("b", {}, upsert=True),
    "put": lambda c: c.put("a", {}),
    "update": lambda c: c.update("a", {}),
    "update operators": lambda c: c.update("a", {"$set": {"n": 2}}),
    "replace": lambda c: c.replace("a", {}),
    "delete": lambda c: c.delete("a"),
    "get": lambda c: c.get("a"),
    "get_many": lambda c: c.get_many(["a"]),
    "insert_many": lambda c: c.insert_many([("b", {})]),
    "put_many": lambda c: c.put_many([("b", {})]),
    "delete_many": lambda c: c.delete_many(["a"]),
    "compare_and_swap": lambda c: c.compare_and_swap("a", expected={}, value={}),
    "[]": lambda c: c["a"],
    "[]=": lambda c: c.__setitem__("a", {}),
    "del": lambda c: c.__delitem__("a"),
    "in": lambda c: "a" in c,
    "len": len,
    "iter": lambda c: list(c),
    "scan": lambda c: list(c.scan()),
    "count": lambda c: c.count(),
    "count filter": lambda c: c.count({"n": 1}),
}
DATABASE_CALLS = {
    "create_collection": lambda db: db.create_collection("more"),
    "collection": lambda db: db.collection("users"),
    "[]": lambda db: db["users"],
    "rename_collection": lambda db: db.rename_collection("users", "people"),
    "drop_collection": lambda db: db.drop_collection("users"),
    "list_collections": lambda db: db.list_collections(),
    "batch": lambda db: db.batch([velocity.BatchOperation("insert", "users", id="b", fields={})]),
    "transaction": lambda db: db.transaction().__enter__(),
    "with": lambda db: db.__enter__(),
    "transact": lambda db: db.transact(compare=[], then=[], otherwise=[]),
    "flush": lambda db: db.flush(),
    "compact": lambda db: db.compact(),
    "stats": lambda db: db.stats(),
    "health": lambda db: db.health(),
    "get": lambda db: db.get("users", "a"),
    "insert": lambda db: db.insert("users", "b", {}),
    "compare_and_swap": lambda db: db.compare_and_swap(
        "users", velocity.CASRequest(key="b", value={})
    ),
}
